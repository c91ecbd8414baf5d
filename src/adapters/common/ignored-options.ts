/** Warns about arguments without effect. An error would stop applications that run with the original store. */
import { checkObject } from "../../client/options.ts";
import { checkedJson, refuseStream } from "../../client/value.ts";

const warned = new Set<string>();

/** Limits the memory and the output if the names of options come from data. */
const maxWarnings = 100;

export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size === maxWarnings) return;
  warned.add(message);
  console.warn(`quorumkv: ${message}`);
}

/**
 * Warns once in a process for each method and unknown option.
 *
 * @throws QuorumKVError for options that are no object.
 */
export function warnOfIgnored(method: string, options: object, known: readonly string[]): void {
  checkObject(method, options, known);
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value !== undefined && !known.includes(name))
      warnOnce(`${method} ignores the option ${name}; its options are ${known.join(", ")}`);
  }
}

/** Returns the JSON that the original store writes, and warns if it lacks content, such as that of a Map. */
export function toLossyJson(subject: string, data: unknown): string {
  try {
    return checkedJson(data)!;
  } catch (error) {
    const json = JSON.stringify(data, refuseStream);
    warnOnce(`${subject} loses content: ${(error as Error).message}`);
    return json;
  }
}
