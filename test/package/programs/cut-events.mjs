// Breaks the first connection of each SSE client inside the event of the key "a", and prints the keys that it receives.
import { once } from "node:events";
import { createServer, get } from "node:http";
import { fetchEventSource } from "@microsoft/fetch-event-source";
import { EventSource as EventSource5 } from "eventsource";
import EventSource2 from "eventsource2";
import { EventSource } from "undici";

// fetch-event-source expects a browser.
Object.assign(globalThis, { window: globalThis, document: new EventTarget() });

const standard = (Source) => (url, handle) => new Source(url).addEventListener("put", handle);
const clients = {
  undici: standard(EventSource),
  "eventsource 5": standard(EventSource5),
  "eventsource 2": standard(EventSource2),
  "fetch-event-source": (url, onmessage) =>
    fetchEventSource(url, {
      onmessage,
      onclose() {
        throw new Error("reconnect");
      },
    }),
  "fetch-event-source as in the manual": (url, handle) => {
    let lastId = "";
    return fetchEventSource(url, {
      fetch: (input, init) =>
        fetch(input, { ...init, headers: { ...init.headers, "last-event-id": lastId } }),
      onmessage(event) {
        if (event.data !== "") handle(event);
        lastId = event.id || lastId;
      },
      onclose() {
        throw new Error("reconnect"); // The package reconnects only after an error.
      },
    });
  },
};

/** Each matches the text that arrives before the connection ends. */
const cuts = {
  inData: /^[^]*?"key":"a"/,
  afterData: /^[^]*?"key":"a".*\n/,
  inId: /^[^]*?event: put[^]*?\nid: \d/,
  afterId: /^[^]*?event: put[^]*?\nid: \d+\n/,
};

async function forwardUntil(cut, from, to) {
  let text = "";
  for await (const chunk of from) if (cut.test((text += chunk))) break;
  // After a reset, a client could discard text that it has not read yet.
  to.end(cut.exec(text)[0]);
}

async function receiveKeys(open, cut) {
  let connections = 0;
  const proxy = createServer(({ headers }, to) => {
    const isFirst = ++connections === 1;
    const options = { headers: { "Last-Event-ID": headers["last-event-id"] ?? "" } };
    get(process.argv[2], options, (from) => {
      to.writeHead(from.statusCode, { "Content-Type": from.headers["content-type"] });
      if (isFirst) void forwardUntil(cut, from, to);
      else from.pipe(to);
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const keys = [];
  return new Promise((resolve) => {
    open(`http://127.0.0.1:${proxy.address().port}`, ({ data }) => {
      const { key } = JSON.parse(data || "{}");
      if (key !== undefined) keys.push(key);
      if (key === "b") resolve(keys.join());
    });
  });
}

const mapValues = async (object, map) =>
  Object.fromEntries(
    await Promise.all(
      Object.entries(object).map(async ([name, value]) => [name, await map(value)]),
    ),
  );

const received = await mapValues(clients, (open) =>
  mapValues(cuts, (cut) => receiveKeys(open, cut)),
);
process.stdout.write(JSON.stringify(received), () => process.exit());
