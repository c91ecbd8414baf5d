import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd3 } from "etcd3";
import { reservePorts } from "../../test/support/clusters/reserved-ports.ts";
import type { Subject } from "../subject.ts";

/** The version of the `etcd` on the PATH (Debian package `etcd-server`); null if there is none. */
export function etcdVersion(): string | null {
  const { status, stdout } = spawnSync("etcd", ["--version"], { encoding: "utf8" });
  return status === 0 ? (/\d\S*/.exec(stdout)?.[0] ?? "") : null;
}

export const hasEtcd = (): boolean => etcdVersion() !== null;

export interface MemberUrls {
  readonly client: string;
  readonly peer: string;
  /** The URL that the other members call, which can be a proxy of `peer`. */
  readonly advertisedPeer: string;
}

/** Starts the members of a new cluster, each with its own disk in the folder. */
export function spawnMembers(
  folder: string,
  members: readonly MemberUrls[],
  flags: readonly string[] = [],
): ChildProcess[] {
  const cluster = members.map(({ advertisedPeer }, i) => `m${i}=${advertisedPeer}`).join(",");
  return members.map(({ client, peer, advertisedPeer }, i) =>
    spawn(
      "etcd",
      [
        ["--name", `m${i}`],
        ["--data-dir", join(folder, `m${i}`)],
        ["--listen-client-urls", client],
        ["--advertise-client-urls", client],
        ["--listen-peer-urls", peer],
        ["--initial-advertise-peer-urls", advertisedPeer],
        ["--initial-cluster", cluster],
        ["--log-level", "error"],
        flags,
      ].flat(),
      { stdio: "ignore" },
    ),
  );
}

/** Kills a member, also a stopped one. Resolves when it has exited. */
export async function killMember(member: ChildProcess): Promise<void> {
  if (member.kill("SIGKILL")) await once(member, "exit");
}

/** Starts three members with separate disks. Requests go to the leader. */
export async function startEtcd(flags: readonly string[] = []): Promise<Subject> {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-bench-etcd-"));
  const ports = await reservePorts(6);
  const urlOf = (i: number): string => `http://127.0.0.1:${ports[i]}`;
  const members = spawnMembers(
    folder,
    [0, 1, 2].map((i) => ({ client: urlOf(i), peer: urlOf(3 + i), advertisedPeer: urlOf(3 + i) })),
    flags,
  );
  const origin = await leaderOf([0, 1, 2].map(urlOf));
  return {
    origin,
    style: "etcd",
    prefix: "",
    pids: members.map(({ pid }) => pid!),
    stop: async () => {
      await Promise.all(members.map(killMember));
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

/** Returns a client for gRPC. etcd's JSON gateway takes several times the CPU time, and would flatter quorumkv. */
export const connectToEtcd = (url: string): Etcd3 =>
  new Etcd3({ hosts: url, grpcOptions: { "grpc.max_receive_message_length": -1 } });

/** Finds the leader, as the quorumkv edge does, so that no request is forwarded. */
export async function leaderOf(urls: readonly string[]): Promise<string> {
  for (let attempt = 0; attempt < 200; attempt++) {
    for (const url of urls) {
      const status = await statusOf(url);
      if (status !== null && status.leader === status.header.member_id) return url;
    }
    await sleep(100);
  }
  throw new Error("etcd finds no leader");
}

interface Status {
  readonly leader?: string;
  readonly raftTerm: string;
  readonly header: { readonly member_id: string };
}

/** Returns null if the member does not respond within a second. */
export async function statusOf(url: string): Promise<Status | null> {
  try {
    const response = await fetch(`${url}/v3/maintenance/status`, {
      method: "POST",
      body: "{}",
      signal: AbortSignal.timeout(1000),
    });
    return response.ok ? await response.json<Status>() : null;
  } catch {
    return null;
  }
}
