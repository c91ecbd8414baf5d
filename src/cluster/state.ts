import { existsSync, rmSync } from "node:fs";
import { mkdir, mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { replaceFile } from "./replace-file.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { isAlive } from "./runtime-process.ts";
import { isSystemFile } from "./system-files.ts";

/** The directory with a cluster's storage. */
export interface StateFolder {
  readonly folder: string;
  /** Records which process uses the directory, so that a second cluster cannot. */
  recordOwner(runtime: number | null): Promise<void>;
  /** Ends the use of the directory; deletes it if it is temporary. */
  release(): Promise<void>;
}

/** The content of `cluster.json`, beside the storage. */
interface ClusterFile {
  /** Fixed, because groups keep their founding members. */
  readonly replicas: number;
  /** The process that uses the storage, and its workerd; null if none does. */
  readonly process: number | null;
  readonly runtime: number | null;
}

/** The directories that clusters of this process use. */
const ownFolders = new Set<string>();

/** The temporary folders that are not deleted yet. */
const temporaryFolders = new Set<string>();

/** The time in which a workerd ends after its parent. */
const runtimeExitTimeoutMs = 5000;

/**
 * @param path left out for a temporary directory, deleted on release.
 * @param fresh deletes the storage of an earlier cluster, and nothing else in the directory.
 * @throws Error if the directory is in use, or holds files of another program or a cluster with another
 * number of replicas.
 */
export async function openStateFolder(
  path: string | undefined,
  replicas: number,
  fresh: boolean,
): Promise<StateFolder> {
  if (path === undefined) {
    return openTemporaryFolder();
  }
  // `resolve` would take it for the working directory.
  if (path.trim() === "") throw new Error("the directory for the data (state) must not be empty");
  const folder = join(resolve(path), "storage");
  const file = join(resolve(path), "cluster.json");
  if (ownFolders.has(folder)) {
    throw new Error(`${path} is in use by another cluster of this process: stop that first`);
  }
  const previous = await readClusterFile(file);
  if (previous !== null) await assertUnused(path, file, previous);
  else await assertOwn(folder);
  if (fresh) await rm(folder, { recursive: true, force: true });
  else if (previous !== null && previous.replicas !== replicas) {
    throw new Error(
      `${path} holds a cluster of ${previous.replicas} replicas, not ${replicas}: ` +
        `use --replicas ${previous.replicas}, or --fresh to delete its data`,
    );
  }
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const write = async (user: Omit<ClusterFile, "replicas">): Promise<void> => {
    replaceFile(file, `${JSON.stringify({ replicas, ...user })}\n`);
  };
  await write({ process: process.pid, runtime: null });
  ownFolders.add(folder);
  return {
    folder,
    recordOwner: (runtime) => write({ process: process.pid, runtime }),
    release: async () => {
      ownFolders.delete(folder);
      // On a full disk the file stays as it is. The next cluster then finds that these processes have ended.
      await write({ process: null, runtime: null }).catch(() => {});
    },
  };
}

/** A process that exits without a release deletes the directory too. */
async function openTemporaryFolder(): Promise<StateFolder> {
  const folder = await mkdtemp(join(tmpdir(), "quorumkv-"));
  if (temporaryFolders.size === 0) process.on("exit", removeTemporaryFolders);
  temporaryFolders.add(folder);
  const release = async (): Promise<void> => {
    await rm(folder, { recursive: true, force: true });
    temporaryFolders.delete(folder);
    if (temporaryFolders.size === 0) process.off("exit", removeTemporaryFolders);
  };
  return { folder, recordOwner: async () => {}, release };
}

function removeTemporaryFolders(): void {
  // The runtime may still end, and write to its files meanwhile.
  const options = { recursive: true, force: true, maxRetries: 10, retryDelay: 50 };
  for (const folder of temporaryFolders) rmSync(folder, options);
}

/** Many programs have a folder `storage`, which a later `fresh` would delete. */
async function assertOwn(folder: string): Promise<void> {
  const names = await readdir(folder).catch(() => []);
  // The user may have deleted only cluster.json.
  if (names.every(isSystemFile) || existsSync(join(folder, "do", "quorumkv-Replica"))) return;
  throw new Error(
    `${folder} has files of another program, such as ${names.find((name) => !isSystemFile(name))}; nothing was changed. Choose another directory (--state)`,
  );
}

/** Two workerd processes on the same files would each run all of the replicas. */
async function assertUnused(path: string, file: string, previous: ClusterFile): Promise<void> {
  const { process: user, runtime } = previous;
  if (user !== null && user !== process.pid && isAlive(user)) {
    throw new Error(
      `${path} is in use by process ${user}. Stop that process, or choose another --state; ` +
        `if it is not a quorumkv cluster, delete ${file}`,
    );
  }
  const isRuntimeAlive = (): boolean => runtime !== null && isAlive(runtime);
  const deadlineMs = Date.now() + runtimeExitTimeoutMs;
  while (isRuntimeAlive()) {
    if (Date.now() > deadlineMs) {
      throw new Error(`${path} is still in use by workerd, process ${runtime}: stop it first`);
    }
    await sleep(50);
  }
}

async function readClusterFile(file: string): Promise<ClusterFile | null> {
  const text = await readFile(file, "utf8").catch(() => null);
  if (text === null) return null;
  try {
    const content = JSON.parse(text) as ClusterFile | null;
    if (typeof content?.replicas === "number") return content;
  } catch {
    // Reported below.
  }
  throw new Error(
    `${file} is not of a local cluster; nothing was changed. Choose another directory (--state), or delete that file if it is damaged`,
  );
}
