// A reporter for Vitest. It appends the time of each test file to the file that the environment variable
// TEST_TIMES names, in lines that `sort -n` can order, and each failure to the file that TEST_FAILURES names.
import { appendFileSync } from "node:fs";

/** The full report can be thousands of lines above the end of the output. */
function describeFailure(test) {
  const [{ message, stacks }] = test.result().errors;
  const line = stacks?.find(({ file }) => file === test.module.moduleId)?.line;
  const cause = message.split("\n")[0].slice(0, 300);
  return `  ${test.fullName}\n    ${line === undefined ? "" : `line ${line}: `}${cause}\n`;
}

export default class RecordTests {
  onTestModuleEnd(module) {
    const { TEST_TIMES, TEST_FAILURES } = process.env;
    const file = module.relativeModuleId;
    const seconds = (module.diagnostic().duration / 1000).toFixed(1);
    appendFileSync(TEST_TIMES, `${seconds.padStart(6)} s  ${file}\n`);
    if (module.ok() || TEST_FAILURES === undefined) return;
    const tests = Array.from(module.children.allTests("failed"), describeFailure);
    appendFileSync(TEST_FAILURES, `${file}\n${tests.join("")}`);
  }
}
