import { test } from "vitest";
import { checkSequences, starts } from "./sequences.ts";

test.each(starts)("Any three methods in a transaction agree with the model: %j", (start) =>
  checkSequences(start, 3),
);
