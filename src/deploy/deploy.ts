import {
  createOptionMessage,
  describeFailure,
  describeNewToken,
  existingTokenMessage,
  failedOpenMessage,
  failedWithTokenMessage,
  findUrl,
  openStoreMessage,
  unknownTokenMessage,
} from "./messages.ts";
import { selectTarget } from "./options.ts";
import { createRootToken } from "./root-token.ts";
import type { Wrangler } from "./wrangler.ts";

const tokenName = "KV_ROOT_TOKEN";
const createOption = "--create-token";

/**
 * Deploys the Worker with wrangler. A new Worker gets a new root token. An existing one keeps its token,
 * or stays without one, because the clients of an open store send none: only `--create-token` changes that.
 *
 * @param args options of `wrangler deploy`.
 * @param print receives the messages. One of them contains a new token.
 * @param basePath the path of the store in its Worker, such as `/kv`.
 * @returns the exit code.
 */
export async function deploy(
  wrangler: Wrangler,
  args: readonly string[],
  print: (text: string) => void,
  basePath = "",
): Promise<number> {
  // npx and pnpm pass on a `--`. Wrangler would ignore all options after it, also `--dry-run`.
  const wranglerArgs = args.filter((arg) => arg !== createOption && arg !== "--");
  const isCreationWanted = args.includes(createOption);
  const target = selectTarget(wranglerArgs, process.env["WRANGLER_CI_OVERRIDE_NAME"]);
  if (target === null) {
    if (!isCreationWanted) return wrangler.deploy(wranglerArgs);
    print(createOptionMessage);
    return 1;
  }
  const before = await wrangler.listSecrets(target);
  if (before.type === "failed") {
    print(`${before.output}\n${unknownTokenMessage}`);
    return 1;
  }
  const hasToken = before.type === "secrets" && before.names.includes(tokenName);
  if (hasToken && isCreationWanted) {
    print(existingTokenMessage);
    return 1;
  }
  if (before.type === "no_worker" || isCreationWanted) {
    return deployWithNewToken(wrangler, wranglerArgs, target, print, basePath);
  }
  const code = await wrangler.deploy(wranglerArgs);
  if (code !== 0) print(hasToken ? failedWithTokenMessage : failedOpenMessage);
  else if (!hasToken) print(openStoreMessage);
  return code;
}

async function deployWithNewToken(
  wrangler: Wrangler,
  args: readonly string[],
  target: readonly string[],
  print: (text: string) => void,
  basePath: string,
): Promise<number> {
  const token = createRootToken();
  const targets = await wrangler.deployWithSecrets(args, { [tokenName]: token });
  if (targets !== null) {
    print(describeNewToken(token, findUrl(targets), basePath));
    return 0;
  }
  // Wrangler uploads the secrets with the code, before it sets the routes.
  print(describeFailure(token, await wrangler.listSecrets(target), tokenName));
  return 1;
}
