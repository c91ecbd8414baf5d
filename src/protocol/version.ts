/** The version in package.json, which a test compares with it. An import would add that whole file to the Worker. */
export const release: string = "0.15.0";

/** The kinds of bodies with versions: between replicas, between edges and replicas, and the chunks of snapshots. */
export type Protocol = "peer" | "client" | "snapshot";

/** Marks the responses of a replica that has just refused a call for its version, or whose own call was refused. */
export const mixedReleasesHeader = "KV-Mixed-Releases";

/**
 * A body has a version that this code does not know. The response is 400 and lists the known ones.
 */
export class UnknownVersion extends Error {
  override readonly name = "UnknownVersion";
  readonly #protocol: Protocol;
  readonly #version: unknown;
  readonly #known: readonly number[];

  constructor(protocol: Protocol, version: unknown, known: readonly number[]) {
    super(`unknown ${protocol} version ${String(version)}; this code knows ${known.join(", ")}`);
    this.#protocol = protocol;
    this.#version = version;
    this.#known = known;
  }

  /**
   * Returns the refusal as JSON rather than MessagePack, so that code of every version, and people,
   * can read it.
   */
  toResponse(): Response {
    const body: UnknownVersionBody = {
      code: unknownVersion,
      protocol: this.#protocol,
      version: String(this.#version),
      known: this.#known,
      detail: this.message,
    };
    return Response.json(body, { status: 400 });
  }
}

interface UnknownVersionBody {
  readonly code: typeof unknownVersion;
  readonly protocol: Protocol;
  /** The refused version. */
  readonly version: string;
  readonly known: readonly number[];
  readonly detail: string;
}

const unknownVersion = "unknown_version";

/**
 * The versions known to the other side, if its response says that it refused ours; null for other
 * responses.
 */
export function parseKnownVersions(
  protocol: Protocol,
  status: number,
  text: string,
): number[] | null {
  if (status !== 400) return null;
  try {
    const body = JSON.parse(text) as Partial<UnknownVersionBody> | null;
    const isRefusal = body?.code === unknownVersion && body.protocol === protocol;
    return isRefusal ? [...(body.known ?? [])] : null;
  } catch {
    return null;
  }
}

/** @throws UnknownVersion if `version` is not in `known`. */
export function checkVersion(protocol: Protocol, version: unknown, known: readonly number[]): void {
  if (!known.some((each) => each === version)) throw new UnknownVersion(protocol, version, known);
}
