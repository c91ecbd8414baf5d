import type { SecretList } from "./wrangler.ts";

const guide = "docs/guides/access-control.md#rotate-secrets";

export const createOptionMessage = `
Nothing was deployed: --create-token cannot be combined with --dry-run, --secrets-file, --outfile or
--dispatch-namespace, nor with both --name and --env.
`;

export const unknownTokenMessage = `
Nothing was deployed: wrangler cannot list the secrets of the Worker, so it may have a root token, which
must not be replaced. If you are not logged in, run \`npx wrangler login\` or set CLOUDFLARE_API_TOKEN.
With several accounts, set CLOUDFLARE_ACCOUNT_ID as well.
`;

export const existingTokenMessage = `
Nothing was deployed: the Worker has a root token, which stays in use. To replace it, see
${guide}.
`;

export const failedWithTokenMessage = `
The deployment failed. The Worker keeps its root token, which is still in use.
`;

export const failedOpenMessage = `
The deployment failed. The Worker has no root token: deploy with --create-token to create one. If its store is
open, clients without the token then get 401. To prepare them first, or to keep the store open
without [secrets] in wrangler.toml, see ${guide}.
`;

export const openStoreMessage = `
This store has no root token, so it serves only bindings with props. If you have opened it with OPEN_STORE = "on",
anyone who can reach it can read and change all data. To create a token, deploy with --create-token, or see
${guide}.
`;

export const cronPlacementMessage = `
Warning: this Worker has a cron trigger and REGIONS = "auto". If the trigger uses a new namespace before its first
visitor does, that namespace is placed in America. Set regions near your users in the vars of wrangler's configuration,
like REGIONS = "weur,eeur,enam". Existing namespaces stay where they are: see docs/guides/geography.md#cron-triggers.

`;

export const queryLogsMessage = `
Warning: Cloudflare logs the query strings of this Worker, and browsers send the access token of a watch in ?token=.
Set redact_query_string = true under [observability] in wrangler's configuration, or false to keep logging them.

`;

/** @param url the address of the Worker; null if wrangler reported none. */
export function describeNewToken(token: string, url: string | null, basePath: string): string {
  const key = `${url ?? "https://YOUR-WORKER"}${basePath}/v1/ns/default/keys/hello`;
  const header = `-H "Authorization: Bearer $TOKEN"`;
  return `
The store has a new root token with all permissions. Save it: it is not shown again. These commands write a
value and read it:

  TOKEN=${token}
  curl -X PUT ${key} ${header} -H 'Content-Type: text/plain' -d world
  curl ${key} ${header}

`;
}

/** @param secrets those of the Worker after the deployment has failed. */
export function describeFailure(token: string, secrets: SecretList, name: string): string {
  if (secrets.type === "failed") {
    return `
The deployment failed, and wrangler cannot list the secrets of the Worker. It may use this new root token.
Save it until you know:

  TOKEN=${token}

`;
  }
  if (secrets.type === "secrets" && secrets.names.includes(name)) {
    return `
The deployment failed after the upload: this new root token is in use. Save it: it is not shown again.

  TOKEN=${token}

`;
  }
  return `
The deployment failed. No root token is in use.
`;
}

/** The address in the first target that has one: a URL, a domain, or a route for a whole domain. */
export function findUrl(targets: readonly string[]): string | null {
  for (const target of targets) {
    const [, host] = /^(?:https:\/\/)?([\w-]+(?:\.[\w-]+)+)(?:\/\*)?(?: \(|$)/.exec(target) ?? [];
    if (host !== undefined) return `https://${host}`;
  }
  return null;
}
