import { readdirSync, readFileSync, rmSync } from "node:fs";

import { create, toBinary } from "@bufbuild/protobuf";
import {
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import { connectFunction } from "../../support/harness/client.js";
import { startFunction } from "../../support/harness/server.js";
import { shuffleMaps } from "../../../bench/shuffle-maps.js";
import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import { cannedModule, desiring } from "../../support/canned-module.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";
import { inputOf, withBuckets, xr } from "../../support/buckets.js";

const POLL_OPTIONS = { timeout: 120_000, interval: 100 };

describe("server recordings, read by module recorded and module compare", () => {
  const { at, record, run, write } = withBuckets(useInProcessWorkspace());
  beforeAll(async () => {
    const small = desiring({ class: "small" });
    write("old.wasm", await cannedModule(small));
    write(
      "new.wasm",
      await cannedModule(small, {
        when: "postgres",
        then: desiring({ class: "large" }),
      }),
    );
  });
  beforeEach(() => rmSync(at("recorded"), { recursive: true, force: true }));

  async function start(...flags: string[]) {
    const server = await startFunction({
      moduleDir: at("."),
      cacheDir: at("server-cache"),
      flags: ["--record-dir", at("recorded"), ...flags],
    });
    const client = connectFunction(server.address);
    onTestFinished(async () => {
      client.close();
      await server.stop();
    });
    const call = (
      resource: object,
      { config = {}, details = {}, desired = {} } = {},
    ) => {
      const connectionDetails = Object.fromEntries(
        Object.entries<string>(details).map(([key, text]) => [
          key,
          Buffer.from(text),
        ]),
      );
      const request = create(RunFunctionRequestSchema, {
        observed: { composite: { resource, connectionDetails } },
        desired: { resources: desired },
        input: inputOf({ config }),
      });
      return client.call(
        shuffleMaps(toBinary(RunFunctionRequestSchema, request)),
      );
    };
    return { server, call };
  }

  const files = () => readdirSync(at("recorded"));
  const contents = () =>
    files()
      .map((name) => readFileSync(at(`recorded/${name}`), "utf8"))
      .join("");
  /** Waits until `count` requests are recorded and none is pending. */
  async function settled(count: number): Promise<void> {
    const state = () => {
      try {
        return [
          files().filter((name) => name.endsWith(".json")).length,
          /"pending"/u.test(contents()),
        ];
      } catch {
        return "a file was replaced meanwhile";
      }
    };
    await expect.poll(state, POLL_OPTIONS).toEqual([count, false]);
  }

  async function compare(args = "") {
    const recorded = await run("module recorded recorded");
    write("all.jsonl", recorded.stdout);
    const ended = await run(
      `module compare old.wasm new.wasm --requests all.jsonl ${args}`,
    );
    return { ...ended, recorded, lines: linesOf(ended.stdout) };
  }

  const linesOf = (text: string) =>
    text
      .trimEnd()
      .split("\n")
      .map((line) => line.trim().replace(/ {4,}/u, " | "));

  it("records all of 500 XRs after one call each", async () => {
    const { call } = await start();

    await Promise.all(
      Array.from({ length: 500 }, (_, n) => call(xr(`a/xr-${n}`))),
    );
    await settled(500);

    const { code, lines, recorded } = await compare();
    expect([code, lines.at(-1), recorded.stderr]).toEqual([
      0,
      "500 of 500 the same",
      "",
    ]);
  });

  it("does not redact non-secret spec values that also occur in connection details", async () => {
    const { call } = await start();
    await call(xr("a/orders", { engine: "postgres" }), {
      details: { username: "postgres", password: "hunter2-pass" },
    });
    await call(xr("a/team-a-logs", { region: "eu-west-1" }), {
      details: { id: "team-a-logs", region: "eu-west-1" },
    });
    await settled(2);

    expect(await compare()).toMatchObject({
      code: 1,
      lines: [
        "XBucket/a/orders | changes 1 of 1 resource",
        "main (ConfigMap) | data.class: small → large",
        "XBucket/a/team-a-logs | the same",
        "1 of 2 the same, 1 changed. Resources: update 1",
      ],
    });
  });

  it("is inconclusive when the spec or config was redacted, except with --allow-redacted", async () => {
    const { call } = await start();
    const details = { password: "postgres" };
    await call(xr("a/config"), { details, config: { engine: "postgres" } });
    await call(xr("a/spec", { engine: "postgres" }), { details });
    await settled(2);

    const { code, stdout } = await compare("--output json");

    expect(code).toBe(2);
    expect(JSON.parse(stdout).requests).toMatchObject(
      ["input.config.engine", "observed.composite.resource.spec.engine"].map(
        (path) => ({
          verdict: "unknown",
          reason: `no change was found, but ${path} was redacted; accept that with --allow-redacted`,
        }),
      ),
    );
    expect((await compare("--allow-redacted")).code).toBe(0);
  });

  it("records each step that runs a module, for the newest generation only", async () => {
    const { call } = await start();
    const generation = (number: number) =>
      xr("a/one", {}, { generation: number });
    await call(generation(1), { config: { removed: "postgres" } });
    await settled(1);
    for (let round = 0; round < 3; round += 1) {
      await call(generation(2), {
        config: { engine: "postgres", a: 1, b: 2, c: 3 },
      });
      await call(generation(2), { config: { engine: "mysql" } });
      await call(generation(2), {
        config: { engine: "mysql" },
        desired: { earlier: {} },
      });
    }
    await settled(3);

    const { code, stdout } = await compare("--output json");
    const { requests, summary } = JSON.parse(stdout);
    const { step } = requests.find(({ verdict }) => verdict === "changed");

    expect([code, summary]).toMatchObject([1, { total: 3, changed: 1 }]);
    expect((await compare(`--step ${step}`)).lines[0]).toBe(
      `XBucket/a/one (step ${step}) | changes 1 of 1 resource`,
    );
    expect(
      (await run("module explain all.jsonl --module-dir .")).stderr,
    ).toContain("choose one with --step");
    expect(
      (await run(`module explain all.jsonl --module-dir . --step ${step}`))
        .code,
    ).toBe(0);
    expect(
      (await run("validate --requests all.jsonl --module-dir .")).stdout,
    ).toContain("3 admitted");
  });

  it("reports an evicted request unless another pod recorded it", async () => {
    const { call } = await start("--record-max", "2");
    for (const name of ["one", "two", "three"]) await call(xr(`a/${name}`));
    await expect
      .poll(() => readdirSync(at("recorded")).length, POLL_OPTIONS)
      .toBe(3);
    await settled(2);

    const evicted =
      "not recorded: the server evicted it; raise --record-max or --record-max-size";
    expect(await compare()).toMatchObject({
      code: 2,
      recorded: {
        code: 0,
        stderr: `module recorded: 1 request ${evicted}: XBucket/a/one\n`,
      },
      lines: expect.arrayContaining([
        `XBucket/a/one | could not be compared: ${evicted}`,
        "2 of 3 the same, 1 could not be compared",
      ]),
    });
    expect(
      await run("validate --requests all.jsonl --module-dir ."),
    ).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`XBucket/a/one: ${evicted}`),
    });

    const [gap] = readFileSync(at("all.jsonl"), "utf8")
      .trimEnd()
      .split("\n")
      .slice(-1)
      .map((line) => JSON.parse(line));
    record("other-pod.jsonl", { name: "a/one", step: gap.step });
    expect((await compare("--requests other-pod.jsonl")).lines.at(-1)).toBe(
      "3 of 3 the same",
    );
  });

  it("reports requests that were dropped, or still pending at shutdown", async () => {
    const { call, server } = await start("--record-max-size", "1");
    await call(xr("a/written"));
    await settled(1);
    await call(xr("a/large", { text: "x".repeat(600_000) }));
    await expect.poll(contents, POLL_OPTIONS).toContain('"dropped"');
    await call(xr("a/last"));
    await server.stop();

    const { code, stdout } = await compare();

    expect(code).toBe(2);
    expect(stdout).toMatch(
      /a\/large +could not be compared: not recorded: the server's queue was full/u,
    );
    // On a slow machine, the server may have written the last request before it stopped.
    expect(stdout).toMatch(/a\/last +(?:the same|.* had not written it yet)/u);
  });

  it("reports unrecorded requests when a full disk left an empty gaps-*.jsonl file", async () => {
    record("recorded/one.json", {});
    write("recorded/gaps-0123456789abcdef.jsonl", "");

    expect(await compare()).toMatchObject({
      code: 2,
      lines: expect.arrayContaining([
        "(other requests) | could not be compared: not recorded: the server could not write it; its log has the cause",
      ]),
    });
  });

  it("checks a recording against the live XRs", async () => {
    const live = (name: string, metadata = {}, crossplane = {}) =>
      xr(`a/${name}`, { crossplane }, { generation: 1, ...metadata });
    const manual = {
      compositionUpdatePolicy: "Manual",
      compositionRevisionRef: { name: "c-1" },
    };
    record(
      "recorded/all.jsonl",
      ...["current", "deleted", "edited", "paused"].map((name) => ({
        name: `a/${name}`,
        generation: 1,
      })),
      { name: "a/manual", generation: 1, spec: { crossplane: manual } },
    );
    write("live.yaml", {
      apiVersion: "v1",
      kind: "List",
      items: [
        live("current"),
        live("edited", { generation: 2 }),
        live("missing"),
        live("manual", {}, manual),
        live("paused", { annotations: { "crossplane.io/paused": "true" } }),
        live("other", {}, { compositionRef: { name: "other" } }),
      ],
    });

    expect((await compare()).lines.at(-1)).toBe(
      "4 of 4 the same, 1 not reached by the rollout",
    );
    expect(await compare("--live-xrs live.yaml")).toMatchObject({
      code: 2,
      lines: [
        expect.stringMatching(
          /^XBucket\/a\/edited .* recorded at generation 1, and the XR is at 2/u,
        ),
        expect.stringMatching(
          /^XBucket\/a\/missing .* no pod has a current request/u,
        ),
        "XBucket/a/current | the same",
        "not reached by the rollout:",
        "XBucket/a/deleted | no longer exists: it is not in --live-xrs",
        "XBucket/a/manual | stays on revision c-1 (compositionUpdatePolicy: Manual)",
        "XBucket/a/paused | paused",
        "1 of 3 the same, 2 could not be compared, 3 not reached by the rollout",
      ],
    });
  });
});
