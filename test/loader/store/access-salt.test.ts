import { expect, it } from "vitest";

import { openSalt } from "../../../src/loader/store/access-salt.js";
import { openRecordDir } from "../../../src/loader/store/record-dir.js";
import { silentLogger } from "../../../src/runtime/noop.js";
import { failOnce } from "../../support/failing-fs.js";
import { tempDir } from "../../support/harness/workspace.js";
import { manualClock } from "./fixtures.js";

const open = () =>
  openRecordDir(tempDir(), "access", manualClock(), silentLogger, "");

it.each([
  ["openSync", "EMFILE"],
  ["linkSync", "ENOSPC"],
  ["linkSync", "EEXIST"],
])("stores a new salt later when %s fails with %s", async (call, errno) => {
  const records = open();
  failOnce(call, errno);

  const salt = openSalt(records);

  await expect.poll(() => records.peek("salt")).toEqual(salt);
  expect(openSalt(records)).toEqual(salt);
});

it("does not replace a salt that it could not read", async () => {
  const records = open();
  const salt = openSalt(records);
  failOnce("openSync", "EMFILE");

  openSalt(records);
  // This waits for the earlier write.
  await records.add("salt", salt, 0);

  expect(openSalt(records)).toEqual(salt);
});
