/** What the built server reports about its flags and policies, and when it opens a debugger. */
import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { beforeAll, describe, expect, it } from "vitest";

import { usePrograms } from "../../support/harness/programs.js";

/** No name resolves, the 45 s timer fires immediately, and an open debugger is logged. */
const PRELOAD = `
if (require("node:worker_threads").isMainThread) {
  const dns = require("node:dns");
  const { lookup } = dns;
  dns.lookup = (host, options, done) =>
    require("node:net").isIP(host)
      ? lookup(host, options, done)
      : done(Object.assign(new Error("not found"), { code: "ENOTFOUND" }));
  const original = setTimeout;
  globalThis.setTimeout = (run, ms, ...rest) => original(run, ms === 45_000 ? 0 : ms, ...rest);
  process.debugPort = 0;
  setInterval(() => {
    if (require("node:inspector").url()) console.error('{"msg":"debugger open"}');
  }, 50).unref();
}`;
const POLICY =
  'permit (principal, action == Action::"composeResource", resource == Kind::"core/secrets");';

describe("cli/serve/setup-warnings", () => {
  const programs = usePrograms("suite");
  const path = (name) => join(programs.dir(), name);
  const start = (flags, nodeFlags = "") =>
    programs.start(flags, [
      "env",
      `NODE_OPTIONS=--require=${path("preload.cjs")} ${nodeFlags}`,
    ]);
  let server;

  beforeAll(async () => {
    await writeFile(path("preload.cjs"), PRELOAD);
    await writeFile(path("policy.cedar"), POLICY);
    await writeFile(path("key"), randomBytes(32), { mode: 0o600 });
    server = await start([
      `--sandbox-policy-file=${path("policy.cedar")}`,
      `--artifact-key-file=${path("key")}`,
      `--module-dir=${programs.dir()}`,
      "--own-repository=ghcr.io",
      "--peers=wrong.invalid:9444",
    ]);
  });

  it.each([
    ["operator policy warning", "remark", 'write Kind::"core/Secret"'],
    ["--own-repository includes a public registry", "remark", "ghcr.io/"],
    ["a name in --peers does not resolve", "peer", "wrong.invalid"],
  ])("logs: %s", async (message, field, want) => {
    expect((await server.logged(message))[field]).toContain(want);
  });

  it("logs each compositionPolicy's warning once", async () => {
    const module = { type: "Path", path: "missing.wasm" };
    const other = POLICY.replace("secrets", "pods");

    for (const compositionPolicy of [POLICY, POLICY, other])
      await server.call({ module, compositionPolicy });

    await expect
      .poll(() => server.lines("composition policy warning"))
      .toMatchObject([
        { remark: expect.stringContaining("core/secrets") },
        { remark: expect.stringContaining("core/pods") },
      ]);
  });

  it("opens a debugger on SIGUSR1 only with --inspect-port", async () => {
    const debuggable = await start([], "--inspect-port=0");

    for (const { pid } of [server, debuggable]) process.kill(pid, "SIGUSR1");
    await debuggable.logged("debugger open");
    await delay(500);

    expect(server.lines("debugger open")).toEqual([]);
    expect((await fetch(`${server.healthUrl}/readyz`)).status).toBe(200);
  });
});
