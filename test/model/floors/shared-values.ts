/** The many states of a search consist of few different parts. With one object for each part, its steps are computed once. */
export class SharedValues {
  readonly #byText = new Map<string, unknown>();
  readonly #numbers = new Map<unknown, number>();

  /** Returns the same object for all values with the same JSON. */
  share<Value>(value: Value): Value {
    if (this.#numbers.has(value)) return value;
    const text = JSON.stringify(value);
    if (!this.#byText.has(text)) {
      this.#byText.set(text, value);
      this.#numbers.set(value, this.#numbers.size);
    }
    return this.#byText.get(text) as Value;
  }

  /** Equal values have the same number. */
  numberOf(value: unknown): number {
    return this.#numbers.get(value) ?? this.#numbers.get(this.share(value))!;
  }
}

/** Computes a function once for each object, or for each pair of objects. */
export function cached<A, B = void, Result = unknown>(
  compute: (a: A, b: B) => Result,
): (a: A, b: B) => Result {
  const results = new Map<A, Map<B, Result>>();
  return (a, b) => {
    let ofA = results.get(a);
    if (ofA === undefined) results.set(a, (ofA = new Map()));
    let result = ofA.get(b);
    if (result === undefined) ofA.set(b, (result = compute(a, b)));
    return result;
  };
}
