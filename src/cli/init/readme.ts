/** Returns the README of a new project. */
export const readme = (name: string): string => `# ${name}

A Cloudflare Worker with its own quorumkv store. \`src/index.ts\` counts visits, and serves the store's HTTP API and
dashboard below \`/kv\`.

| Command | Effect |
|---|---|
| \`npm install\` | installs the tools, which need Node.js 26 or later |
| \`npm run dev\` | runs the Worker on http://localhost:8787, with the dashboard at http://localhost:8787/kv/ui |
| \`npm test\` | tests the Worker in Cloudflare's runtime |
| \`npm run types\` | generates the types of \`wrangler.toml\`, and checks the code |
| \`npx quorumkv get visits\` | reads a key from the store of \`npm run dev\`. \`--url\` selects another store |
| \`npm run deploy\` | deploys the Worker, and prints its root token the first time. Options follow \`--\`: \`npm run deploy -- --dry-run\` |

## Access control

The store requires an access token in development and tests, as it does in production. Sign in to the dashboard with
\`KV_ROOT_TOKEN\` from \`.dev.vars\`. That file is not in Git and not deployed. The Worker needs no token: the \`props\` in
\`src/index.ts\` grant its permissions.

## Try a failure

While \`npm run dev\` runs, kill one of the three replicas, and load the page again. The dashboard has buttons for this too.

\`\`\`sh
curl -X POST http://localhost:8787/kv/_local/replicas/1/kill
curl http://localhost:8787
curl -X POST http://localhost:8787/kv/_local/replicas/1/restart
\`\`\`

Tests inject the same faults with \`faultsOf\`, as in \`test/index.test.ts\`.

## Before production

\`wrangler.toml\` has commented settings for history, backups and a rate limit. Uncomment those that you need. Traces are off.

## Documentation

The manual is installed with the package:

- [Tutorial](node_modules/quorumkv/docs/guides/tutorial.md): Hono, a collection, a cached read and a job
- [Add the store to a Worker](node_modules/quorumkv/docs/guides/add-to-a-worker.md): bindings, permissions and Vite
- [Test and develop](node_modules/quorumkv/docs/guides/test-routes-and-workers.md): failures, sample data and previews
- [Model your data](node_modules/quorumkv/docs/guides/model-data.md): keys and namespaces
- [Go to production](node_modules/quorumkv/docs/guides/go-to-production.md)
- [Client reference](node_modules/quorumkv/docs/reference/client.md)
- [All pages](node_modules/quorumkv/docs/README.md)

Keep the \`.tgz\` file of quorumkv in Git: the package is not on npm.
`;
