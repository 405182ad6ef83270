import { once } from "node:events";
import { chmodSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { tempDir } from "../../support/harness/workspace.js";
import { runCommand } from "../../support/harness/command.js";

const advisory = {
  id: 1,
  url: "https://example.org/advisories/1",
  title: "made up for a test",
  severity: "high",
  vulnerable_versions: "*",
};

/** A registry's package document. */
const undici = {
  name: "undici",
  versions: { "7.0.0": { name: "undici", version: "7.0.0" } },
};

let dir: string;
let registry: Server;

beforeEach(() => {
  dir = tempDir();
});

afterEach(() => {
  registry.close();
});

describe("scripts/audit", () => {
  it.each([
    {
      outcome: "exits with 0",
      name: "there are no advisories",
      npm: {},
      cargo: 0,
      want: {
        code: 0,
        lines: [
          ".: npm audit: 0 known",
          "sdk/typescript: npm audit: 0 known",
          "native: cargo audit: 0 known",
          "sdk/rust/template: cargo audit: 0 known",
        ],
      },
    },
    {
      outcome: "exits with 1",
      name: "a package has an advisory",
      npm: { undici: [advisory] },
      cargo: 0,
      want: { code: 1, lines: ["npm audit: 1 known", advisory.title] },
    },
    {
      outcome: "exits with 1",
      name: "a crate has an advisory, and the npm registry has no audit endpoint",
      npm: null,
      cargo: 2,
      want: {
        code: 1,
        lines: ["npm audit: NOT looked up: ", "cargo audit: 2 known"],
      },
    },
    {
      outcome: "exits with 2",
      name: "cargo-audit is not installed",
      npm: {},
      cargo: null,
      want: { code: 2, lines: ["cargo audit: NOT looked up: no such command"] },
    },
  ])("$outcome when $name", async ({ npm, cargo, want }) => {
    await serveAdvisories(npm);
    writeCargo(cargo);

    const { code, output } = await audit();

    expect(code).toBe(want.code);
    for (const line of want.lines) expect(output).toContain(line);
  });
});

/** Serves npm's audit endpoint; null makes it respond with 405. */
async function serveAdvisories(advisories: object | null): Promise<void> {
  registry = createServer((request, response) => {
    request.resume();
    response.statusCode = advisories === null ? 405 : 200;
    const isPackage = request.method === "GET";
    const body = isPackage ? undici : (advisories ?? {});
    response.end(JSON.stringify(body));
  }).listen(0, "127.0.0.1");
  await once(registry, "listening");
}

/** Fakes `cargo audit`, which would download its advisory database. */
function writeCargo(known: number | null): void {
  const report = JSON.stringify({ vulnerabilities: { count: known } });
  const script =
    known === null
      ? "echo 'no such command' >&2; exit 101"
      : `echo '${report}'; exit ${known === 0 ? 0 : 1}`;
  writeFileSync(path.join(dir, "cargo"), `#!/bin/sh\n${script}\n`);
  chmodSync(path.join(dir, "cargo"), 0o755);
}

async function audit(): Promise<{ code: number; output: string }> {
  const { port } = registry.address() as AddressInfo;
  const { code, stdout, stderr } = await runCommand(
    [process.execPath, "scripts/audit.mjs"],
    {
      env: {
        ...process.env,
        PATH: `${dir}:${process.env["PATH"] ?? ""}`,
        npm_config_registry: `http://127.0.0.1:${port}/`,
        npm_config_cache: path.join(dir, "cache"),
      },
    },
  );
  return { code, output: stdout + stderr };
}
