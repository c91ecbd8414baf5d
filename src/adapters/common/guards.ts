/** @throws TypeError for a guard that is present without a value, as from an unset variable: it would guard nothing. */
export function checkGuards(method: string, options: unknown, guards: readonly string[]): void {
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value === undefined && guards.includes(name))
      throw new TypeError(
        `the option ${name} of ${method} cannot be undefined: pass a value, or leave it out`,
      );
  }
}
