export { respond as middleware } from "./checks.mjs";

export const config = { matcher: "/middleware" };
