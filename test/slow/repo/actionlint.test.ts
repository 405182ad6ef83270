import { spawnSync } from "node:child_process";

import { describe, expect, it } from "vitest";

import { missingTool } from "../../support/tools.js";
import { root } from "../../repo/committed-files.js";

describe("repo/workflows", () => {
  it.skipIf(missingTool("actionlint"))("passes actionlint", () => {
    const { status, stdout } = spawnSync("actionlint", {
      cwd: root,
      encoding: "utf8",
    });

    expect({ status, stdout }).toEqual({ status: 0, stdout: "" });
  });
});
