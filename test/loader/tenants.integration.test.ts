/**
 * Checks that one tenant cannot stall the others, using the built server, a registry and real
 * modules.
 */
import { execFileSync } from "node:child_process";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { guest } from "../support/guests.js";
import {
  largeCustomSection,
  manyFunctions,
} from "../support/hostile-modules.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { createGate } from "./gate.js";
import { usePrograms } from "../support/harness/programs.js";

const MIB = 1024 * 1024;
const HELLO = ["hello world"];
const CACHE_FULL =
  /^FATAL: .*does not fit into the runtime's cache.*--max-cache-size/u;

describe("tenants", () => {
  const programs = usePrograms("test");
  let registry;
  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });
  afterEach(() => registry.stop());

  function publish(repository, wasm) {
    const { manifestDigest } = registry.addModule(`hooks/${repository}`, {
      wasm,
    });
    return `${registry.authority}/hooks/${repository}@${manifestDigest}`;
  }
  const hook = (namespace, ref, limits) => ({
    module: { type: "OCI", from: "spec.hook" },
    compositionPolicy: `permit (principal, action == Action::"pullModule", resource in Repository::"${registry.authority}/hooks");`,
    spec: { hook: { ref } },
    namespace,
    limits,
  });
  const platformStep = (ref) => ({ module: { type: "OCI", oci: { ref } } });
  const messagesOf = async (program, step) =>
    (await program.call(step)).messages;
  const sizeMiB = () =>
    parseInt(
      execFileSync("du", ["-sm", join(programs.dir(), "cache")], {
        encoding: "utf8",
      }),
    );

  it("serves a burst of 300 fast XRs in one namespace from a cold start", async () => {
    const program = await programs.start([
      "--max-total-run-memory=1536",
      "--max-concurrent-runs=64",
    ]);
    const step = hook("team-a", publish("a", await guest("v1/hello")));

    const results = await Promise.all(
      Array.from({ length: 300 }, () => messagesOf(program, step)),
    );

    expect(results).toEqual(Array(300).fill(HELLO));
  });

  it("lets four calls wait for a slow download, and returns a stable, retryable result to the other calls", async () => {
    const { gate, release } = createGate();
    const wasm = await guest("v1/hello");
    // Send the first byte immediately, so that the registry is not treated as unreachable.
    async function* trickle() {
      yield wasm.subarray(0, 1);
      await gate;
      yield wasm.subarray(1);
    }
    registry.intercept(({ method, path }) =>
      method === "GET" && path.startsWith("/v2/hooks/slow/blobs/")
        ? { status: 200, body: trickle() }
        : "pass",
    );
    const program = await programs.start();
    const slow = hook("team-a", publish("slow", wasm));
    const ended = [];
    const calls = Array.from({ length: 20 }, async () =>
      ended.push(await program.call(slow)),
    );

    await expect.poll(() => ended.length).toBe(16);
    const retried = await program.call(slow);
    const victim = await messagesOf(
      program,
      hook("team-b", publish("b", await guest("v2/hello"))),
    );
    release();
    await Promise.all(calls);

    expect(victim).toEqual(HELLO);
    expect(retried.messages).toEqual([
      expect.stringMatching(
        /^FATAL: tenant "team-a" is throttled \(slow-load\): /u,
      ),
    ]);
    expect(retried.response.meta.ttl).toMatchObject({ seconds: 0n, nanos: 0 });
    expect(ended.slice(0, 16).map(({ bytes }) => bytes)).toEqual(
      Array(16).fill(retried.bytes),
    );
    expect(ended.slice(16).map(({ messages }) => messages)).toEqual(
      Array(4).fill(HELLO),
    );
    await program.stop();
    expect(program.lines("request failed")[0]).toMatchObject({
      code: "tenant-throttled",
      tenant: "team-a",
    });
  });

  it("throttles a tenant whose runs time out, but not a platform step", async () => {
    const program = await programs.start();
    const ref = publish("loop", await guest("hostile/loop-run"));
    const limits = { timeout: "50ms" };
    const fourth = async (step) => {
      for (let call = 0; call < 3; call++) await program.call(step);
      return (await messagesOf(program, step)).join();
    };

    expect(await fourth(hook("team-a", ref, limits))).toContain(
      "throttled (timeouts)",
    );
    expect(
      await fourth({ module: { type: "OCI", oci: { ref } }, limits }),
    ).toContain("limits.timeout");
    expect(
      program
        .lines("request failed")
        .filter(({ code }) => code === "tenant-throttled"),
    ).toHaveLength(1);
  });

  it("stays within --max-cache-size when a tenant cycles through large modules, without evicting another tenant's modules", async () => {
    const program = await programs.start([
      "--max-cache-size=32",
      "--no-enable-memory-cache",
    ]);
    const victim = hook("team-b", publish("b", await guest("v1/hello")));
    await program.call(victim);

    for (let index = 0; index < 12; index++) {
      const step = hook(
        "team-a",
        publish("a", largeCustomSection(4 * MIB + index)),
      );
      expect((await messagesOf(program, step)).join()).not.toContain("FATAL");
      expect(sizeMiB()).toBeLessThanOrEqual(32);
    }

    const compiles = program.lines("compiled").length;
    await registry.stop();
    expect(await messagesOf(program, victim)).toEqual(HELLO);
    expect(program.lines("compiled")).toHaveLength(compiles);
  });

  it.each([
    { stage: "download", sizeMiB: 9 },
    { stage: "compile", sizeMiB: 3 },
  ])(
    "does not download a module whose $stage cannot fit in the cache",
    async ({ sizeMiB }) => {
      const program = await programs.start(["--max-cache-size=8"]);

      const messages = await messagesOf(
        program,
        hook("team-a", publish("a", largeCustomSection(sizeMiB * MIB))),
      );

      expect(messages).toEqual([expect.stringMatching(CACHE_FULL)]);
      expect(
        registry.requests.filter(
          ({ method, path }) => method === "GET" && path.includes("/blobs/"),
        ),
      ).toEqual([]);
    },
  );

  it("leaves room for compiles when concurrent downloads could fill the cache", async () => {
    const program = await programs.start(["--max-cache-size=38"]);
    const steps = Array.from({ length: 10 }, (_, index) =>
      platformStep(publish("a", largeCustomSection(3 * MIB + index))),
    );

    await Promise.all(steps.map((step) => program.call(step)));
    const retried = [];
    for (const step of steps)
      retried.push((await messagesOf(program, step)).join());

    // Eight fit, or as few as four if a compile starts before the other downloads do.
    const failures = retried.filter((text) => text.includes("FATAL"));
    expect(failures.length).toBeLessThanOrEqual(6);
    for (const text of failures) expect(text).toMatch(CACHE_FULL);
  });

  it("stays within --max-cache-size when compiles write more than they reserved", async () => {
    const program = await programs.start(["--max-cache-size=2"]);

    // Each module has 16 KB, and its code about 650 KB.
    for (let index = 0; index < 8; index++) {
      const step = hook("team-a", publish("a", manyFunctions(4_000 + index)));
      expect((await messagesOf(program, step)).join()).not.toContain("FATAL");
      // A compile's excess is evicted when its process exits, which is after the response.
      await expect.poll(sizeMiB).toBeLessThanOrEqual(3);
    }
  });
});
