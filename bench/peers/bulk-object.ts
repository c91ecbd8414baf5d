/** A plain Durable Object with operations on many keys, which uses SQLite in the obvious way. The path of a POST names the operation. */
import { DurableObject } from "cloudflare:workers";
import type { Item, User } from "../bulk/data.ts";

export { default } from "./plain-object.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A row has at most 2 MB, so a longer value is stored in parts. */
const partBytes = 1e6;

type Row = { key: string; value: ArrayBuffer; revision: number };

export class Replica extends DurableObject {
  readonly #sql = this.ctx.storage.sql;
  #revision = Date.now();

  constructor(ctx: DurableObjectState, env: object) {
    super(ctx, env);
    this.#sql.exec(`
      CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value BLOB, revision INTEGER);
      CREATE TABLE IF NOT EXISTS parts (key TEXT, start INTEGER, data BLOB, PRIMARY KEY (key, start));
      CREATE TABLE IF NOT EXISTS users (id TEXT PRIMARY KEY, team TEXT, json TEXT);
      CREATE INDEX IF NOT EXISTS by_team ON users (team, id)`);
  }

  override async fetch(request: Request): Promise<Response> {
    const sql = this.#sql;
    const { pathname, searchParams } = new URL(request.url);
    const { key = "", from, to, team, limit } = Object.fromEntries(searchParams);
    const inRange = "FROM kv WHERE key >= ? AND key < ?";
    switch (pathname) {
      case "/import":
        for (const line of (await request.text()).trimEnd().split("\n"))
          this.#putText(JSON.parse(line) as Item);
        break;
      case "/export":
        return new Response(this.#export());
      case "/keys": {
        const query = `SELECT key, revision, length(value) AS size ${inRange} ORDER BY key`;
        return Response.json(sql.exec(query, from, to).toArray());
      }
      case "/entries": {
        const rows = sql.exec<Row>(`SELECT * ${inRange} ORDER BY key`, from, to);
        return Response.json(rows.toArray().map(withText));
      }
      case "/count":
        return Response.json(sql.exec(`SELECT count(*) AS n ${inRange}`, from, to).one()["n"]);
      case "/deletePrefix":
        sql.exec(`DELETE ${inRange}`, from, to);
        break;
      case "/get":
        return new Response(this.#row(key)?.value ?? this.#parts(key));
      case "/put":
        this.#put(key, new Uint8Array(await request.arrayBuffer()));
        break;
      case "/getMany": {
        const keys = await request.json<string[]>();
        return Response.json(keys.map((each) => withText(this.#row(each)!)));
      }
      case "/putMany":
        for (const item of await request.json<Item[]>()) this.#putText(item);
        break;
      case "/insertUsers":
        for (const { id, value } of await request.json<User[]>())
          sql.exec("INSERT INTO users VALUES (?, ?, ?)", id, value.team, JSON.stringify(value));
        break;
      case "/listTeam": {
        const query = "SELECT id, json FROM users WHERE team = ? ORDER BY id LIMIT ?";
        return Response.json(sql.exec(query, team, Number(limit)).toArray());
      }
      default:
        return new Response(null, { status: 404 });
    }
    return new Response(null, { status: 204 });
  }

  #putText({ key, value }: Item): void {
    this.#put(key, encoder.encode(value));
  }

  #put(key: string, value: Uint8Array): void {
    if (value.length <= partBytes) {
      this.#sql.exec("INSERT OR REPLACE INTO kv VALUES (?, ?, ?)", key, value, ++this.#revision);
      return;
    }
    for (let start = 0; start < value.length; start += partBytes) {
      const part = value.subarray(start, start + partBytes);
      this.#sql.exec("INSERT OR REPLACE INTO parts VALUES (?, ?, ?)", key, start, part);
    }
  }

  #row(key: string): Row | undefined {
    return this.#sql.exec<Row>("SELECT * FROM kv WHERE key = ?", key).toArray()[0];
  }

  #parts(key: string): ReadableStream<Uint8Array> {
    const query = "SELECT data FROM parts WHERE key = ? ORDER BY start";
    const parts = this.#sql.exec<{ data: ArrayBuffer }>(query, key);
    return new ReadableStream({
      pull(controller) {
        const { done, value } = parts.next();
        if (done) controller.close();
        else controller.enqueue(new Uint8Array(value.data));
      },
    });
  }

  #export(): ReadableStream<Uint8Array> {
    const query = "SELECT * FROM kv WHERE key > ? ORDER BY key LIMIT 500";
    let after = "";
    return new ReadableStream({
      pull: (controller) => {
        const rows = this.#sql.exec<Row>(query, after).toArray();
        if (rows.length === 0) return controller.close();
        after = rows.at(-1)!.key;
        const lines = rows.map((row) => `${JSON.stringify(withText(row))}\n`);
        controller.enqueue(encoder.encode(lines.join("")));
      },
    });
  }
}

const withText = ({ key, value, revision }: Row): object => ({
  key,
  revision,
  value: decoder.decode(value),
});
