import { toSvg } from "./plot.ts";

const colours = ["#888888", "#2563eb"];
const [width, left, right, top, barHeight, rowHeight] = [900, 430, 60, 56, 11, 30];

export interface BarChart {
  readonly title: string;
  /** The names of the two bars in each row. */
  readonly names: readonly [string, string];
  readonly rows: readonly { readonly label: string; readonly percents: readonly number[] }[];
}

/** Draws rows of horizontal bars from 0 to 100 % as SVG. Each bar ends with its value. */
export function drawBars({ title, names, rows }: BarChart): string {
  const legend = names.map((name, i) => {
    const x = left + i * 180;
    return `<rect x="${x}" y="30" width="12" height="12" fill="${colours[i]}"/><text x="${x + 18}" y="40">${name}</text>`;
  });
  const drawn = rows.flatMap(({ label, percents }, row) => {
    const y = top + row * rowHeight;
    return [
      `<text x="${left - 10}" y="${y + barHeight + 4}" text-anchor="end">${label}</text>`,
      ...percents.map((percent, i) => drawBar(percent, y + i * barHeight, colours[i]!)),
    ];
  });
  const heading = `<text x="${width / 2}" y="18" text-anchor="middle" font-weight="bold">${title}</text>`;
  return toSvg(width, top + rows.length * rowHeight, [heading, ...legend, ...drawn]);
}

function drawBar(percent: number, y: number, colour: string): string {
  const length = Math.max(1, Math.round((percent * (width - left - right)) / 100));
  const bar = `<rect x="${left}" y="${y}" width="${length}" height="${barHeight - 1}" fill="${colour}"/>`;
  return `${bar}<text x="${left + length + 4}" y="${y + barHeight - 2}" font-size="10">${Number(percent.toPrecision(2))} %</text>`;
}
