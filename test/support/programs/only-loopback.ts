/**
 * Preloaded into a program under test: refuses connections to other machines, and prints a line for each.
 */
import { Socket } from "node:net";

interface Target {
  readonly host?: string;
  readonly path?: string;
}

const connect = Reflect.get(Socket.prototype, "connect") as (...args: unknown[]) => Socket;

Reflect.set(Socket.prototype, "connect", function connectLocally(this: Socket, ...args: unknown[]) {
  // `net.connect` passes its arguments as an array.
  const [first, second] = (Array.isArray(args[0]) ? args[0] : args) as unknown[];
  const target = typeof first === "object" ? (first as Target) : { host: second as string };
  const { host = "localhost", path } = target;
  if (path !== undefined || ["localhost", "127.0.0.1", "::1"].includes(host)) {
    return Reflect.apply(connect, this, args);
  }
  console.error(`refused connection to ${host}`);
  return this.destroy(new Error(`only-loopback.ts refuses connections to ${host}`));
});
