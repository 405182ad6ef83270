import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";

import { beforeAll, describe, expect, it } from "vitest";

import { buildGrpcGoClient } from "../../../../bench/grpc-go-client.js";
import { missingTool } from "../../../support/tools.js";

const SOAK = fileURLToPath(
  new URL("../../../../bench/soak.ts", import.meta.url),
);
/** Records the output of the soak test's servers for the secret search. */
const RECORD_PROGRAMS = new URL(
  "../../../support/output/record-programs.ts",
  import.meta.url,
).href;

const MAX_RUN_MS = 280_000;

/**
 * Checks that the soak test runs. Its timing targets need an idle machine, so they are relaxed
 * here.
 */
describe.skipIf(missingTool("go"))("tooling/bench/soak", () => {
  // Takes minutes with a cold Go cache.
  beforeAll(buildGrpcGoClient, 300_000);

  it("meets every target except a deliberately impossible one", async () => {
    const { code, stdout, stderr } = await soak(
      ...["--requests", "1000", "--minutes", "3"],
      // An impossible target: resident memory would have to shrink by 100%.
      ...["--max-growth=-100", "--max-health", "5000"],
    );

    expect(code, stderr).toBe(1);
    const targets = stdout
      .split("\n")
      .filter((line) => / (met|missed) +\|$/.test(line));
    expect(targets, stdout + stderr).toHaveLength(8);
    expect(targets.filter((line) => !/ met +\|$/.test(line))).toEqual([
      expect.stringMatching(/^\| resident set, last quarter +\| \d+ MB +\|/),
    ]);
  });
});

function soak(
  ...args: string[]
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const imports = ["--import", "tsx", "--import", RECORD_PROGRAMS];
  const child = spawn(process.execPath, [...imports, SOAK, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    // A new process group, so that one signal also kills its servers.
    detached: true,
  });
  const timer = setTimeout(() => {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
  }, MAX_RUN_MS);
  let stdout = "";
  let stderr = "";
  child.stdout.on("data", (chunk: Buffer) => {
    stdout += chunk.toString();
  });
  child.stderr.on("data", (chunk: Buffer) => {
    stderr += chunk.toString();
  });
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (code) => {
      clearTimeout(timer);
      resolve({ code, stdout, stderr });
    });
  });
}
