import { test } from "vitest";
import { checkSequences, starts } from "./sequences.ts";

test.each(starts.filter(({ exists }) => exists))(
  "Any two methods in a transaction agree with the model: %j",
  (start) => checkSequences(start, 2),
);
