export { respond as GET } from "../../checks.mjs";

export const runtime = "nodejs";
