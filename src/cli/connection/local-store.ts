import { findProject, readDevToken } from "../../deploy/project.ts";

/** The store that a command uses, and what the user can do if it does not respond. */
export interface StoreAddress {
  readonly url: string;
  /** The token for a command that is given none. */
  readonly token: string | undefined;
  readonly advice: string;
}

const clusterUrl = "http://127.0.0.1:8787";
const otherStore = "or name a store with --url or QUORUMKV_URL";

/**
 * In a project with its own store, commands use the store of `npm run dev` and its token. Elsewhere they use a
 * local cluster.
 *
 * @param given the URL that the user has named. It gets the token of the project only if it is of that store.
 */
export function locateStore(folder: string, given: string | undefined): StoreAddress {
  const { hostname, port } = URL.parse(given ?? clusterUrl) ?? {};
  const isLocal = hostname === "localhost" || hostname === "127.0.0.1" || hostname === "[::1]";
  const project = isLocal ? findProject(folder) : null;
  if (given !== undefined) {
    const isOfProject = project !== null && port === String(project.port);
    return { url: given, token: isOfProject ? readDevToken(project) : undefined, advice: "" };
  }
  if (project === null) {
    const advice = `. Start a local cluster with \`quorumkv dev\`, ${otherStore}`;
    return { url: clusterUrl, token: undefined, advice };
  }
  return {
    url: `http://localhost:${project.port}${project.basePath}`,
    token: readDevToken(project),
    advice: `. Start the Worker with \`npm run dev\`, ${otherStore}`,
  };
}
