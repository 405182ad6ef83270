import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { httpComponent, repeat, steps } from "../../bench/http-guests.js";
import { createServers } from "../loader/transport/servers.js";
import { type Program, usePrograms } from "../support/harness/programs.js";

const GRANT = 'permit (principal, action == Action::"grantEgress", resource);';
const POLICY = `${GRANT}
permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };
`;
/** The chart's default memory limit, from which the server derives its other limits. */
const CHART_DEFAULTS = ["--memory-budget", "4096"];
const HINT = ": the operator can raise the limit with --egress-max-requests";

describe("egress/request-limit", () => {
  const programs = usePrograms("suite");
  const servers = createServers();
  const at = (name: string) => join(programs.dir(), name);
  let program: Program;
  let answered = 0;
  let unanswered = 0;

  beforeAll(async () => {
    const up = await servers.http((_, response) => {
      answered += 1;
      response.end("item");
    });
    const down = await servers.http(() => (unanswered += 1));
    const rules = [up, down].map((port) => ({
      host: "127.0.0.1",
      scheme: "http",
      port,
      methods: ["GET"],
    }));
    await writeFile(
      at("wasmfn.yaml"),
      JSON.stringify({ abi: 2, requires: { egress: { http: rules } } }),
    );
    await writeFile(at("policy.cedar"), POLICY);
    const write = async (name: string, body: string, port = up) =>
      writeFile(at(name), await httpComponent("p2", body, `127.0.0.1:${port}`));
    for (const count of [16, 17, 100, 101])
      await write(`sequential-${count}.wasm`, repeat(count, steps.get));
    for (const count of [100, 101])
      await write(`concurrent-${count}.wasm`, concurrentGets(count));
    await write("hanging.wasm", concurrentGets(100), down);
    program = await start();
  });
  beforeEach(() => {
    answered = 0;
  });
  afterAll(() => servers.close());

  function start(...flags: string[]): Promise<Program> {
    return programs.start([
      ...CHART_DEFAULTS,
      "--module-dir",
      programs.dir(),
      "--sandbox-policy-file",
      at("policy.cedar"),
      ...flags,
    ]);
  }

  /** Returns the call's result messages, which are empty if it succeeds. */
  async function call(
    owner: "platform" | "tenant",
    name: string,
    server = program,
  ): Promise<string> {
    const path = `${name}.wasm`;
    const source = owner === "tenant" ? { from: "spec.path" } : { path };
    const { messages } = await server.call({
      module: { type: "Path", manifestPath: "wasmfn.yaml", ...source },
      spec: { path },
      ...(owner === "tenant" && { compositionPolicy: GRANT }),
    });
    return messages.join("\n");
  }

  it.each(["sequential", "concurrent"])(
    "allows 100 %s requests of a platform step, and names the flag after that",
    async (kind) => {
      expect(await call("platform", `${kind}-100`)).toBe("");
      expect(answered).toBe(100);

      expect(await call("platform", `${kind}-101`)).toContain(
        `sandbox.egress: a run may make 100 requests${HINT}`,
      );
      expect(answered).toBe(200);
    },
  );

  it("allows 16 requests of a tenant's module", async () => {
    expect(await call("tenant", "sequential-16")).toBe("");

    const refusal = await call("tenant", "sequential-17");

    expect(refusal).toContain("sandbox.egress: a run may make 16 requests");
    expect(refusal).not.toContain("--egress-max-requests");
    expect(answered).toBe(32);
  });

  it("raises only the platform's limit with --egress-max-requests", async () => {
    const server = await start("--egress-max-requests=101");

    expect(await call("platform", "concurrent-101", server)).toBe("");
    expect(await call("tenant", "sequential-17", server)).toContain(
      "a run may make 16 requests",
    );
  });

  it("lowers both limits with --egress-max-requests", async () => {
    const server = await start("--egress-max-requests=5");

    for (const owner of ["platform", "tenant"] as const)
      expect(await call(owner, "sequential-16", server)).toContain(
        "a run may make 5 requests",
      );
    expect(answered).toBe(10);
  });

  it("serves another step and a tenant while 100 calls of a step wait for a server that is down", async () => {
    const server = await start();
    const hanging = Array.from({ length: 100 }, () =>
      call("platform", "hanging", server),
    );
    let hasOneEnded = false;
    const onEnd = () => (hasOneEnded = true);
    void Promise.race(hanging).then(onEnd, onEnd);
    await expect.poll(() => unanswered).toBeGreaterThan(100);

    expect(await call("platform", "concurrent-100", server)).toBe("");
    expect(await call("tenant", "sequential-16", server)).toBe("");

    expect(hasOneEnded).toBe(false);
    await server.kill();
    await Promise.allSettled(hanging);
  });
});

/** Sends every request before it waits for a response, as `Promise.all` with `fetch` does. */
function concurrentGets(count: number): string {
  const addresses = Array.from(
    { length: count },
    (_, index) => `(i32.const ${4096 + 4 * index})`,
  );
  const sends = addresses.map(
    (address) =>
      `(call $send (call $request)) (i32.store ${address} (global.get $future))`,
  );
  const receives = addresses.map(
    (address) => `(global.set $future (i32.load ${address})) (call $receive)`,
  );
  return [...sends, ...receives].join("\n");
}
