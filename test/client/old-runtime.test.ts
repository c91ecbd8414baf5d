import { expect, onTestFinished, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";

const create = (): QuorumKV => new QuorumKV("https://kv.example");

test("The constructor refuses a runtime without the base64 methods of Uint8Array", () => {
  expect(create).not.toThrow();
  const original = Object.getOwnPropertyDescriptor(Uint8Array, "fromBase64")!;
  onTestFinished(() => void Object.defineProperty(Uint8Array, "fromBase64", original));
  Reflect.deleteProperty(Uint8Array, "fromBase64");
  expect(create).toThrow("quorumkv needs Node.js 26 or later");
});
