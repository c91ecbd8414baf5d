/** Browsers send the token of a watch in the query string. Only wrangler's configuration can keep it out of Cloudflare's logs. */

interface Feature {
  readonly enabled?: boolean;
}

export interface Observability extends Feature {
  readonly logs?: Feature;
  readonly traces?: Feature;
  readonly redact_query_string?: boolean;
}

/** Returns true if logs or traces record query strings, and the user has not chosen that. */
export const logsQueries = ({
  enabled,
  logs,
  traces,
  redact_query_string,
}: Observability = {}): boolean =>
  redact_query_string === undefined &&
  ((logs?.enabled ?? enabled) === true || traces?.enabled === true);
