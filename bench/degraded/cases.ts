import type { LinkDegradationKind } from "../../test/world/degradation.ts";
import type { ScenarioFault } from "../../test/world/scenario-run.ts";
import type { Scenario } from "../../test/world/scenario.ts";

export interface Case extends Omit<Scenario, "seed" | "worker" | "onFault"> {
  readonly about: string;
  /** True if a run takes up to two minutes of CPU time. */
  readonly isSlow?: true;
}

const slowLeader: ScenarioFault = { region: "enam", kind: "latency", degree: 1400 };
const lossyLeader: ScenarioFault = { region: "enam", kind: "loss", degree: 0.5 };
const silentLeader: ScenarioFault = { region: "enam", kind: "silent" };

/** A fault of the calls that the objects in the leader's region make. */
const outgoing = (kind: LinkDegradationKind, degree: number): ScenarioFault => ({
  from: "enam",
  to: "*",
  callers: "objects",
  kind,
  degree,
});

const link = (kind: LinkDegradationKind, degree: number): ScenarioFault => ({
  from: "weur",
  to: "enam",
  isTwoWay: true,
  kind,
  degree,
});

const slowClients = (degree: number): ScenarioFault => ({
  from: "weur",
  to: "enam",
  callers: "edges",
  kind: "latency",
  degree,
});

const cold = { coldStartMs: [200, 1000] } as const;

/** Each tenant gets about one call a minute, so it is usually asleep and evicted. */
const tenants = { tenants: 50, perSecond: 0.75, seconds: 180 } as const;

const newTenants = { hasNewTenants: true, perSecond: 2 } as const;

const onlyWrites = { perSecond: 2, writeShare: 1, timeout: "5s" } as const;

/** The followers do not replace a leader for this delay. */
const mildDelay: ScenarioFault = { ...slowLeader, degree: 350 };

const load = { isolates: 150, seconds: 18, isSlow: true } as const;

export const cases: Readonly<Record<string, Case>> = {
  "no-fault": { about: "no fault" },
  "oc-500ms": {
    about: "no fault; clients in oc, timeout 500 ms",
    clients: ["oc"],
    timeout: "500ms",
  },
  "far-clients": {
    about: "all clients reach all objects 500 ms late; timeout 1 s",
    timeout: "1s",
    faults: [{ from: "*", to: "*", callers: "edges", kind: "latency", degree: 500 }],
  },

  "noise-errors": {
    ...cold,
    about: "1 % of all calls fail, and 0.1 % reset their object",
    seconds: 200,
    noise: { errors: 0.01, resets: 0.001 },
  },
  "noise-single-calls": {
    ...cold,
    about: "2 % of all calls are slow",
    seconds: 400,
    noise: { slowCalls: 0.02, errors: 0.003 },
  },
  "noise-bursts": {
    ...cold,
    about: "each object has slow calls or flushes for 3 % of the time",
    perSecond: 2,
    seconds: 900,
    noise: { callBursts: 0.015, flushBursts: 0.015, errors: 0.003, resets: 0.001 },
  },

  "outgoing-slow": {
    about: "calls of the objects in enam are 0.7 s late",
    faults: [outgoing("latency", 700)],
  },
  "outgoing-errors": {
    about: "half the calls of the objects in enam fail",
    faults: [outgoing("errors", 0.5)],
  },
  "responses-lost": {
    about: "30 % of the responses from enam are lost",
    faults: [{ from: "*", to: "enam", kind: "lost-responses", degree: 0.3 }],
  },
  "clients-slow": { about: "clients in weur reach enam 0.8 s late", faults: [slowClients(800)] },
  "clients-slower": { about: "clients in weur reach enam 1.4 s late", faults: [slowClients(1400)] },
  "link-slow": { about: "the link weur–enam is 1.4 s slow", faults: [link("latency", 1400)] },
  "link-cut": { about: "the link weur–enam is cut", faults: [link("loss", 1)] },

  tenants: { ...tenants, about: "50 tenants; no fault" },
  "tenants-cold": { ...tenants, ...cold, about: "50 tenants; no fault, varying cold starts" },
  "tenants-slow": { ...tenants, about: "50 tenants; enam is 1.4 s slow", faults: [slowLeader] },
  "tenants-hang": {
    ...tenants,
    about: "50 tenants; half the calls to enam hang",
    faults: [lossyLeader],
  },
  "tenants-dead": {
    ...tenants,
    about: "50 tenants; enam is dead",
    faults: [{ region: "enam", kind: "dead" }],
  },
  "tenants-silent": { ...tenants, about: "50 tenants; enam is silent", faults: [silentLeader] },
  "tenants-outgoing-hang": {
    ...tenants,
    about: "50 tenants; all calls of the objects in enam hang",
    faults: [outgoing("loss", 1)],
  },
  "tenants-slow-cold": {
    ...tenants,
    ...cold,
    about: "50 tenants; enam is 1.4 s slow, varying cold starts",
    faults: [slowLeader],
  },
  "tenants-silent-cold": {
    ...tenants,
    ...cold,
    about: "50 tenants; enam is silent, varying cold starts",
    faults: [silentLeader],
  },
  "tenants-outgoing-hang-cold": {
    ...cold,
    about: "25 tenants; calls from enam's objects hang, varying cold starts",
    tenants: 25,
    perSecond: 0.4,
    seconds: 180,
    faults: [outgoing("loss", 1)],
  },
  "tenants-200": {
    about: "200 tenants; enam is 1.4 s slow",
    tenants: 200,
    perSecond: 3,
    seconds: 120,
    faults: [slowLeader],
  },

  "new-tenants": { ...newTenants, about: "new tenants; no fault" },
  "new-tenants-slow": {
    ...newTenants,
    about: "new tenants; enam is 500 ms slow",
    faults: [{ ...slowLeader, degree: 500 }],
  },
  "new-tenants-silent": {
    ...newTenants,
    about: "new tenants; enam is silent",
    faults: [silentLeader],
  },

  "undetected-transact": {
    ...onlyWrites,
    about: "`transact` with a timeout of 5 s; enam is 350 ms slow",
    write: "transact",
    faults: [mildDelay],
  },
  "undetected-lock": {
    ...onlyWrites,
    about: "locks with a timeout of 5 s; enam is 350 ms slow",
    write: "lock",
    faults: [mildDelay],
  },
  tokens: {
    about: "scoped access tokens in new isolates; half the calls to enam hang",
    hasTokens: true,
    isolates: 3000,
    isWarm: false,
    faults: [lossyLeader],
  },
  "five-replicas": {
    about: "five replicas; enam is 1.4 s slow, and half the calls to wnam hang",
    replicas: 5,
    faults: [slowLeader, { ...lossyLeader, region: "wnam" }],
  },
  deployment: {
    about: "enam is 1.4 s slow; a deployment after 25 s",
    deploymentSeconds: 25,
    faults: [slowLeader],
  },
  return: {
    about: "all calls to enam hang, but only for 25 s",
    seconds: 60,
    faults: [{ ...lossyLeader, degree: 1, toSeconds: 25 }],
  },

  "load-600": {
    ...load,
    about: "600 calls a second; the objects in enam are ten times slower",
    perSecond: 600,
    faults: [{ region: "enam", kind: "cpu", degree: 10 }],
  },
  "load-2000": {
    ...load,
    about: "2,000 calls a second; enam is 1.4 s slow",
    perSecond: 2000,
    faults: [slowLeader],
  },
  "load-2000-link-cut": {
    ...load,
    about: "2,000 calls a second; the link weur–enam is cut",
    perSecond: 2000,
    faults: [link("loss", 1)],
  },
};
