/** The service bindings of docs/guides/tenants.md. */
import type { Right } from "../../src/edge/permissions/principal.ts";
import { readGuide } from "../client/recipe-under-test.ts";

interface Props {
  readonly namespaces: readonly string[];
  readonly can: readonly Right[];
}

export function propsOf(binding: string): Props {
  const block = new RegExp(`^binding = "${binding}"$.*?^props = (.*?)$`, "ms");
  const [, toml] = block.exec(readGuide("tenants"))!;
  return JSON.parse(toml!.replaceAll(/(\w+) =/g, '"$1":')) as Props;
}
