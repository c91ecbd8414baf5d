/** `POST …/compact`, with replicas whose responses the tests choose. */
import { expect, test } from "vitest";
import type { ClientBatch, ClientRequest } from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { ErasureRequest, ErasureStage } from "../../../src/protocol/erasure.ts";
import type { ReplicaStatus } from "../../../src/protocol/management.ts";
import type { RelayRequest } from "../../../src/protocol/relay.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { statusOf, votersNamed } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, gist } from "../edge-under-test.ts";

/** A stage, or the text of a 404. */
type Reaction = ErasureStage | { readonly notFound: string };

/** Higher than the `commitIndex` in any status, as after a write that a follower has acknowledged. */
const committed = 7;

interface Scene {
  readonly edge: EdgeUnderTest;
  /** The erasures that replicas have received, like "2 up to 7". */
  readonly erasures: string[];
  readonly readIndexes: ClientRequest[];
}

/** Replica 1 leads. A replica without a reaction is down. */
function setUp(reactions: Record<string, Reaction>, more: Partial<ReplicaStatus> = {}): Scene {
  const scene: Scene = { edge: EdgeUnderTest.withLeader(), erasures: [], readIndexes: [] };
  const { group } = scene.edge;
  for (const id of Object.keys(reactions)) {
    const status = statusOf(id, id === "1" ? "leader" : "follower", "1");
    group.statuses.set(id, { ...status, storageBytes: 900, ...more });
  }
  const erase = (id: string, body: Uint8Array): Response => {
    const reaction = reactions[id];
    if (reaction === undefined) return new Response("no response", { status: 503 });
    if (typeof reaction !== "string") return new Response(reaction.notFound, { status: 404 });
    scene.erasures.push(`${id} up to ${fromBytes<ErasureRequest>(body).index}`);
    return new Response(toBytes({ stage: reaction, storageBytes: 100 }));
  };
  group.respond = (id, path, init) => {
    const body = init.body as Uint8Array;
    if (path === replicaPaths.erase) {
      return group.statuses.has(id) ? erase(id, body) : Promise.reject(new Error("no route"));
    }
    if (path === replicaPaths.relay) {
      const relayed = fromBytes<RelayRequest>(body);
      return erase(relayed.to, relayed.body!);
    }
    const request = path === replicaPaths.client && fromBytes<ClientBatch>(body).requests?.[0];
    if (!request || request.type !== "readIndex") return null;
    scene.readIndexes.push(request);
    const servedBy = { replica: id, region: "local", role: "leader", term: 1, epoch: 1 };
    const results = [{ type: "index", index: committed }];
    return new Response(toBytes({ version: 2, results, servedBy, sequence: 0, revision: 0 }));
  };
  return scene;
}

/** Returns the status, and the stage and size of each replica. */
async function compact({ edge }: Scene, query = ""): Promise<string> {
  const response = await edge.send("POST", `/compact${query}`);
  const { replicas } = await response.json<{
    replicas: { stage: string; storageBytes: number | null }[];
  }>();
  const stages = replicas.map(({ stage, storageBytes }) => `${stage} ${storageBytes}`);
  return `${response.status}: ${stages.join(", ")}`;
}

const allDone = { 1: "done", 2: "done", 3: "done" } as const;

test("removes expired keys, and starts the erasure of all members at the ReadIndex", async () => {
  const learner = { id: "4", region: "weur", role: "learner", replaces: null } as const;
  const { edge, erasures, readIndexes } = setUp(
    { 1: "done", 2: "log", 3: "tables", 4: "waiting" },
    { members: [...votersNamed(["1", "2", "3"]), learner] },
  );
  const response = await edge.send("POST", "/compact");
  expect(response.status).toBe(202);
  expect(await response.json()).toEqual({
    namespace: edge.group.namespace,
    index: committed,
    done: false,
    replicas: [
      { id: "1", region: "local", stage: "done", storageBytes: 100 },
      { id: "2", region: "local", stage: "log", storageBytes: 100 },
      { id: "3", region: "local", stage: "tables", storageBytes: 100 },
      { id: "4", region: "weur", stage: "waiting", storageBytes: 100 },
    ],
    warnings: [],
  });
  expect(readIndexes).toMatchObject([{ isWide: true }]);
  expect(erasures).toEqual(["1 up to 7", "2 up to 7", "3 up to 7", "4 up to 7"]);
});

test("a poll keeps its index, and returns 200 once all members are done", async () => {
  const scene = setUp(allDone);
  expect(await compact(scene, "?index=5")).toBe("200: done 100, done 100, done 100");
  expect(scene.erasures).toEqual(["1 up to 5", "2 up to 5", "3 up to 5"]);
});

test.each(["8", "9999999999999999", "0", "-1", "1.5", "1e3", "x", ""])(
  "index=%s is refused before any erasure",
  async (index) => {
    const { edge, erasures } = setUp(allDone);
    const response = await edge.send("POST", `/compact?index=${index}`);
    expect(await gist(response)).toBe("400 bad_parameter not_applied");
    expect(erasures).toEqual([]);
  },
);

test("a replica that is down is unreachable, and the others erase their data", async () => {
  const scene = setUp({ 1: "done", 2: "done" });
  expect(await compact(scene)).toBe("202: done 100, done 100, unreachable null");
});

test("a replica that the edge cannot reach gets the call through another member", async () => {
  const scene = setUp(allDone);
  scene.edge.group.statuses.delete("3");
  expect(await compact(scene)).toBe("200: done 100, done 100, done 100");
});

test("a replica is unreachable if its relay refuses the call", async () => {
  const scene = setUp({ ...allDone, 3: { notFound: "there is no POST /relay" } });
  scene.edge.group.statuses.delete("3");
  expect(await compact(scene)).toBe("202: done 100, done 100, unreachable null");
});

test("a removed replica that may still have its data causes a warning", async () => {
  const response = await setUp(allDone, { absent: ["4"] }).edge.send("POST", "/compact");
  expect(await response.json()).toMatchObject({
    done: true,
    warnings: [{ code: "removal_pending", replicas: ["4"] }],
  });
});

test("without a leader, no erasure starts", async () => {
  const { edge, erasures } = setUp({});
  edge.group.choose = () => "follows";
  const response = await edge.send("POST", "/compact?timeout=200");
  expect(await gist(response)).toMatch(/^503 \w+ not_applied$/);
  expect(erasures).toEqual([]);
});
