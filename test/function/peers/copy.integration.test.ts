import { randomBytes } from "node:crypto";
import {
  readdirSync,
  readFileSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import { assembleText } from "../../support/guests.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import { signedRepositories } from "../../support/harness/registry/signed-repository.js";
import { missingTool } from "../../support/tools.js";
import {
  compiles,
  FAILED,
  FINISHED,
  HELLO,
  UNUSED_FINISHED,
  useReplicas,
} from "./replicas.js";
import { goGuest } from "../../support/go-guests.js";

describe("peers: copying compiled code", () => {
  const { programs, publish, registry, start } = useReplicas();

  it("copies the code of all replicas before it is ready, and compiles nothing", async () => {
    const [a, b] = [await start(), await start()];
    const modules = [await publish("one"), await publish("two")];
    await a.call(modules[0].step);
    await b.call(modules[1].step);

    const next = await start(["--peers", `${a.peer},${b.peer}`]);
    await Promise.all([a.stop(), b.stop()]);

    for (const { step } of modules)
      expect((await next.call(step)).messages).toEqual(HELLO);
    const { metricsAddress } = await next.logged("listening");
    const page = await fetch(`http://${metricsAddress}/metrics`);
    expect(
      sampleOf(
        readMetricsPage(await page.text()),
        "function_wasm_peer_copies_total",
        { outcome: "copied" },
      ),
    ).toBe(2);
    expect(await compiles(next)).toBe(0);
    expect(next.lines(FINISHED)).toMatchObject([{ peers: 2, failed: 0 }]);
  });

  it("copies code before it loads --warm-modules, and serves that code to the next replica", async () => {
    const first = await start();
    const { step } = await publish("one");
    await first.call(step);

    const second = await start(["--peers", first.peer]);
    await first.stop();
    const third = await start([
      "--peers",
      second.peer,
      "--warm-modules",
      step.module.oci.ref,
    ]);

    expect(await compiles(third)).toBe(0);
    expect(third.lines("module is warm")).toHaveLength(1);
  });

  it.skipIf(missingTool("go"))("copies a Go module's snapshot", async () => {
    const { file, step } = await publish("go", await goGuest("go-start"));
    const old = await start();
    await old.call(step, 240_000);
    await expect
      .poll(() => old.lines("snapshot taken"), { timeout: 240_000 })
      .toHaveLength(1);

    const next = await start(["--peers", old.peer, "--debug"]);
    await next.call(step);

    await next.logged("snapshot attached");
    expect(readdirSync(next.codeDir)).toEqual([file, `${file}.snapshot`]);
    expect(await compiles(next)).toBe(0);
  });

  it("copies the most recently used code that fits --max-cache-size", async () => {
    const data = "x".repeat(400_000);
    const hello = readFileSync(join(root, "test/guests/v1/hello.wat"), "utf8");
    const large = await assembleText(
      hello.replace(/\)\s*$/u, `(data "${data}"))`),
    );
    const [a, b, c] = [
      await publish("a", large),
      await publish("b", large),
      await publish("c", large),
    ];
    const old = await start();
    for (const { step } of [a, b, c, a]) await old.call(step);

    const next = await start(["--peers", old.peer, "--max-cache-size", "1"]);

    expect(next.lines(FINISHED)).toMatchObject([{ copied: 2, skipped: 1 }]);
    expect(readdirSync(next.codeDir)).toEqual(
      expect.arrayContaining([a.file, c.file]),
    );
  });

  it("preserves the age of unused code, and does not copy existing files again", async () => {
    const first = await start();
    const { file, step } = await publish("one");
    await first.call(step);
    const second = await start(["--peers", first.peer]);
    const yesterday = new Date(Date.now() - 86_400_000);
    for (const name of readdirSync(second.codeDir))
      utimesSync(join(second.codeDir, name), yesterday, yesterday);

    const third = await start(["--peers", second.peer]);
    await third.logged(UNUSED_FINISHED);
    await third.stop();
    const cacheDir = join(third.codeDir, "../..");
    const restarted = await start(["--peers", second.peer], [], cacheDir);

    const { mtime } = statSync(join(third.codeDir, file));
    expect((Date.now() - mtime.getTime()) / 3_600_000).toBeGreaterThan(23);
    expect(await restarted.logged(UNUSED_FINISHED)).toMatchObject({
      peers: 1,
      copied: 0,
    });
  });

  it("checks registry access before it runs copied code", async () => {
    registry().requireBasic({ username: "ci", password: "password" });
    const { step } = await publish("private");
    const auths = { [registry().authority]: { auth: btoa("ci:password") } };
    const authorized = {
      module: { type: "OCI", oci: { ...step.module.oci, credentials: "pull" } },
      credentials: { pull: { ".dockerconfigjson": JSON.stringify({ auths }) } },
    };
    const old = await start();
    await old.call(authorized);

    const next = await start(["--peers", old.peer]);

    expect((await next.call(step)).messages).toEqual([
      expect.stringMatching(/^FATAL.*requires authentication/u),
    ]);
    expect((await next.call(authorized)).messages).toEqual(HELLO);
    expect(await compiles(next)).toBe(0);
  });

  it("checks signatures before it runs copied code", async () => {
    const { step } = await publish("unsigned");
    const old = await start();
    await old.call(step);
    const key = join(programs.dir(), "cosign.pub");
    writeFileSync(key, signedRepositories().get("p256").publicKey);

    const next = await start(["--peers", old.peer, "--cosign-key", key]);

    expect(next.lines(FINISHED)).toMatchObject([{ copied: 1 }]);
    expect((await next.call(step)).messages).toEqual([
      expect.stringMatching(/^FATAL.*no cosign signature/u),
    ]);
  });

  it.each([
    { with: "another artifact key", want: "same artifact key", key: true },
    {
      with: "another package revision",
      want: "package revision",
      env: ["REVISION_NAME=next"],
    },
  ])(
    "compiles instead of copying from a peer with $with",
    async ({ env, key, want }) => {
      const { step } = await publish("one");
      const old = await start();
      await old.call(step);
      if (key) writeFileSync(join(programs.dir(), "key"), randomBytes(32));

      const next = await start(["--peers", old.peer], env);

      expect(readdirSync(next.codeDir)).toEqual([]);
      expect(next.lines(FAILED)).toMatchObject([
        { peer: old.peer, reason: expect.stringContaining(want) },
      ]);
      expect((await next.call(step)).messages).toEqual(HELLO);
    },
  );

  it("copies nothing with --trust-cache-dir, which verifies no HMAC", async () => {
    const old = await start();
    await old.call((await publish("one")).step);

    const next = await start(["--peers", old.peer, "--trust-cache-dir"]);

    expect(readdirSync(next.codeDir)).toEqual([]);
  });

  it.each([
    [
      ["--peers", "replicas:9444"],
      "--peers requires --artifact-key-file",
      "--peers but no --artifact-key-file",
    ],
    [
      ["--peer-address", ":0"],
      "--peer-address requires --artifact-key-file",
      "--peer-address but no --artifact-key-file",
    ],
    [
      ["--peers", "replicas"],
      "--peers: expected name:port",
      "a --peers entry without a port",
    ],
    [
      ["--peers", ":9444"],
      "--peers: expected name:port",
      "a --peers entry without a hostname",
    ],
    [
      ["--peers", "a:1,b:0"],
      "--peers: expected name:port",
      "a --peers entry with port 0",
    ],
    [
      ["--peer-timeout", "0"],
      "--peer-timeout: expected a duration",
      "a --peer-timeout of 0",
    ],
  ])("refuses to start with $2", async (flags, want) => {
    const { code, stderr } = await programs.startExpectingExit(flags);

    expect(code).toBe(2);
    expect(stderr).toContain(want);
  });
});
