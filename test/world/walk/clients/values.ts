import { expand } from "../markers.ts";
import type { Condition, Lifetime, Operation } from "../model.ts";
import type { Scene } from "../scene.ts";
import type { Json } from "../shown.ts";
import { second } from "../time.ts";

export const valueKeys = ["k/a", "k/b", "k/c", "k/d", "q/a", "q/b"];
export const counterKeys = ["n/a", "n/b"];
export const lockKeys = ["l/a", "l/b"];
export const allKeys = [...valueKeys, ...counterKeys, ...lockKeys];

export type Put = Operation & { op: "put" };

export interface Lock {
  readonly key: string;
  readonly token: number;
  readonly lease: string;
}

/** The parameters of a request for a lifetime. */
export const lifetimeFields = (lifetime: Lifetime): Record<string, string | number> => {
  if (lifetime === null || "lease" in lifetime) return { ...lifetime };
  return "ttlMs" in lifetime
    ? { ttl: lifetime.ttlMs / 1000 }
    : { expires: lifetime.expiresMs / 1000 };
};

export const toJsonCondition = (each: Condition): Json => ({ ...each, shown: undefined });

export function toJsonOperation(each: Operation): Json {
  if (each.op === "put") {
    const { op, key, value, metadata, lifetime } = each;
    return {
      op,
      key,
      value: expand(value),
      ...(metadata && { metadata }),
      ...lifetimeFields(lifetime),
    };
  }
  if (each.op === "touch") return { op: each.op, key: each.key, ...lifetimeFields(each.lifetime) };
  if (each.op !== "increment") return each;
  const { ttlMs, ...others } = each;
  return { ...others, ...(ttlMs && { ttl: ttlMs / 1000 }) };
}

/** Makes up the values and conditions of writes, from what the clients remember. */
export class Values {
  readonly #scene: Scene;
  /** For each key, the revision that a client has seen last. */
  readonly etags = new Map<string, number>();
  /** The leases and locks that were granted, from the oldest. */
  readonly leases: string[] = [];
  readonly locks: Lock[] = [];
  readonly #latest = new Map<string, string[]>();

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** The values that were sent last, which a transaction with a lost response may have read. */
  get latest(): string {
    return [...this.#latest.values()].join();
  }

  noteSent(key: string, content: string): void {
    this.#latest.set(key, [...(this.#latest.get(key) ?? []), content].slice(-30));
  }

  newPut(key: string, mayBeLarge: boolean): Put {
    const { dice } = this.#scene;
    const id = this.#scene.nextId();
    const bytes =
      mayBeLarge && dice.chance(this.#scene.plan.largePercent)
        ? 1_100_000
        : dice.weighted([
            [40, 1],
            [8, 3000],
            [1, 70_000],
          ]);
    const value = `~v${id}~*${Math.ceil(bytes / `~v${id}~`.length)}`;
    const metadata = dice.chance(50) ? `~m${id}~` : null;
    this.noteSent(key, `${value} ${metadata}`);
    return { op: "put", key, value, metadata, lifetime: this.lifetime() };
  }

  lifetime(): Lifetime {
    const { dice } = this.#scene;
    const ttlMs = dice.pick(this.#scene.plan.ttls);
    return dice.weighted<Lifetime>([
      [50, null],
      [30, { ttlMs }],
      [6, { expiresMs: Math.ceil(this.#scene.nowMs / second) * second + ttlMs + second }],
      [this.leases.length > 0 ? 15 : 0, { lease: dice.pick(this.leases.slice(-3)) }],
    ]);
  }

  /** Returns a condition, and its header. */
  precondition(key: string): [Condition[], Record<string, string>] {
    const revision = this.etags.get(key) ?? 99_999_998;
    return this.#scene.dice.weighted<[Condition[], Record<string, string>]>([
      [70, [[], {}]],
      [15, [[{ key, revision }], { "If-Match": `"${revision}"` }]],
      [3, [[{ key, revision }], { "If-Match": `"${revision}", "99999999"` }]],
      [4, [[{ key, exists: true }], { "If-Match": "*" }]],
      [8, [[{ key, exists: false }], { "If-None-Match": "*" }]],
    ]);
  }
}
