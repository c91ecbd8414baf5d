import { responseHeaders } from "./headers.ts";

/** All responses of the OpenAPI document refer to the same list: the headers present depend on the result. */
export const headerRefs = Object.fromEntries(
  Object.keys(responseHeaders).map((name) => [name, { $ref: `#/components/headers/${name}` }]),
);

const fullList = `"headers":${JSON.stringify(headerRefs)}`;
const placeholder = '"headers":"all"';

/** Leaves the lists out of the JSON of the document. They are a third of its text, which each cold start reads. */
export const packDocument = (json: string): string => json.replaceAll(fullList, placeholder);

export const unpackDocument = (json: string): string =>
  json.replaceAll(placeholder, () => fullList);
