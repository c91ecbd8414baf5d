import { runChecks } from "./checks.mjs";

console.log(await runChecks(JSON.parse(process.argv[2])));
