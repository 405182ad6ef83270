import { spawnSync } from "node:child_process";

import { describe, expect, it } from "vitest";

import { missingTool } from "../support/tools.js";
import { committedFiles, root } from "../support/committed-files.js";

describe("tooling/actionlint", () => {
  it.skipIf(missingTool("actionlint"))("passes actionlint", () => {
    const workflows = committedFiles().filter((file) =>
      file.includes(".github/workflows/"),
    );

    const { status, stdout } = spawnSync("actionlint", workflows, {
      cwd: root,
      encoding: "utf8",
    });

    expect({ status, stdout }).toEqual({ status: 0, stdout: "" });
  });
});
