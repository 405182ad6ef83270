import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { tempDir } from "../../../support/harness/workspace.js";
import { root } from "../../../support/committed-files.js";

const support = new URL("../../../support/policy-engine.ts", import.meta.url);

const DECISIONS = 4_000;

/**
 * Makes V8 optimize early and deoptimize often. V8 11 crashed when it deoptimized an inlined call
 * into WebAssembly while Cedar ran.
 */
const V8_FLAGS = ["--invocation-count-for-turbofan=100", "--stress-compaction"];

const PROGRAM = `
import { createTestPolicyEngine } from ${JSON.stringify(support.href)};

const engine = createTestPolicyEngine();
const requests = [
  (i) => ({ action: "pullModule", location: "ghcr.io/example/" + i }),
  (i) => ({ action: "requireSignature", location: "ghcr.io/example/" + i }),
  () => ({ action: "usePrivateTmp" }),
  (i) => ({ action: "grantEgress", host: "a" + i + ".example.com", method: "GET", path: "", scheme: "https", port: 443 }),
  (i) => ({ action: "spendCredential", credential: "c" + i, repository: null }),
  (i) => ({ action: "spendCredential", credential: "c" + i, repository: "ghcr.io/example" }),
];

async function compile(pattern) {
  const result = await engine.compile(
    'permit (principal, action, resource) when { principal.namespace like "' + pattern + '" };',
  );
  if (result.kind === "error") throw new Error(result.message);
  return result.policy;
}

let permitted = 0;
const policy = await compile("team-*");
for (let i = 0; i < ${DECISIONS}; i++) {
  if (i % 1_000 === 999) await compile("other-" + i);
  const namespace = (i % 3 === 0 ? "team-" : "other-") + i;
  const request = requests[i % requests.length](i);
  const { allowed } = await engine.decide(policy, { namespace, xrKind: "XApp", claimKind: "App" }, request);
  if (allowed) permitted++;
}
await engine.close();
console.log(permitted);
`;

it("the policy engine makes thousands of distinct decisions without crashing the process", async () => {
  const dir = tempDir();
  const file = join(dir, "program.mjs");
  writeFileSync(file, PROGRAM);

  // Run twice, because the crash does not occur every time.
  const results = await Promise.all([run(file), run(file)]);

  for (const process of results) {
    expect(process).toEqual({
      code: 0,
      signal: null,
      // Every third decision is permitted.
      stdout: `${Math.ceil(DECISIONS / 3)}\n`,
      stderr: "",
    });
  }
});

/** Runs the program in a child process, because the crash would kill the test runner. */
async function run(file: string) {
  const child = spawn(
    process.execPath,
    [...V8_FLAGS, "--import", "tsx", file],
    {
      cwd: root,
      env: { PATH: process.env["PATH"] },
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
  const written = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const) {
    child[name].setEncoding("utf8").on("data", (chunk: string) => {
      written[name] += chunk;
    });
  }
  const [code, signal] = (await once(child, "close")) as unknown[];
  return { code, signal, ...written };
}
