/** The files that replicas of each release have stored. */
import { globSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { hasTables } from "../../../src/replica/storage/tables/schema.ts";
import { asIndex } from "../../../src/raft/types.ts";
import { unpack } from "../../fixtures/stored-state.ts";
import { expectIntactStorage } from "../../support/storage/intact-storage.ts";
import { releases } from "../../support/clusters/rolling-cluster.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { StoredMachine } from "../../support/storage/stored-machine.ts";

const hasMeta = (sql: MemoryDatabase, name: string): boolean =>
  sql.exec("SELECT 1 FROM meta WHERE name = ?", name).toArray().length > 0;

test.for(releases)(
  "[V3] The data of release %s is intact, also after its compaction",
  (release) => {
    const folder = mkdtempSync(join(tmpdir(), "quorumkv-recorded-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    unpack(join(import.meta.dirname, `../../fixtures/release-${release}/disk.br`), folder);
    const members = globSync(join(folder, "**/*.sqlite"))
      .map((file) => new MemoryDatabase(file))
      .filter((sql) => hasTables(sql) && hasMeta(sql, "group") && !hasMeta(sql, "left"));
    expect(members.length).toBeGreaterThanOrEqual(3);
    for (const sql of members) {
      sql.begin();
      const { storage, applier } = new StoredMachine(sql);
      const { log, state } = storage;
      expectIntactStorage(storage);
      applier.apply(log.slice(asIndex(state.machine.storedIndex + 1), log.last.index, Infinity));
      // A status request estimates the history, also while the tables of 0.1 and 0.2 are not converted.
      const { retention, revision } = applier.machine.state;
      if (retention?.keepMs) expect(state.history.estimateBytes(retention, revision)).not.toBeNaN();
      while (state.compactAll() === "preparing");
      while (state.isCompactingAll) state.compactSome();
      const restarted = new StoredMachine(sql).storage;
      expect(restarted.state.generations.storedSums[0]).not.toBeNull();
      expectIntactStorage(restarted);
    }
  },
);
