/**
 * Removes the fields that are undefined: in messages between replicas, a missing field means the
 * default.
 */
export function omitUndefined<T extends object>(fields: T): WithoutUndefined<T> {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(entries) as WithoutUndefined<T>;
}

type WithoutUndefined<T> = { readonly [Name in keyof T]?: Exclude<T[Name], undefined> };
