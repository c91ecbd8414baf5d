import type { ApiOperation } from "../operation.ts";

const exportExample = `{"format":"quorumkv-export","version":1,"namespace":"default","revision":1}
{"key":"cart/42","value":"3","content_type":"text/plain"}
{"done":true,"count":1,"revision":1}
`;

/** Returns the body that the example command of an operation sends. */
export function bodyExampleOf({ id, body, example }: ApiOperation): string {
  if (body === "ndjson") return exportExample;
  const text = / -d '([^']*)'/.exec(example)?.[1];
  if (text === undefined) throw new Error(`the example of ${id} sends no body`);
  return text;
}
