/** The baseline of ../start.ts: a Worker with Hono and one route. */
import { Hono } from "hono";

export default new Hono().get("/v1/ns/:ns/keys/*", (c) => c.text("value"));
