import { expect, it } from "vitest";

import {
  fieldsOf,
  readSmallFile,
} from "../../../src/loader/store/record-file.js";
import { project } from "../../support/harness/workspace.js";

it.each([
  [".", "not a regular file"],
  ["number", "not a JSON object"],
])("refuses %s as a record: %s", async (name, want) => {
  const { dir } = project({ number: "1" });

  await expect(readSmallFile(`${dir}/${name}`).then(fieldsOf)).rejects.toThrow(
    want,
  );
});
