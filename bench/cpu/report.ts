import { cpus } from "node:os";
import { rounded, table } from "../markdown.ts";
import { etcdVersion } from "../peers/etcd.ts";
import type { Times } from "./measure.ts";

const replicas = 3;

/** Returns one table, with three columns for each number of keys. */
export function reportOf(
  measured: ReadonlyMap<number, readonly Times[]>,
  valueBytes: number,
): string {
  const sizes = [...measured.values()];
  const rows = sizes[0]!.flatMap(({ operation: { name, unit, withClient } }, i) => {
    const row = (label: string, cellsOf: (times: Times) => string[]): string[] => [
      label,
      unit,
      ...sizes.flatMap((all) => cellsOf(all[i]!)),
    ];
    const servers = row(name, serverCells);
    return withClient ? [servers, row(`${name}: the client's own time`, clientCells)] : [servers];
  });
  const heads = [...measured.keys()].flatMap((keys) => [
    `${keys.toLocaleString("en")} keys: µs`,
    "÷ plain",
    "÷ etcd",
  ]);
  const version = etcdVersion();
  const machine = `${cpus().length} cores (${cpus()[0]!.model.trim()})`;
  return `${machine}; ${version === null ? "no etcd" : `etcd ${version}`}; values of ${valueBytes} bytes.

${table(["Operation", "For each", ...heads], rows)}`;
}

const serverCells = ({ operation, quorumkv, plain, etcd }: Times): string[] =>
  cells(quorumkv.servers, plain.servers * (operation.isWrite ? replicas : 1), etcd?.servers);

const clientCells = ({ quorumkv, plain, etcd }: Times): string[] =>
  cells(quorumkv.client, plain.client, etcd?.client);

const cells = (us: number, plainUs: number, etcdUs: number | undefined): string[] => [
  rounded(us),
  rounded(us / plainUs),
  etcdUs === undefined ? "–" : rounded(us / etcdUs),
];
