const colours = ["#888888", "#d08770", "#88c0d0", "#2563eb", "#5e81ac", "#b48ead"];
const [width, height, left, bottom, top] = [420, 300, 50, 40, 30];
const [legendWidth, legendHeight] = [180, 18];

export interface Chart {
  readonly title: string;
  /** Labels of the x axis. Each line has one value for each. */
  readonly ticks: readonly string[];
  readonly lines: readonly { readonly name: string; readonly values: readonly number[] }[];
}

/** Draws charts side by side, as SVG. */
export function drawCharts(charts: readonly Chart[]): string {
  const legendRows = Math.max(...charts.map(({ lines }) => Math.ceil(lines.length / 2)));
  const drawn = charts.map(
    (chart, i) =>
      `<g transform="translate(${i * width},0)">${drawChart(chart)}${legend(chart)}</g>`,
  );
  return toSvg(charts.length * width, height + 10 + legendRows * legendHeight, drawn);
}

/** Puts elements on a white background of the given size. */
export function toSvg(across: number, down: number, elements: readonly string[]): string {
  const box = `viewBox="0 0 ${across} ${down}"`;
  const style = 'font-family="sans-serif" font-size="12" fill="#333"';
  return `<svg xmlns="http://www.w3.org/2000/svg" ${box} ${style}><rect width="100%" height="100%" fill="#fff"/>${elements.join("")}</svg>\n`;
}

/** The legend, with two entries in each row. */
function legend({ lines }: Chart): string {
  const entries = lines.map(({ name }, i) => {
    const [x, y] = [left + (i % 2) * legendWidth, height + Math.floor(i / 2) * legendHeight];
    return `<rect x="${x}" y="${y}" width="12" height="12" fill="${colours[i]}"/><text x="${x + 18}" y="${y + 10}">${name}</text>`;
  });
  return entries.join("");
}

function drawChart({ title, ticks, lines }: Chart): string {
  const highest = Math.max(...lines.flatMap(({ values }) => values));
  const step = niceStep(highest);
  const most = step * Math.ceil(highest / step);
  const xOf = (i: number): number => left + (i * (width - left - 20)) / (ticks.length - 1);
  const yOf = (value: number): number => height - bottom - (value / most) * (height - bottom - top);
  const grid = Array.from({ length: Math.round(most / step) + 1 }, (_, i) => {
    const y = yOf(i * step);
    return `<line x1="${left}" x2="${width - 20}" y1="${y}" y2="${y}" stroke="#ddd"/><text x="${left - 6}" y="${y + 4}" text-anchor="end">${Number((i * step).toPrecision(3))}</text>`;
  });
  const below = ticks.map(
    (tick, i) =>
      `<text x="${xOf(i)}" y="${height - bottom + 16}" text-anchor="middle">${tick}</text>`,
  );
  const paths = lines.map(({ values }, i) => {
    const points = values.map((value, x) => `${xOf(x).toFixed(1)},${yOf(value).toFixed(1)}`);
    return `<polyline points="${points.join(" ")}" fill="none" stroke="${colours[i]}" stroke-width="2.5"/>`;
  });
  const heading = `<text x="${left}" y="18" font-weight="bold">${title}</text>`;
  return [heading, ...grid, ...below, ...paths].join("");
}

/** 1, 2 or 5 times a power of ten, for three to eight grid lines. */
function niceStep(most: number): number {
  const power = 10 ** Math.floor(Math.log10(most / 3));
  return [5, 2, 1].map((factor) => factor * power).find((step) => most / step >= 3) ?? power;
}
