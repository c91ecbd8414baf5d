import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { CliUnderTest } from "../cli-under-test.ts";

test.each([
  ["quorumkv e", ["export"]],
  ["quorumkv verify --re", ["--requests"]],
  ["quorumkv ns ", ["create", "show", "list", "compact", "delete", "help"]],
  ["quorumkv ns create --re", ["--regions", "--replicas"]],
  ["quorumkv -n shop ls --va", ["--values"]],
  ["quorumkv get --na", ["--namespace"]],
  ["quorumkv st", ["status"]],
  ["quorumkv status --ch", ["--check"]],
  ["quorumkv set a --tt", ["--ttl"]],
  ["quorumkv rm ", []],
  ["quorumkv ns rm --co", ["--confirm"]],
  ["quorumkv import ", []],
  ["quorumkv lock a -- e", []],
  ["quorumkv completion f", ["fish"]],
])("bash completes %j", async (line, expected) => {
  const script = await new CliUnderTest().output(["completion", "bash"]);
  const words = line.split(" ");
  const ask = `COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _quorumkv; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout, stderr } = spawnSync("bash", ["-c", `${script}\n${ask}`, "bash", ...words]);
  expect(stderr.toString()).toBe("");
  expect(stdout.toString().trim().split("\n").filter(Boolean)).toEqual(expected);
});
