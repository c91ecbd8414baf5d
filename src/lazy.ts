/**
 * Loads code on first use, so that a cold start runs only the modules that its requests need. Such a module is a
 * file of its own, or a part of the Worker's single file whose top level runs at the first `import()`.
 *
 * Only the result is shared, never a pending promise: workerd ties a promise to the request that created it, and
 * never settles it if that request is cancelled. Concurrent first requests therefore each call `load`, and the top
 * level of a lazy module must not create timers, streams or other I/O objects.
 */

const loaders: (() => unknown)[] = [];

let begunLoads = 0;
let endedLoads = 0;
let interruptionHandler: (() => void) | undefined;

/**
 * At its CPU limit, Cloudflare terminates a request in the middle of a statement, and keeps the isolate. A module that
 * was loading then stays half initialised, and cannot be loaded again. Each later load calls `handler` before it returns.
 */
export function onInterruptedLoad(handler: () => void): void {
  interruptionHandler = handler;
}

/**
 * An `import()` runs its modules at once, or in the next microtask. Microtasks run in order, and a termination drops
 * all that are queued. So two microtasks later, only an interrupted load can be missing from the count. A load
 * that is slow, or whose request was cancelled, is counted.
 */
function checkEarlierLoads(): Promise<void> {
  const position = ++begunLoads;
  return Promise.resolve()
    .then()
    .then(() => (++endedLoads < position ? interruptionHandler?.() : undefined));
}

export interface Loader<T> {
  (): T | Promise<T>;
  /** Undefined until a call has succeeded. */
  loaded?: T;
}

/**
 * Returns a function that calls `load` until one call has succeeded, and from then on returns its result.
 * Call `lazy` only at the top level of a module, and let `load` call `import()` before it awaits anything.
 */
export function lazy<T extends object>(load: () => Promise<T>): Loader<T> {
  const loader: Loader<T> = () =>
    loader.loaded ??
    Promise.all([checkEarlierLoads(), load()]).then(([, result]) => (loader.loaded ??= result));
  loaders.push(loader);
  return loader;
}

/** Calls `use` with the code of a loader. Once that is loaded, the call costs no further promise. */
export function withCode<T, R>(loader: Loader<T>, use: (code: T) => R): R | Promise<Awaited<R>> {
  if (loader.loaded !== undefined) return use(loader.loaded);
  return Promise.resolve(loader()).then(use) as Promise<Awaited<R>>;
}

/**
 * Loads all lazy code now. Simulations of unbundled source need this: an import reads files in real time, during
 * which their clock would run ahead.
 */
export async function loadAllLazyCode(): Promise<void> {
  // A module that is loaded can add loaders, which the loop also reaches.
  for (const loader of loaders) await loader();
}
