import { expect, it } from "vitest";

import { readRecord } from "../../../src/loader/store/record-file.js";
import { project } from "../../support/harness/workspace.js";

it.each([
  [".", "not a regular file"],
  ["number", "not a JSON object"],
])("refuses %s as a record: %s", async (name, want) => {
  const { dir } = project({ number: "1" });

  await expect(readRecord(`${dir}/${name}`)).rejects.toThrow(want);
});
