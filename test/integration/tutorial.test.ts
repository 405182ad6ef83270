import { spawnSync } from "node:child_process";
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { isSeq, parseDocument } from "yaml";

import { patternOf, root, textOf } from "../repo/committed-files.js";
import {
  haveDockerRegistry,
  startDockerRegistry,
  type DockerRegistry,
} from "../support/docker-registry.js";
import { SHARED_CACHE } from "../support/shared-cache.js";
import { linkInstalled } from "../support/typescript-example.js";

/** Matches the tutorial's steps: code blocks and edit instructions. */
const PARTS =
  /```(?<language>\w+)\n(?<text>.*?)```|[Ii]n\s`(?<file>[^`]+)`,\sreplace\s`(?<from>[^`]+)`\swith\s`(?<to>[^`]+)`/gsu;

describe.skipIf(!haveDockerRegistry())("integration/tutorial", () => {
  let dir = "";
  let registry: DockerRegistry;

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), "tutorial-"));
    registry = await startDockerRegistry();
    const program = join(dir, "bin/function-wasm");
    mkdirSync(join(dir, "bin"));
    writeFileSync(
      program,
      `#!/bin/sh\nexec '${process.execPath}' '${join(root, "dist/main.js")}' "$@"\n`,
    );
    chmodSync(program, 0o755);
  });
  afterAll(async () => {
    await registry.stop();
    rmSync(dir, { recursive: true });
  });

  it("runs each command and edit of the tutorial, with the documented output", async () => {
    const folder = join(dir, "greeter");
    // `npm run test:cluster` runs the rest of the tutorial.
    const [tutorial = ""] = textOf("docs/tutorial.md")
      .replaceAll("ghcr.io", registry.authority)
      .split("\n## In a cluster\n");
    const failed: string[] = [];
    let output = "";
    for (const { groups: part = {} } of tutorial.matchAll(PARTS)) {
      if (part["file"] !== undefined)
        replaceIn(join(folder, part["file"]), part["from"], part["to"]);
      else if (part["language"] === "ts") {
        const source = readFileSync(join(folder, "src/function.ts"), "utf8");
        for (const excerpt of (part["text"] ?? "").split("  // …\n"))
          expect(source).toContain(excerpt);
      } else if (part["language"] !== "sh") {
        expect(output).toMatch(patternOf(part["text"] ?? ""));
        if (output.startsWith("- step:"))
          replacePipeline(join(folder, "composition.yaml"), output);
      } else {
        output = "";
        for (const line of (part["text"] ?? "").trim().split("\n")) {
          if (line === "cd greeter") continue;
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
          // The tutorial shows the output of a block's last command.
          output = `${stdout}${stderr}`;
        }
      }
    }

    expect(failed).toEqual([
      "npm test: 1",
      "function-wasm module run out/greeter.wasm --config '{greeting: 7}': 1",
    ]);
    const composition = readFileSync(join(folder, "composition.yaml"), "utf8");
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
