/**
 * Returns the active span if the platform traces the present request. This takes about 10 µs, and
 * to create a span takes more, even without a trace. So a request does it only once in each object.
 *
 * @param tracing undefined outside of Workers. Runtimes from June to August 2026 have it without `getActiveSpan`.
 */
export function tracedSpan(tracing: Partial<Tracing> | undefined): Span | null {
  const span = tracing?.getActiveSpan?.();
  return span?.isTraced === true ? span : null;
}
