// A reporter for Vitest. It appends the time of each test file to the file that the environment variable
// TEST_TIMES names, in lines that `sort -n` can order, and each failure to the file that TEST_FAILURES names.
import { appendFileSync } from "node:fs";

export default class RecordTests {
  onTestModuleEnd(module) {
    const { TEST_TIMES, TEST_FAILURES } = process.env;
    const file = module.relativeModuleId;
    const seconds = (module.diagnostic().duration / 1000).toFixed(1);
    appendFileSync(TEST_TIMES, `${seconds.padStart(6)} s  ${file}\n`);
    if (module.ok() || TEST_FAILURES === undefined) return;
    const tests = Array.from(module.children.allTests("failed"), (test) => `  ${test.fullName}\n`);
    appendFileSync(TEST_FAILURES, `${file}\n${tests.join("")}`);
  }
}
