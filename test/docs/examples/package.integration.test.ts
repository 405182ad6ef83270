import { spawnSync } from "node:child_process";
import path from "node:path";

import { describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import { PROGRAM } from "../../support/harness/command.js";

const examples = path.join(root, "examples/package");

describe("examples/package", () => {
  it("has a Composition, an XR and a policy that pass validate", () => {
    const { status, stdout, stderr } = spawnSync(
      process.execPath,
      [
        PROGRAM,
        "validate",
        path.join(examples, "composition.yaml"),
        "--xr",
        path.join(examples, "xr.yaml"),
        "--sandbox-policy-file",
        path.join(examples, "policy.cedar"),
        "--function-name",
        "function-wasm",
      ],
      { encoding: "utf8", env: { PATH: process.env["PATH"] } },
    );

    expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
    expect(stdout).toMatch(/1 admitted, 0 refused, 0 warnings\n$/);
  });
});
