/** Calls the real `RetrySafety` of a client in every order, and lets the real edge read its requests. */
import { Hono } from "hono";
import { RetrySafety } from "../../../src/client/connection/retry-safety.ts";
import type { EdgeEnv } from "../../../src/edge/env.ts";
import { readRetryFields } from "../../../src/edge/request/retry.ts";
import type { RetryFields } from "../../../src/base/draft.ts";
import { clockReadings, type Scenario } from "./scenario.ts";

export type Client = Pick<RetrySafety, "floors" | "outcome">;

/** Returns the fields that an edge can read from the next request of a client; none if the client must not retry. */
export type RequestsOf = (client: Client) => readonly RetryFields[];

function safetyOf({ floors, outcome }: Client): RetrySafety {
  const safety = new RetrySafety(floors, false);
  safety.noteFailure(outcome);
  return safety;
}

const stateOf = ({ floors, outcome }: RetrySafety): Client => ({ floors, outcome });

export function afterFailure(client: Client, outcome: Client["outcome"]): Client {
  const safety = safetyOf(client);
  safety.noteFailure(outcome);
  return stateOf(safety);
}

/** The floors that a client can choose. An older sequence number is that of an earlier step, since a request can take any time. */
const offersOf = (sequence: number, scenario: Scenario): Client["floors"][] => [
  null,
  ...clockReadings(scenario).map((timeMs) => (timeMs === 0 ? { sequence } : { sequence, timeMs })),
];

export const newClients = (sequence: number, scenario: Scenario): Client[] =>
  offersOf(sequence, scenario).map((floors) => stateOf(new RetrySafety(floors, false)));

export const withOtherFloors = (client: Client, sequence: number, scenario: Scenario): Client[] =>
  offersOf(sequence, scenario).flatMap((floors) => {
    const safety = safetyOf(client);
    return safety.replaceFloors(floors) ? [stateOf(safety)] : [];
  });

const app = new Hono<EdgeEnv>().delete("/", async (c) => {
  c.set("principal", { scope: null } as never);
  // With this start, no time floor of the model is too old.
  c.set("startMs", 0);
  return c.json(await readRetryFields(c));
});

export async function readRequest(
  headers: Readonly<Record<string, string>>,
  query: Readonly<Record<string, number | undefined>> = {},
): Promise<RetryFields> {
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  const path = `/?${given.map((pair) => pair.join("=")).join("&")}`;
  return (await app.request(path, { method: "DELETE", headers })).json();
}

/** Reads the requests of all clients in advance, since the search cannot wait for a promise. */
export async function readAllRequests(scenario: Scenario): Promise<RequestsOf> {
  // Each deletion skips a window, and the write can create the namespace after it.
  const maxSequence = scenario.others * (scenario.window + 2) + 1;
  const requests = new Map<string, readonly RetryFields[]>();
  for (let sequence = 0; sequence <= maxSequence; sequence++)
    for (const first of newClients(sequence, scenario))
      for (const client of [first, afterFailure(first, "unknown")])
        requests.set(JSON.stringify(client), await readNextRequests(safetyOf(client), scenario));
  return (client) => requests.get(JSON.stringify(client))!;
}

async function readNextRequests(safety: RetrySafety, scenario: Scenario): Promise<RetryFields[]> {
  if (!safety.mayRetry) return [];
  const { floors, query } = safety;
  const ignoresTime =
    scenario.mistake === "old-edge-ignores-time" && query.retry_floor !== undefined;
  const read = (headers = {}): Promise<RetryFields> =>
    readRequest(
      { "KV-Request-Id": "id", ...headers },
      ignoresTime ? { retry_floor: query.retry_floor } : query,
    );
  if (floors === null) return [await read()];
  const whole = await read({ "KV-Sequence": String(floors.sequence) });
  return scenario.mayOmitSequence === true ? [whole, await read()] : [whole];
}
