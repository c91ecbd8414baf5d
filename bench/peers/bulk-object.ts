/** A plain Durable Object for bulk work, which uses SQLite in the obvious way. The path of a POST names the operation. */
import { DurableObject } from "cloudflare:workers";
import type { Item, User } from "../bulk/data.ts";

export { default } from "./plain-object.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

type Row = { key: string; value: ArrayBuffer; revision: number };

export class Replica extends DurableObject {
  readonly #sql = this.ctx.storage.sql;

  constructor(ctx: DurableObjectState, env: object) {
    super(ctx, env);
    this.#sql.exec(`
      CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value BLOB, revision INTEGER);
      CREATE TABLE IF NOT EXISTS users (id TEXT PRIMARY KEY, team TEXT, json TEXT);
      CREATE INDEX IF NOT EXISTS by_team ON users (team, id)`);
  }

  override async fetch(request: Request): Promise<Response> {
    const sql = this.#sql;
    switch (new URL(request.url).pathname) {
      case "/import":
        for (const line of (await request.text()).trimEnd().split("\n")) {
          const { key, value } = JSON.parse(line) as Item;
          sql.exec("INSERT OR REPLACE INTO kv VALUES (?, ?, 1)", key, encoder.encode(value));
        }
        break;
      case "/get":
        return Response.json((await request.json<string[]>()).map((key) => this.#get(key)));
      case "/export":
        return new Response(this.#export());
      case "/deletePrefix": {
        const { from, to } = await request.json<{ from: string; to: string }>();
        sql.exec("DELETE FROM kv WHERE key >= ? AND key < ?", from, to);
        break;
      }
      case "/insert":
        for (const { id, value } of await request.json<User[]>())
          sql.exec("INSERT INTO users VALUES (?, ?, ?)", id, value.team, JSON.stringify(value));
        break;
      case "/listByTeam": {
        const { team, id, limit } = await request.json<Record<string, string | number>>();
        const query = "SELECT * FROM users WHERE (team, id) > (?, ?) ORDER BY team, id LIMIT ?";
        return Response.json(sql.exec(query, team, id, limit).toArray());
      }
      case "/buildIndex":
        sql.exec("CREATE UNIQUE INDEX by_email ON users (json_extract(json, '$.email'))");
        break;
      default:
        return new Response(null, { status: 404 });
    }
    return new Response(null, { status: 204 });
  }

  #get(key: string): object {
    const { value, revision } = this.#sql
      .exec<Row>("SELECT value, revision FROM kv WHERE key = ?", key)
      .one();
    return { key, value: decoder.decode(value), revision };
  }

  #export(): ReadableStream<Uint8Array> {
    const query = "SELECT key, value FROM kv WHERE key > ? ORDER BY key LIMIT 500";
    let after = "";
    return new ReadableStream({
      pull: (controller) => {
        const rows = this.#sql.exec<Row>(query, after).toArray();
        if (rows.length === 0) return controller.close();
        after = rows.at(-1)!.key;
        controller.enqueue(encoder.encode(rows.map(toLine).join("")));
      },
    });
  }
}

const toLine = ({ key, value }: Row): string =>
  `${JSON.stringify({ key, value: decoder.decode(value) })}\n`;
