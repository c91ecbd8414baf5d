import { respond } from "./checks.mjs";

export default {
  fetch(request, env) {
    // This Worker has no network.
    globalThis.fetch = (url, init) => env.KV.fetch(url, init);
    return respond(request);
  },
};
