/** The part "Body" of an operation in /docs. It shows the schema of /openapi.json. */
import { html } from "hono/html";
import type { ApiOperation } from "../operation.ts";
import { bodyExampleOf } from "./body-example.ts";
import { bodyFields } from "../openapi/body-fields.ts";
import type { JsonSchema, RequestBody } from "../openapi/document-text.ts";
import { type Html, renderCommands } from "../openapi/layout.ts";

type Meanings = Readonly<Record<string, string>>;

export function renderBody(operation: ApiOperation, { required, content }: RequestBody): Html {
  const example = bodyExampleOf(operation);
  const renderExample = (text: string) => renderCommands(html`<h5>Example</h5>`, text);
  const schema = content["application/json"]?.schema;
  if (schema === undefined) {
    const form =
      operation.body === "bytes"
        ? "The value, byte for byte."
        : "An export, with a JSON object in each line: a header, a line for each key, and a trailer with the number of keys. ?format lists the other formats.";
    return html`<p>${form}</p>
      ${renderExample(example)}`;
  }
  return html`<p>${required === true ? "A JSON object." : "An optional JSON object."}</p>
    ${renderExample(formatJson(JSON.parse(example) as object))}
    <h5>Fields</h5>
    ${renderForms(schema, bodyFields[operation.id] ?? {})}`;
}

/** Writes each field in a line, and each object of an array too. */
function formatJson(body: object): string {
  const lines = Object.entries(body).map(([name, value]: [string, unknown]) => {
    const hasObjects = Array.isArray(value) && typeof value[0] === "object";
    const text = hasObjects
      ? `[\n${value.map((each) => `    ${JSON.stringify(each)}`).join(",\n")}\n  ]`
      : JSON.stringify(value);
    return `  "${name}": ${text}`;
  });
  return `{\n${lines.join(",\n")}\n}`;
}

const formsOf = (schema: JsonSchema): readonly JsonSchema[] =>
  schema.oneOf ?? schema.anyOf ?? [schema];

/** Renders the fields of an object, or of each form that the object can have. */
function renderForms(schema: JsonSchema, meanings: Meanings): Html {
  const lists = formsOf(schema).map(
    (form, i) =>
      html`${i === 0 ? "" : html`<p class="api-or">or</p>`}
        <dl class="api-fields">${renderFields(form, meanings)}</dl>`,
  );
  return html`${lists}`;
}

function renderFields({ properties = {}, required = [] }: JsonSchema, meanings: Meanings): Html[] {
  const fields = Object.entries(properties);
  const op = properties["op"]?.const;
  return fields.map(([name, field]) => {
    const meaning = meanings[`${op}.${name}`] ?? meanings[name];
    const [first] = fields.find(([, other]) => JSON.stringify(other) === JSON.stringify(field))!;
    const { items } = field;
    const nested =
      items?.type !== "object"
        ? ""
        : html`<dd class="api-nested">
            ${
              first === name
                ? renderForms(items, meanings)
                : html`<p>The objects have the same fields as in <code>${first}</code>.</p>`
            }
          </dd>`;
    return html`<div>
      <dt><code>${name}</code>${required.includes(name) ? html` <small>required</small>` : ""}</dt>
      <dd><code class="api-type">${describeType(field)}</code> ${meaning}</dd>
      ${nested}
    </div>`;
  });
}

function describeType(schema: JsonSchema): string {
  const { type = "any JSON", anyOf, properties, items, minItems = 0, maxItems } = schema;
  const values = schema.const === undefined ? schema.enum : [schema.const];
  if (values !== undefined) return values.map((each) => JSON.stringify(each)).join(" | ");
  if (anyOf !== undefined) return anyOf.map(describeType).join(" | ");
  if (properties !== undefined) return `{${Object.keys(properties).join(", ")}}`;
  if (items === undefined) return [type].flat().join(" | ");
  const length = maxItems === undefined ? "" : ` (${minItems} to ${maxItems})`;
  return `array${length} of ${items.type === "object" ? "object" : describeType(items)}`;
}
