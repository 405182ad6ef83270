import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";

import { describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import { tempDir } from "../../support/harness/workspace.js";

/** Runs the script as `npm ci` does, with only `bin` on the PATH. */
function prepare(bin) {
  return spawnSync(process.execPath, ["scripts/prepare.mjs"], {
    cwd: root,
    env: { PATH: bin },
    encoding: "utf8",
  });
}

describe("scripts/prepare", () => {
  it("downloads the crates, so that the build needs no network", () => {
    const bin = tempDir();
    const calls = path.join(bin, "calls");
    writeFileSync(
      path.join(bin, "cargo"),
      `#!/bin/sh\necho "$PWD $*" > "${calls}"\n`,
      { mode: 0o755 },
    );

    expect(prepare(bin).status).toBe(0);
    expect(readFileSync(calls, "utf8")).toMatch(/\/native fetch .*--locked/);
  });

  it("succeeds without Rust", () => {
    expect(prepare(tempDir())).toMatchObject({ status: 0, stderr: "" });
  });
});
