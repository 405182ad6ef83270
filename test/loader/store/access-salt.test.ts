import { expect, it } from "vitest";

import { openSalt } from "../../../src/loader/store/access-salt.js";
import { failOnce } from "../../support/failing-fs.js";
import { tempDir } from "../../support/harness/workspace.js";

it.each([
  ["openSync", "EMFILE", "EMFILE"],
  ["linkSync", "ENOSPC", "ENOSPC"],
  ["linkSync", "EEXIST", "the salt is absent"],
])("uses no new salt when %s fails with %s", (call, errno, want) => {
  const dir = tempDir();
  failOnce(call, errno);

  expect(() => openSalt(dir)).toThrow(want);
});
