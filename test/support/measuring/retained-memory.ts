import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as (options?: { type: "minor" }) => void;

/** The heap and all array buffers, with their garbage. */
function usedBytes(): number {
  const { used_heap_size: heap, external_memory: external } = getHeapStatistics();
  return heap + external;
}

export function retainedBytes(): number {
  collectGarbage();
  // V8 frees array buffers in the background. The second collection waits for that.
  collectGarbage();
  return usedBytes();
}

/** Measures the most memory that was reachable at any call of `sample`, beyond the memory at its creation. */
export class RetainedMemory {
  readonly #initialBytes = retainedBytes();
  readonly #toleranceBytes: number;
  #peakBytes = this.#initialBytes;

  /** @param toleranceMb the result can be too low by this much, which saves most garbage collections. */
  constructor(toleranceMb = 2) {
    this.#toleranceBytes = toleranceMb * 1e6;
  }

  sample(): void {
    const limitBytes = this.#peakBytes + this.#toleranceBytes;
    if (usedBytes() <= limitBytes) return;
    // Most garbage is young, and these collections are much faster.
    collectGarbage({ type: "minor" });
    collectGarbage({ type: "minor" });
    if (usedBytes() <= limitBytes) return;
    this.#peakBytes = Math.max(this.#peakBytes, retainedBytes());
  }

  get peakMb(): number {
    return (this.#peakBytes - this.#initialBytes) / 1e6;
  }
}
