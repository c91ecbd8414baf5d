/** One connection of a load generator, in the protocol of its store. */
import { Client } from "undici";
import { connectToEtcd } from "../peers/etcd.ts";
import type { Job } from "./job.ts";
import { isSuccess, requestFor, send, valueOf } from "./request.ts";

export interface Connection {
  /** Sends a get or put. Resolves to true if it has succeeded. */
  request(key: string, isGet: boolean): Promise<boolean>;
  close(): Promise<void> | void;
}

/** A request without a response for this long has failed, in ms. */
const patienceMs = 20_000;

export const connect = (job: Job, onCacheHit: () => void): Connection =>
  job.style === "etcd" ? connectByGrpc(job) : connectByHttp(job, onCacheHit);

function connectByHttp(job: Job, onCacheHit: () => void): Connection {
  const client = new Client(job.origin, { headersTimeout: patienceMs, bodyTimeout: patienceMs });
  return {
    request: (key, isGet) => send(client, requestFor(job, key, isGet), onCacheHit).then(isSuccess),
    close: () => client.close(),
  };
}

/** gRPC sends the calls of all these clients through one socket. */
function connectByGrpc(job: Job): Connection {
  const client = connectToEtcd(job.origin);
  return {
    request(name, isGet) {
      const [key, options] = [Buffer.from(name), { deadline: Date.now() + patienceMs }];
      const response = isGet
        ? client.kv.range({ key }, options)
        : client.kv.put({ key, value: valueOf(job) }, options);
      return response.then(
        () => true,
        () => false,
      );
    },
    close: () => client.close(),
  };
}
