import { applications } from "../../test/world/applications.ts";
import { trafficEvents } from "../../test/world/traffic.ts";

export const usage = `Usage: npm run bench -- load [options]

Without options, measures the manual's tables and writes them to docs/internals/benchmarks.md.

  --table NAME         writes only this table: rates, applications or scattered; can be repeated
  --jobs N             the number of threads (default: 1)

These options print rows with their goals, and leave the manual unchanged:

  --only ROW           rate, overload, jump, dead-leader, hanging-leader, dead-batchers, deployment,
                       batchers-on, quiet, app, registry, check, watchers, or a single row like
                       rate-puts; can be repeated. "all" takes about 90 minutes of CPU time
  --isolates N         the number of isolates (default: 1000, or as the row says)
  --slowdown N         multiplies all CPU times (default: 1 or 4, by row). It divides the rates, except
                       those of app and --phases. In the rows with 10,000 isolates, it also divides
                       the numbers of isolates and tokens
  --seconds N          the length of the measurement in the rows registry, check and watchers
  --seeds N            shows the worst value of each figure in N seeds (default: 3 for overload,
                       jumps, failures and deployments, otherwise 1)

--phases runs one scenario instead. It prints the error codes, latencies, gaps and price of each
phase, and the calls and CPU share of the objects. It also takes --isolates and --slowdown.

  --phases RATExSECONDS,…  the calls a second and the length of each phase, such as 300x4,3000x8
  --load NAME          the calls (default: mixed)
  --gets N             small gets a second in addition to the load
  --event NAME         happens at the start of the last phase; batchers fail in enam
  --namespaces N       each isolate uses one of N namespaces; prints the first one and the registry
  --tokens N|root      turns access control on; each request carries one of N scoped tokens
  --revoked N          the number of tokens that were revoked before the run
  --revoke-at SECONDS  revokes a token in use at this time, at the earliest after 3 s, and prints
                       how long it still works; can be repeated
  --batchers MODE      the environment variable BATCHERS (default: auto)
  --plain              runs one plain Durable Object in enam instead of the store
  --series             also prints a line for each step of time
  --step MS            the length of such a step (default: 1000)
  --no-retries         turns the client's retries off
  --cold               leaves out the first get of each isolate
  --lifetime SECONDS   the mean lifetime of an isolate (default: 600)
  --queue MS           the longest wait in an object's queue (default: 1000)
  --cold-start MS      the time that an object needs to start (default: 200)
  --seed N             the seed of all random choices (default: 1)

Loads: ${Object.keys(applications).join(", ")}
Events: ${trafficEvents.join(", ")}`;
