import { existsSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";

const memoryDisk = "/dev/shm";
/** Far more than a run writes. Containers often have a memory disk of only 64 MiB. */
const minDiskBytes = 2 ** 30;

/**
 * A killed process loses nothing that it has written, synchronised or not. So a disk in memory
 * tests as much as a real one, and allows many more operations.
 */
export function diskFolder(): string {
  if (!existsSync(memoryDisk)) return tmpdir();
  const { bavail, bsize } = statfsSync(memoryDisk);
  return bavail * bsize >= minDiskBytes ? memoryDisk : tmpdir();
}
