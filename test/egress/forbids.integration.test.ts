import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { httpComponent, steps } from "../../bench/http-guests.js";
import { createServers } from "../loader/transport/servers.js";
import { moduleRun } from "../support/harness/command.js";
import { usePrograms } from "../support/harness/programs.js";

const PERMITS = `permit (principal, action == Action::"grantEgress", resource);
permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };
`;
const DENIAL =
  "the operator policy (--sandbox-policy-file) forbids this request to an IP address: to allow it, narrow that policy's forbid rule for grantEgress";

describe("egress/forbids", () => {
  const programs = usePrograms("suite");
  const servers = createServers();
  const at = (name: string) => join(programs.dir(), name);
  let answered = 0;

  /** The module requests `/`, and its manifest has no `pathPrefix`. */
  const forbidPath = (path: string) =>
    writeFile(
      at("policy.cedar"),
      `${PERMITS}forbid (principal, action == Action::"grantEgress", resource) when { context.path == "${path}" };`,
    );

  beforeAll(async () => {
    const port = await servers.http((_, response) => {
      answered += 1;
      response.end("item");
    });
    const rule = { host: "127.0.0.1", scheme: "http", port, methods: ["GET"] };
    await writeFile(
      at("wasmfn.yaml"),
      JSON.stringify({ abi: 2, requires: { egress: { http: [rule] } } }),
    );
    await writeFile(
      at("get.wasm"),
      await httpComponent("p2", steps.get, `127.0.0.1:${port}`),
    );
  });
  afterAll(() => servers.close());

  it("applies a reloaded forbid to a step that caches its responses", async () => {
    await forbidPath("/admin");
    const server = await programs.start([
      `--module-dir=${programs.dir()}`,
      `--sandbox-policy-file=${at("policy.cedar")}`,
    ]);
    const call = async () => {
      const { messages } = await server.call({
        module: { type: "Path", path: "get.wasm", manifestPath: "wasmfn.yaml" },
        responseCache: { maxAge: "1h" },
      });
      return messages.join("\n");
    };
    answered = 0;
    expect(await call()).toBe("");

    await forbidPath("/");
    process.kill(server.pid, "SIGHUP");
    await server.logged("operator policy reloaded");

    expect(await call()).toContain(DENIAL);
    expect(answered).toBe(1);
  });

  it("gives the same results in module run", async () => {
    const args = [
      at("get.wasm"),
      `--manifest=${at("wasmfn.yaml")}`,
      `--sandbox-policy-file=${at("policy.cedar")}`,
    ];
    const env = { XDG_CACHE_HOME: programs.dir() };
    answered = 0;

    await forbidPath("/admin");
    const allowed = await moduleRun(args, env);
    await forbidPath("/");
    const denied = await moduleRun(args, env);

    expect(allowed.code, allowed.stderr).toBe(0);
    expect(denied.code).toBe(1);
    expect(denied.stdout + denied.stderr).toContain(DENIAL);
    expect(answered).toBe(1);
  });
});
