/** The parts that `Namespaces` and `Tokens` share. */
import {
  type Binding,
  type BoundOptions,
  Connection,
  type ConnectionOptions,
  isBinding,
} from "./connection.ts";
import { invalidCall } from "./error.ts";
import { checkOptions } from "./options.ts";
import { toSource } from "./quorumkv.ts";

export type StoreSource = string | URL | ConnectionOptions | Binding;
export type StoreOptions = Omit<ConnectionOptions, "url"> & BoundOptions;

/** Returns a connection to the whole store. */
export function connectToStore(given: StoreSource, options: StoreOptions): Connection {
  const source = toSource(given, options);
  const connection = new Connection(source, null, options);
  if (isBinding(source)) checkOptions(connection, "QuorumKV", options);
  else checkOptions(connection, "QuorumKV", source, " url fetch");
  return connection;
}

/** @param own the options of the method besides `timeout` and `signal`. */
export function refuseUnknown(method: string, options: object, own: readonly string[]): void {
  const names = [...own, "timeout", "signal"];
  if (typeof options === "object" && Object.keys(options).every((name) => names.includes(name)))
    return;
  throw invalidCall("bad_parameter", `${method} accepts only the options ${names.join(", ")}`);
}
