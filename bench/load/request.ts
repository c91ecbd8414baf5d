import type { Client, Dispatcher } from "undici";
import type { Job } from "./job.ts";

type Sent = Pick<Dispatcher.DispatchOptions, "method" | "path" | "body" | "headers">;

let value = Buffer.alloc(0);

export function valueOf({ valueBytes }: Job): Buffer {
  if (value.length !== valueBytes) value = Buffer.alloc(valueBytes, "x");
  return value;
}

/** Builds a get or put with the key in the path. */
export function requestFor(job: Job, key: string, isGet: boolean): Sent {
  const path = `${job.prefix}${key}`;
  const { query = "", headers = null } = job;
  return isGet
    ? { method: "GET", path: path + query, headers }
    : { method: "PUT", path, headers, body: valueOf(job) };
}

/** Resolves with the status after the complete response, or with 0 if there is none. */
export const send = (client: Client, request: Sent, onCacheHit = (): void => {}): Promise<number> =>
  new Promise((resolve) => {
    let status = 0;
    client.dispatch(request, {
      onRequestStart: () => {},
      onResponseStart: (_controller, code, headers) => {
        status = code;
        if (headers["kv-cache"] === "hit") onCacheHit();
      },
      onResponseData: () => {},
      onResponseEnd: () => resolve(status),
      onResponseError: () => resolve(0),
    });
  });

export const isSuccess = (status: number): boolean => status >= 200 && status < 300;
