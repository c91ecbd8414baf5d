import { abortWith } from "./time.ts";

/**
 * Returns a generator that `return()` and `throw()` also end while it waits. A plain one queues them behind the pending
 * `next()`, which can take for ever. Here they abort the signal of `open`, and that `next()` ends as done.
 *
 * @param end the controller of work that has begun already. Otherwise the first `next()` creates it, since in workerd it belongs to a request.
 */
export function interruptible<Item>(
  signal: AbortSignal | undefined,
  open: (signal: AbortSignal) => AsyncGenerator<Item, void, undefined>,
  end?: AbortController,
): AsyncGenerator<Item, void, undefined> {
  let isInterrupted = false;
  const items = (async function* () {
    end ??= new AbortController();
    const detach = abortWith(signal, end);
    try {
      yield* open(end.signal);
    } catch (error) {
      if (!isInterrupted || error !== end.signal.reason) throw error;
    } finally {
      detach();
    }
  })();
  for (const name of ["return", "throw"] as const) {
    const queue = items[name].bind(items);
    items[name] = (value: never) => {
      // If the caller's signal came first, the pending `next()` throws its reason.
      isInterrupted ||= !end?.signal.aborted;
      end?.abort();
      return queue(value);
    };
  }
  return items;
}
