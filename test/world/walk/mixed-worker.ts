import present, { Replica } from "../../../src/worker.ts";
import { type Code, loadRecordedCode } from "../../fixtures/recorded-code.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import type { OtherWorker } from "../world.ts";
import { Dice } from "./dice.ts";

const builds: readonly Code[] = [
  { default: present, Replica },
  await loadRecordedCode(previousRelease),
];

/** Each isolate, and each instance of an object, runs either the present code or the previous release. */
export function mixedWorker(seed: number): OtherWorker {
  const dice = new Dice(seed);
  const isolates = new WeakMap<object, Code>();
  function objectClass(ctx: DurableObjectState, env: never): Replica {
    return new (dice.pick(builds).Replica)(ctx, env);
  }
  return {
    objectClass: objectClass as never,
    fetch(request, env, context) {
      if (!isolates.has(env)) isolates.set(env, dice.pick(builds));
      return isolates.get(env)!.default.fetch(request as never, env, context);
    },
  };
}
