import type { Connection } from "../../client/connection.ts";
import type { JsonPlacement, JsonPlacementStep } from "../../client/placement.ts";
import type { PlacementMode } from "../model/placement.ts";
import { readJson, sendForJson } from "./read.ts";

export const loadPlacement = (
  connection: Connection,
  signal: AbortSignal,
): Promise<JsonPlacement> => readJson(connection, "", signal);

export interface StepResult {
  /** Null if no step is worth taking any more. */
  readonly next: JsonPlacementStep | null;
  /** The reason, if none was taken. */
  readonly reason?: string;
  /** False if a new replica still copies the data. */
  readonly done?: boolean;
}

export const takeStep = (connection: Connection): Promise<StepResult> =>
  sendForJson(connection, { method: "POST", path: "/cluster/optimize", isWrite: true });

export async function setPlacementMode(
  connection: Connection,
  placement: PlacementMode,
): Promise<void> {
  const body = JSON.stringify({ placement });
  await connection.send({ method: "PUT", path: "", body, isWrite: true, isIdempotent: true });
}
