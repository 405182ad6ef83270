import { existsSync } from "node:fs";
import { spawnSync } from "node:child_process";
import path from "node:path";

import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { committedFiles, root, textOf } from "../support/committed-files.js";

const { scripts } = JSON.parse(textOf("package.json"));

const TOOLCHAIN_PIN =
  /(?:version: "?|rust:|rustup default |toolchain )(?:\d|stable).*/g;

/** The test files that an npm script runs. */
function filesOf(script, moreArgs = []) {
  const args = scripts[script].replace("vitest run ", "").split(" ");
  const { stdout } = spawnSync(
    process.execPath,
    [
      "node_modules/vitest/vitest.mjs",
      "list",
      "--filesOnly",
      ...args,
      ...moreArgs,
      "--json",
    ],
    { cwd: root, encoding: "utf8" },
  );
  return JSON.parse(stdout).map(({ file }) => path.relative(root, file));
}

describe("tooling/suites", () => {
  let fast: string[];
  beforeAll(() => {
    fast = filesOf("test");
  });

  it("runs every test file in exactly one stage of .ci/run", () => {
    const all = committedFiles().filter((file) =>
      /^test\/(?!cluster\/).*\.test\.ts$/.test(file),
    );
    const stages = textOf(".ci/stage");
    const slow = [
      ...stages.matchAll(/^ +without_warnings npm run test:slow -- (.*)$/gm),
    ].flatMap(([, args]) => filesOf("test:slow", args.split(" ")));

    expect(stages).toMatch(/^ +without_warnings npm test$/m);
    expect([...fast, ...slow].sort()).toEqual(all.sort());
  });

  it("keeps each test in a folder of src/, or in sdk, docs, tooling or cluster", () => {
    const misplaced = committedFiles().filter(
      (file) =>
        /^test\/(?!(?:cluster|docs|sdk|tooling)\/).*\.test\.ts$/.test(file) &&
        !existsSync(path.join(root, path.dirname(file).replace("test", "src"))),
    );

    expect(misplaced).toEqual([]);
  });

  it("has no test in npm test that is skipped on Linux", () => {
    const conditional =
      /missingTool\(|haveDockerRegistry\(|\.(?:skip|todo|skipIf)\b|\.runIf\((?!process\.platform === "linux"\))/;

    expect(fast.filter((file) => conditional.test(textOf(file)))).toEqual([]);
  });

  it("has a job in the workflow for each stage of .ci/run", () => {
    const [, stages] = /^readonly STAGES=\((.*)\)$/m.exec(textOf(".ci/run"));
    const { jobs } = parse(textOf(".github/workflows/ci.yaml"));

    expect(jobs.test.strategy.matrix.stage).toEqual(stages.split(" "));
  });

  it("gives workflows the image's Node.js", () => {
    const [, major] = /^ARG NODE_IMAGE=.*node:(\d+)/m.exec(
      textOf("Dockerfile"),
    );

    expect(textOf(".ci/versions")).toContain(`\nNODE_VERSION=${major}\n`);
    expect(textOf(".github/actions/setup/action.yaml")).toContain(
      "node-version: ${{ env.NODE_VERSION }}",
    );
  });

  it("pins no toolchain in a workflow", () => {
    const pins = committedFiles()
      .filter((file) => file.startsWith(".github/workflows/"))
      .flatMap((file) => textOf(file).match(TOOLCHAIN_PIN) ?? []);

    expect(pins).toEqual([]);
  });
});
