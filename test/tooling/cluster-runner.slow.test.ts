import { spawnSync } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { root } from "../support/committed-files.js";
import { tempDir } from "../support/harness/workspace.js";

/** kubectl is a script that records its calls, and the only program on the PATH. */
describe("npm run test:cluster", () => {
  let dir = "";
  beforeEach(() => {
    dir = tempDir();
    for (const file of ["calls", "ambient", "named"])
      writeFileSync(join(dir, file), "");
    writeFileSync(
      join(dir, "kubectl"),
      `#!/bin/sh\necho "$KUBECONFIG $*" >>'${dir}/calls'\n`,
      { mode: 0o755 },
    );
  });

  function start(...args: string[]) {
    const { status, stderr } = spawnSync(
      process.execPath,
      ["--import", "tsx", "test/cluster/main.ts", ...args],
      {
        cwd: root,
        encoding: "utf8",
        env: { PATH: dir, INIT_CWD: dir, KUBECONFIG: join(dir, "ambient") },
      },
    );
    const calls = readFileSync(join(dir, "calls"), "utf8").split("\n");
    return { status, stderr, calls: calls.slice(0, -1) };
  }

  it.each([
    [
      "--registry=127.0.0.1:1",
      "--kubeconfig and --registry are required",
      "a missing --kubeconfig flag",
    ],
    [
      "--kubeconfig=named",
      "--kubeconfig and --registry are required",
      "a missing --registry flag",
    ],
    [
      "--kubeconfig= --registry=127.0.0.1:1",
      "are required",
      "an empty --kubeconfig",
    ],
    [
      "--kubeconfig=missing --registry=127.0.0.1:1",
      "missing is not a file",
      "a --kubeconfig file that does not exist",
    ],
    [
      "--kubeconfig=named --registry=acme",
      "--registry: expected host",
      "a --registry without a host",
    ],
  ])("refuses $2 without calling kubectl", (args, message) => {
    expect(start(...args.split(" "))).toEqual({
      status: 2,
      stderr: expect.stringContaining(message),
      calls: [],
    });
  });

  it("uses only the named kubeconfig, and changes nothing in a cluster without Crossplane", () => {
    const { status, stderr, calls } = start(
      "--kubeconfig=named",
      "--registry=127.0.0.1:1",
    );

    expect(status).toBe(2);
    expect(stderr).toContain("the cluster does not have Crossplane installed");
    expect(calls).toEqual([
      expect.stringContaining(`--kubeconfig ${dir}/named config view`),
      expect.stringMatching(/\/kubeconfig config current-context$/u),
      expect.stringMatching(/\/kubeconfig api-versions$/u),
    ]);
  });

  it.each([
    [1, "v1", "tutorial", "Crossplane 1 has no namespaced XRs"],
    [2, "v1 v2", "crossplane-1", "only for Crossplane 1"],
  ])(
    "on Crossplane %i with API versions %s, skips the %s test and leaves the cluster unchanged",
    (version, apis, test, reason) => {
      appendFileSync(
        join(dir, "kubectl"),
        `printf 'apiextensions.crossplane.io/%s\\n' ${apis}\n`,
      );

      const { status, stderr, calls } = start(
        "--kubeconfig=named",
        "--registry=127.0.0.1:1",
        test,
      );

      expect(status).toBe(2);
      expect(stderr).toContain(`skipping ${test}: ${reason}`);
      expect(stderr).toContain(
        `no selected test applies to Crossplane ${version}`,
      );
      expect(calls.at(-1)).toMatch(/ api-versions$/u);
    },
  );
});
