/** Short lives of a namespace. The search lets each call of their storages fail, and cancels their requests. */
import { expect } from "vitest";
import { rootToken } from "../../../world/access-control.ts";
import { hour, minute } from "../../../world/walk/time.ts";
import type { WorldOptions } from "../../../world/world.ts";
import type { Operator } from "./operator.ts";

export interface Life {
  readonly vars?: WorldOptions["vars"];
  /** True if the life begins without a first write. */
  readonly isNew?: true;
  /** Runs without faults. */
  readonly prepare?: (operator: Operator) => Promise<unknown>;
  readonly live: (operator: Operator) => Promise<unknown>;
  /** True if the life has requests with several steps, which the search cancels. */
  readonly isCancelled?: true;
}

const confirm = "I accept that acknowledged writes may be lost";
const hasIds = (expected: number) => (ids: string[]) => ids.length === expected;

async function putAndDelete(operator: Operator): Promise<void> {
  await operator.put("short", "gone-short");
  await operator.put("long", "gone-long".repeat(500));
  await operator.delete("short");
  await operator.put("long", "kept-long".repeat(500));
}

async function fillLog(operator: Operator): Promise<void> {
  for (let n = 0; n < 5; n++) await operator.put(`k${n}`, `kept-${n}`.repeat(300));
}

async function rebuild(operator: Operator): Promise<void> {
  await operator.until(
    () => "the rebuild",
    async () => {
      const body = { survivor: "1", lost: ["2", "3"], confirm };
      if ((await operator.ask("POST", "/cluster/rebuild", body))?.status === 200) return true;
      // The store refuses a second rebuild, so the manual says to look first.
      const { leader, replicas: members } = (await operator.ask("GET", "/cluster"))?.json ?? {};
      return leader === "1" && members.length === 1;
    },
  );
  await operator.put("after", "kept-after");
}

async function damage(operator: Operator, ...ids: string[]): Promise<void> {
  for (const id of ids) operator.world.replica(id).damage("DROP TABLE long_values");
  await operator.ask("POST", "/cluster/check");
}

async function deleteNamespace(operator: Operator, query = ""): Promise<void> {
  await operator.send("DELETE", `?confirm=shop${query}`, undefined, 404);
  operator.values.clear();
  await operator
    .expectValues()
    .catch((error: unknown) => expect(String(error)).toContain("not_found"));
  expect((await operator.send("GET", "/v1/ns")).json.namespaces, "after the deletion").toEqual([]);
}

async function expectRevoked(operator: Operator): Promise<void> {
  await operator.world.pause(10_000);
  const { status } = await operator.until(
    () => "the check of the token",
    async () => {
      const response = await operator.ask("GET", "/keys/first", undefined, operator.saved.token);
      return response !== null && response.status < 500 && response;
    },
  );
  expect(status, "the revoked token").toBe(401);
}

const guarded = { KV_ROOT_TOKEN: rootToken };

async function createToken(operator: Operator): Promise<void> {
  const scope = { namespaces: ["shop"], prefixes: [""], can: ["read"], ttl: "100h" };
  operator.saved = (await operator.send("POST", "/v1/tokens", scope)).json;
}

export const lives: Readonly<Record<string, Life>> = {
  "first write": {
    isNew: true,
    isCancelled: true,
    live: (operator) => operator.put("a", "kept-a"),
  },
  "creation elsewhere": {
    isNew: true,
    isCancelled: true,
    prepare: (operator) => operator.send("PUT", "/v1/ns/other"),
    live: async (operator) => {
      await operator.send("PUT", "", { regions: ["apac", "oc", "eeur"], history: "1h" });
      const { json } = await operator.send("GET", "");
      expect(json).toMatchObject({ regions: ["apac", "oc", "eeur"], history: 3600 });
      await operator.put("a", "kept-a");
    },
  },
  "writes and sleep": {
    live: async (operator) => {
      await operator.put("a", "gone-a");
      await operator.rest(minute);
      await operator.expectValues();
      await operator.put("a", "kept-a");
    },
  },
  "large value": {
    isCancelled: true,
    live: async (operator) => {
      await operator.put("large", "gone-".padEnd(1_100_000, "x"));
      await operator.delete("large");
    },
  },
  "lease, lock and expiry": {
    live: async (operator) => {
      const { lease } = (await operator.send("POST", "/leases?ttl=10m")).json;
      await operator.put("leased", "gone-leased", `?lease=${lease}`);
      await operator.put("expiring", "gone-expiring", "?ttl=60s");
      await operator.send("POST", "/locks/job?ttl=30s");
      await operator.rest(4 * hour);
    },
  },
  "checkpoint and log compaction": { vars: { LOG_BYTES: "4096" }, live: fillLog },
  snapshot: {
    vars: { LOG_BYTES: "4096" },
    prepare: async (operator) => {
      await operator.put("old", "gone-old");
      await operator.rest(minute);
      operator.world.strike("3", "dead");
      await operator.delete("old");
      await putAndDelete(operator);
      await fillLog(operator);
    },
    live: async (operator) => {
      operator.world.heal();
      await operator.rest(hour);
    },
  },
  failover: {
    live: async (operator) => {
      operator.world.strike("1", "dead");
      await operator.put("a", "kept-a");
      await operator.rest(minute);
      operator.world.heal();
      await operator.rest(10 * minute);
    },
  },
  "cut link": {
    live: async (operator) => {
      for (const peer of ["1", "2"]) operator.world.cut(peer, "3");
      await operator.ask("GET", "/cluster");
      await operator.put("a", "kept-a");
      await operator.rest(3 * minute);
      operator.world.mend();
      await operator.rest(10 * minute);
    },
  },
  "added and removed member": {
    isCancelled: true,
    live: async (operator) => {
      await operator.change(hasIds(4), "POST", "", { region: "apac" });
      await operator.change(hasIds(3), "DELETE", "/2");
    },
  },
  "replaced leader": { isCancelled: true, live: (operator) => operator.replace("1") },
  "replaced dead member": {
    prepare: async (operator) => operator.world.strike("3", "dead"),
    live: async (operator) => {
      await operator.replace("3");
      await operator.rest(minute);
      operator.world.heal();
      await operator.rest(hour);
    },
  },
  "last entry replica replaced": {
    prepare: async (operator) => {
      for (const id of ["2", "3"]) await operator.replace(id);
    },
    live: (operator) => operator.replace("1"),
  },
  "lost disk": {
    live: async (operator) => {
      operator.world.wipe("3");
      await operator.put("a", "kept-a");
    },
  },
  "damaged member": {
    live: async (operator) => {
      await damage(operator, "3");
      await operator.put("a", "kept-a");
      await operator.rest(hour);
    },
  },
  rebuild: {
    isCancelled: true,
    prepare: async (operator) => ["2", "3"].map((id) => operator.world.strike(id, "dead")),
    live: async (operator) => {
      await rebuild(operator);
      operator.world.heal();
      await operator.rest(hour);
    },
  },
  "rebuild from a damaged replica": {
    isCancelled: true,
    prepare: (operator) => damage(operator, "1", "2", "3"),
    live: rebuild,
  },
  "requested erasure": {
    isCancelled: true,
    prepare: putAndDelete,
    live: async (operator) => {
      const { index } = (await operator.send("POST", "/compact")).json;
      const poll = () => operator.send("POST", `/compact?index=${index}`);
      await operator.until(
        () => "the erasure",
        async () => (await poll()).json.done as boolean,
      );
      expect(operator.holders(/gone-/), "after the erasure").toEqual([]);
    },
  },
  "planned erasure": { prepare: putAndDelete, live: (operator) => operator.rest(19 * hour) },
  "restore of an export": {
    isCancelled: true,
    prepare: async (operator) => {
      operator.saved = (await operator.send("GET", "/export")).text;
      await operator.send("PUT", "/keys/later", "gone-later");
    },
    live: async (operator) => {
      await operator.send("POST", "/import?replace", operator.saved);
      await operator.expectValues();
    },
  },
  "backup and restore": {
    isCancelled: true,
    live: async (operator) => {
      const { id } = (await operator.send("POST", "/backups")).json;
      await operator.send("PUT", "/keys/later", "gone-later");
      await operator.send("POST", `/import?replace&restore=r&piece=1&backup=shop/${id}`);
      await operator.expectValues();
    },
  },
  "deletion and new creation": {
    isCancelled: true,
    prepare: (operator) => operator.put("old", "gone-old"),
    live: async (operator) => {
      await deleteNamespace(operator);
      await operator.put("a", "kept-a");
    },
  },
  "revoked token": {
    vars: guarded,
    isCancelled: true,
    prepare: createToken,
    live: async (operator) => {
      await operator.send("DELETE", `/v1/tokens/${operator.saved.id}`);
      await expectRevoked(operator);
    },
  },
  "deletion with tokens and backups": {
    vars: guarded,
    isCancelled: true,
    prepare: async (operator) => {
      await createToken(operator);
      await operator.send("POST", "/backups");
    },
    live: async (operator) => {
      await deleteNamespace(operator, "&revoke_tokens=true&backups=true");
      expect((await operator.send("GET", "/backups")).json.backups, "the backups").toEqual([]);
      await operator.put("first", "kept-again");
      await expectRevoked(operator);
    },
  },
};
