import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { isSeq, parseDocument } from "yaml";

import { unindented } from "../support/code-blocks.js";
import { patternOf, textOf } from "../support/committed-files.js";
import {
  haveDockerRegistry,
  startDockerRegistry,
  type DockerRegistry,
} from "../support/harness/registry/docker-registry.js";
import { SHARED_CACHE } from "../support/shared-cache.js";
import { linkInstalled } from "../support/typescript-example.js";
import { tempDir } from "../support/harness/workspace.js";
import { installCli } from "../support/harness/command.js";

/** Matches the tutorial's steps: code blocks and edit instructions. */
const PARTS =
  /```(?<language>\w+)\n(?<text>.*?)```|[Ii]n\s`(?<file>[^`]+)`,\sreplace\s`(?<from>[^`]+)`\swith\s`(?<to>[^`]+)`/gsu;

/** A listing that starts with a file name in a comment is that whole file. */
const FILE_COMMENT = /^(?:\/\/|#) (\S+\.(?:ts|yaml))\n/u;

/** The policy that `module step` prints, which the tutorial only describes. */
const POLICY = `forbid (principal, action == Action::"usePrivateTmp", resource);
forbid (principal, action == Action::"grantEgress", resource);
forbid (principal, action == Action::"setEnv", resource);
forbid (principal, action == Action::"spendCredential", resource)
unless { context has repository };

// Not restricted by this policy:
// - composed resources (composeResource): the manifest lists none
// - required resources (requireResource): the manifest lists none
// - the namespaces and names of objects
// - conditions (setCondition)
// - the pipeline context (setContext)
`;

describe.skipIf(!haveDockerRegistry())("docs/tutorial", () => {
  let dir = "";
  let registry: DockerRegistry;

  beforeAll(async () => {
    dir = tempDir();
    registry = await startDockerRegistry();
    installCli(dir);
  });
  afterAll(async () => {
    await registry.stop();
  });

  /**
   * Runs a page's commands, writes its files, makes its edits and compares its output.
   * @returns the commands that failed, each with its exit code
   */
  async function follow(page: string, project: string): Promise<string[]> {
    const folder = join(dir, project);
    const failed: string[] = [];
    let output = "";
    for (const { groups: part = {} } of page.matchAll(PARTS)) {
      const { file, from, language, text = "", to } = part;
      const listedFile = FILE_COMMENT.exec(text)?.[1];
      if (file !== undefined) replaceIn(join(folder, file), from, to);
      else if (listedFile !== undefined)
        writeFileSync(join(folder, listedFile), text);
      else if (language === "ts") {
        const source = readFileSync(join(folder, "src/function.ts"), "utf8");
        expect(unindented(source)).toContain(unindented(text));
      } else if (language !== "sh") {
        expect(output).toMatch(patternOf(text));
        if (output.startsWith("- step:"))
          replacePipeline(join(folder, "composition.yaml"), output);
      } else
        for (const line of text.trim().split("\n")) {
          if (/^(?:cd|export) /u.test(line)) continue;
          const isInit = line.includes("module init");
          const { status, stdout, stderr } = spawnSync("bash", ["-c", line], {
            cwd: isInit ? dir : folder,
            encoding: "utf8",
            env: {
              ...process.env,
              PATH: `${join(dir, "bin")}:${process.env["PATH"] ?? ""}`,
              ...SHARED_CACHE,
              DOCKER_CONFIG: dir,
              INSECURE_REGISTRY: registry.authority,
            },
          });
          if (isInit) await linkInstalled(folder);
          if (status !== 0) failed.push(`${line}: ${String(status)}`);
          // A page shows the output of a block's last command.
          output = `${stdout}${stderr}`;
        }
    }
    return failed;
  }

  it("runs the README's example, with the documented output", async () => {
    const example = textOf("README.md")
      .split(/^## /mu)
      .find((section) => section.startsWith("Write a module"));

    expect(await follow(example, "buckets")).toEqual([
      expect.stringMatching(/^function-wasm module compare .*: 1$/u),
    ]);
  }, 900_000);

  it("runs each command and edit of the tutorial, with the documented output", async () => {
    // `npm run test:cluster` runs the rest of the tutorial.
    const [tutorial = ""] = textOf("docs/tutorial.md")
      .replaceAll("ghcr.io", registry.authority)
      .split("\n## In a cluster\n");

    expect(await follow(tutorial, "greeter")).toEqual([
      "npm test: 1",
      "function-wasm module run out/greeter.wasm --config '{greeting: 7}': 1",
    ]);
    const composition = readFileSync(
      join(dir, "greeter/composition.yaml"),
      "utf8",
    );
    expect(unindented(composition)).toContain(unindented(POLICY));
    expect(composition).toMatch(/greeter:v0\.2\.0@sha256:[0-9a-f]{64}/u);
  }, 900_000);
});

function replaceIn(file: string, from = "", to = ""): void {
  const text = readFileSync(file, "utf8");
  expect(text).toContain(from);
  writeFileSync(
    file,
    text.replace(from, () => to),
  );
}

function replacePipeline(file: string, steps: string): void {
  const composition = parseDocument(readFileSync(file, "utf8"));
  const { contents } = parseDocument(steps);
  expect(isSeq(contents)).toBe(true);
  composition.setIn(["spec", "pipeline"], contents);
  writeFileSync(file, String(composition));
}
