/**
 * Parses a number with the unit `ms`, `s`, `m`, `h` or `d`. Returns ms, or null if the text is
 * invalid.
 */
export function parseDuration(text: string, defaultUnit: keyof typeof unitMs): number | null {
  const [, number, unit] = /^(\d{1,12}(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(text) ?? [];
  if (number === undefined) return null;
  // Timers and timestamps accept only whole numbers.
  return Math.floor(Number(number) * unitMs[(unit ?? defaultUnit) as keyof typeof unitMs]);
}

const unitMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
