import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import { usePrograms } from "../support/harness/programs.js";
import { workload } from "../support/canned-module.js";

describe("a limit's error", () => {
  const programs = usePrograms("suite");
  let server;

  beforeAll(async () => {
    writeFileSync(
      join(programs.dir(), "slow.wasm"),
      await workload({ ms: 60_000 }),
    );
    writeFileSync(
      join(programs.dir(), "large.wasm"),
      await workload({ mebibytes: 600 }),
    );
    server = await programs.start([
      `--module-dir=${programs.dir()}`,
      "--module-timeout=1s",
      "--module-memory-limit=256",
      "--module-from-profile=restricted",
    ]);
  });

  const own = (path, limits) => ({ module: { type: "Path", path }, limits });
  const hook = (path) => ({
    module: { type: "Path", from: "spec.hook" },
    spec: { hook: path },
  });

  it.each([
    ["--module-timeout allows: 1s", own("slow.wasm", { memory: "64Mi" })],
    ["limits.timeout allows: 20ms", own("slow.wasm", { timeout: "0.02s" })],
    ["--module-memory-limit is 256Mi", own("large.wasm", { memory: null })],
    ["limits.memory is 256Mi", own("large.wasm", { memory: 2 ** 28 })],
    ["limits.memory is 100M", own("large.wasm", { memory: "100M" })],
    [
      "the restricted profile's default limits.memory is 128Mi",
      hook("large.wasm"),
    ],
    ["--module-timeout allows: 1s", hook("slow.wasm")],
  ])("says that %s", async (want, step) => {
    expect((await server.call(step)).messages.at(-1)).toContain(want);
  });
});
