/** Refuses the wrong arguments of a benchmark. */

interface Refusals {
  /** Prints the message and the usage, and ends the process. */
  readonly refuse: (message: string) => never;
  readonly wholeNumber: (option: string, value: string | number) => number;
}

export function refusalsFor(usage: string): Refusals {
  const refuse = (message: string): never => {
    console.error(`${message}\n\n${usage}`);
    process.exit(2);
  };
  return {
    refuse,
    wholeNumber: (option, value) =>
      Number.isSafeInteger(Number(value)) && Number(value) > 0
        ? Number(value)
        : refuse(`--${option} must be a whole number above 0`),
  };
}
