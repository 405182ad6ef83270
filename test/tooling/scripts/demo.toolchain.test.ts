import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import { tempDir } from "../../support/harness/workspace.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";

const LINKED = [
  "build",
  "examples/typescript",
  "node_modules",
  "package.json",
  "scripts/lib",
  "src",
  "test",
];

/** A clone whose examples/demo the test may edit. */
let clone: string;

beforeEach(() => {
  clone = tempDir();
  for (const copied of ["scripts/demo.ts", "examples/demo"])
    cpSync(join(root, copied), join(clone, copied), { recursive: true });
  for (const linked of LINKED)
    symlinkSync(join(root, linked), join(clone, linked));
  mkdirSync(join(clone, "tmp"));
});

// The CI stage `demo` runs the unedited files.
describe("scripts/demo", () => {
  it("fails with the server's log if an edited policy changes a scene, and plays the others", async () => {
    appendFileSync(
      join(clone, "examples/demo/policy.cedar"),
      'permit (principal, action == Action::"grantEgress", resource);',
    );
    writeFileSync(join(clone, "config.json"), "not a Docker config");

    const demo = startDemo({ DOCKER_CONFIG: clone, MODULE_TIMEOUT: "never" });
    const [exitCode] = await demo.closed;

    expect(exitCode).toBe(1);
    expect(demo.output()).toMatch(/^demo: unexpected result in scene 3$/mu);
    expect(demo.output()).toMatch(/The cold call took [\d.]+ m?s/u);
    const warnings = demo.output().matchAll(/"level":"warn","msg":"(.*?)"/gu);
    expect(new Set(Array.from(warnings, ([, message]) => message))).toEqual(
      new Set(["serving without TLS", "request refused", "request failed"]),
    );
    await expectNothingLeft(demo.pid);
  });

  it("stops its processes and removes its files when it is interrupted", async () => {
    const demo = startDemo();
    await expect
      .poll(demo.output, { timeout: 280_000 })
      .toContain("--xr-name world");

    process.kill(demo.pid, "SIGINT");
    const [exitCode] = await demo.closed;

    expect(exitCode).toBe(130);
    expect(demo.output()).not.toContain("not the expected result");
    await expectNothingLeft(demo.pid);
  });
});

function startDemo(env = {}) {
  const child = spawn(
    process.execPath,
    ["--import", "tsx", "scripts/demo.ts"],
    {
      cwd: clone,
      env: { ...process.env, ...SHARED_CACHE, TMPDIR: `${clone}/tmp`, ...env },
      detached: true,
    },
  );
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk) => (output += chunk));
  return { pid: child.pid, closed: once(child, "close"), output: () => output };
}

async function expectNothingLeft(processGroup) {
  await expect
    .poll(() => {
      try {
        return process.kill(-processGroup, 0);
      } catch (error) {
        return error.code;
      }
    })
    .toBe("ESRCH");
  const files = readdirSync(join(clone, "tmp"));
  expect(files.filter((name) => name.startsWith("function-wasm"))).toEqual([]);
}
