import { spawnSync } from "node:child_process";
import path from "node:path";

import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { committedFiles, root, textOf } from "./committed-files.js";

const { scripts, engines } = JSON.parse(textOf("package.json"));

/** The test files that an npm script runs. */
function filesOf(script) {
  const args = scripts[script].replace("vitest run ", "").split(" ");
  const { stdout } = spawnSync(
    process.execPath,
    [
      "node_modules/vitest/vitest.mjs",
      "list",
      "--filesOnly",
      ...args,
      "--json",
    ],
    { cwd: root, encoding: "utf8" },
  );
  return JSON.parse(stdout).map(({ file }) => path.relative(root, file));
}

describe("repo/suites", () => {
  let fast: string[];
  beforeAll(() => {
    fast = filesOf("test");
  });

  it("runs every test file in exactly one of the two suites", () => {
    const all = committedFiles().filter((file) =>
      /^test\/(?!cluster\/).*\.test\.ts$/.test(file),
    );

    expect([...fast, ...filesOf("test:slow")].sort()).toEqual(all.sort());
  });

  it("has no test in npm test that is skipped on Linux", () => {
    const conditional =
      /missingTool\(|haveDockerRegistry\(|\.(?:skip|todo|skipIf)\b|\.runIf\((?!process\.platform === "linux"\))/;

    expect(fast.filter((file) => conditional.test(textOf(file)))).toEqual([]);
  });

  it("runs both suites in CI, the fast one first", () => {
    expect(textOf(".ci/run").match(/npm (?:test|run test:slow)$/gm)).toEqual([
      "npm test",
      "npm run test:slow",
    ]);
  });

  it("runs the workflows on the image's Node, and one job on the oldest supported Node", () => {
    const [, imageNode] = /^ARG NODE_IMAGE=.*node:(\d+)/m.exec(
      textOf("Dockerfile"),
    );
    const versions = committedFiles()
      .filter((file) => file.startsWith(".github/workflows/"))
      .flatMap((file) => Object.values(parse(textOf(file)).jobs))
      .flatMap(({ steps }) => steps ?? [])
      .flatMap((step) => step.with?.["node-version"] ?? [])
      .map(String);

    expect(versions.filter((version) => version !== imageNode)).toEqual([
      expect.stringContaining(engines.node.replace(">=", "")),
    ]);
  });
});
