/**
 * Adapts the store's error messages for users of the CLI. Only this file of the CLI knows their wording, which released
 * stores use too. Each function returns any other message unchanged, and no decision may depend on its result: the
 * code, the outcome and the details of an error are there for that.
 */

/** The command line that has caused an error. */
export interface Usage {
  /** The namespace of the failed request. */
  readonly namespace: string;
  /** The options that the command has passed on, like `--can`. */
  readonly options: readonly string[];
}

/** Replaces the paths, parameters, headers and body fields of the HTTP API by commands and options. */
export function inTermsOfCli(message: string, { namespace, options }: Usage): string {
  const advised = adviceFor(namespace).reduce(
    (text, [http, cli]) => text.replace(http, cli),
    message,
  );
  // An error about an invalid value begins with its name, like `ttl`, `can.0`, `"lost"` or `contentType`.
  return advised.replace(
    /^"?([\w-]+)"?(?:\.\d+)?:? (?=must |has \d|is in |leave )/,
    (text, name: string) => {
      const option =
        optionsOfFields[name] ??
        `--${name.replaceAll(/_|(?<=[a-z])(?=[A-Z])/g, "-").toLowerCase()}`;
      return options.includes(option) ? `${option} ` : text;
    },
  );
}

/** The fields and headers whose option has another name. */
const optionsOfFields: Readonly<Record<string, string>> = {
  prefixes: "--prefix",
  "KV-Metadata": "--metadata",
};

const run = (command: string): string => `\`quorumkv ${command}\``;

const setUpBucket = (args: string): string =>
  `run \`npx wrangler r2 bucket create ${args}\`, add the binding under [[r2_buckets]] in wrangler.toml, and deploy again. See docs/guides/backups.md#set-up`;

/** Each advice of the store that needs the HTTP API, and what to do with the CLI instead. */
const adviceFor = (namespace: string): readonly (readonly [http: RegExp, cli: string])[] => [
  [/: send it as Authorization: Bearer TOKEN.*/, ""],
  [/^Authorization must have the form: Bearer TOKEN/, "the token is empty, or contains a space"],
  [
    /PUT \/v1\/ns\/(\S+) creates it/,
    `${run("ns list")} lists the namespaces, and ${run("ns create $1")} creates it`,
  ],
  [/ or PUT \/v1\/ns\/\S+, which need /, ", which needs "],
  [/GET \/v1\/ns\/(\S+)\/backups/, run("backup list -n $1")],
  [
    /use \/v1\/ns\/(\S+)\/cluster\/members/,
    `use ${run("cluster add -n $1")} and ${run("cluster remove -n $1")}`,
  ],
  [/\/v1\/ns\/(\S+)\/cluster(?=$|[ ;])/, run("cluster status -n $1")],
  [/(?<=R2 binding BACKUPS for backups of \S+ )add it to .*/, setUpBucket("NAME")],
  [
    /(?<=R2 binding \w+ for backups of ([\w-]+)\.\S+ )add it to .*/,
    setUpBucket("NAME --jurisdiction $1"),
  ],
  [/GET the cluster/, `run ${run(`cluster status -n ${namespace}`)}`],
  [/set prefixes to \[""\]/, "leave out --prefix"],
  [/GET them/, `run ${run(`cluster members -n ${namespace}`)}`],
  [/send DELETE \/v1\/ns\/\S+/, `run ${run(`ns delete ${namespace} --no-revoke-tokens`)}`],
  [/DELETE …\/keys\?prefix=/, run(`del -n ${namespace} --prefix TEXT`)],
  [/PUT …\/history\?keep=(\w+)/, run(`ns create ${namespace} --history $1`)],
  [
    /send it again if it had an Idempotency-Key.*?, with the same one/,
    "run the command again if it had an --idempotency-key, with the same one",
  ],
  [/this Idempotency-Key/, "this --idempotency-key"],
  [/like wait=(\w+)/, "like --wait $1"],
  [
    /^ttl, expires and lease exclude each other: send/,
    "--ttl, --expires and --lease exclude each other: give",
  ],
  [/use ttl instead of expires/, "use --ttl instead of --expires"],
  [/send ("\w+") as the region, or only replaces/, "give --region $1, or only --replaces"],
];

/** Removes the statement that nothing was changed. It is about one request, and would mislead after earlier ones. */
export const withoutNoChange = (message: string): string =>
  message.replace(/[;,] nothing was changed.*$/, "");
