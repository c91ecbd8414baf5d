/** A deletion must not overtake a write that waits inside the leader. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";

test.for([0, 150, 300, 450])(
  "[O7] A write with too high a KV-Sequence that waits for a sweep is not overtaken by a deletion, %i ms later",
  (delayMs) =>
    inWorld({}, async (world) => {
      const expiring = Array.from({ length: 100 }, (_, i) => i);
      const expires = Math.ceil(Date.now() / 1000) + 10;
      // A range waits for a sweep only if at least 1,024 keys have expired.
      for (let n = 0; n < 11; n++) {
        const then = expiring.map((i) => ({ op: "put", key: `t${n}/${i}`, value: "1", expires }));
        await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then }) });
      }
      await world.pause(1000 * expires + 10 - Date.now());
      const headers = { "KV-Request-Id": "late", "KV-Sequence": "500" };
      const then = [
        { op: "delete_prefix", prefix: "old/" },
        { op: "put", key: "k", value: "1" },
      ];
      const write = world.ask("enam", "POST", "/txn", { body: JSON.stringify({ then }), headers });
      await world.pause(delayMs);
      // A revocation would delay the deletion until the write has ended.
      await world.succeed("enam", "DELETE", "?confirm=shop&revoke_tokens=false");
      await write;
      const { keys } = JSON.parse((await world.succeed("enam", "GET", "/keys")).text);
      const isListed = (await world.succeed("enam", "GET", "/v1/ns")).text.includes('"shop"');
      expect(isListed ? [] : keys).toEqual([]);
    }),
);
