/** The parts that `Namespaces` and `Tokens` share. */
import {
  type Binding,
  type BoundOptions,
  Connection,
  type ConnectionOptions,
} from "./connection.ts";
import { checkNames, checkOptions, connectionOptions } from "./options.ts";
import { settingsOf, toSource } from "./quorumkv.ts";

export type StoreSource = string | URL | ConnectionOptions | Binding;
export type StoreOptions = Omit<ConnectionOptions, "url"> & BoundOptions;

/** Returns a connection to the whole store. */
export function connectToStore(
  name: "Namespaces" | "Tokens",
  given: StoreSource,
  options: StoreOptions,
): Connection {
  const source = toSource(given, options);
  const connection = new Connection(source, null, options);
  const [settings, otherNames] = settingsOf(source, options);
  checkOptions(connection, name, settings, connectionOptions + otherNames);
  return connection;
}

/** @param own the options of the method besides `timeout` and `signal`. */
export const checkCall = <Options>(
  method: string,
  options: Options,
  ...own: string[]
): NonNullable<Options> => checkNames(method, options, [...own, "timeout", "signal"]);
