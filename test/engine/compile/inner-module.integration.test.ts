import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import type { EnvVariable } from "../../../src/common/ports.js";
import {
  createLogCollector,
  messages,
  MiB,
  refusal,
  snapshotEnded,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";
import {
  buildGoComponent,
  withNonstandardLayout,
} from "../../support/go-component.js";
import { wrapText } from "../../support/guests.js";
import { missingTool } from "../../support/tools.js";

function compiledKinds(engine: TestEngine): unknown[] {
  return engine.lines
    .filter(({ message }) => message === "compiled")
    .map(({ fields }) => fields["kind"]);
}

/** Runs a module and returns its observable behavior: the response or error, and the log. */
async function observe(
  engine: TestEngine,
  lease: ModuleLease,
  request: string,
  env: readonly EnvVariable[] = [{ name: "REGION", value: "eu" }],
) {
  const { logger, lines } = createLogCollector();
  const result = await engine
    .run(lease, {
      request: Buffer.from(request, "latin1"),
      timeoutMs: request === "spin" ? 1_000 : 60_000,
      env,
      logger,
    })
    .then(
      (bytes) => Buffer.from(bytes).toString("latin1"),
      (thrown: unknown) => String(thrown).replace(/module-\d+/, "module"),
    );
  return {
    result,
    log: lines.map(({ level, message, fields }) => ({
      level,
      message,
      text: String(fields["guest"]).replaceAll(/0x[\da-f]+/g, "0x"),
      pairs: fields["kv"],
    })),
  };
}

describe.skipIf(missingTool("go"))("engine/compile/inner-module Go", () => {
  const artifactKey = new Uint8Array(32);
  let component: Uint8Array;
  let engine: TestEngine;
  let inner: ModuleLease;
  let whole: ModuleLease;
  beforeAll(async () => {
    component = await buildGoComponent();
    engine = await startEngine({ artifactKey });
    inner = await engine.load(component);
    whole = await engine.load(withNonstandardLayout(component));
  }, 600_000);
  afterAll(() => engine.close());

  it("runs the inner core module directly, unless the component has non-standard wiring", () => {
    expect(compiledKinds(engine)).toEqual(["inner", "component"]);
    expect([inner.abi, whole.abi]).toEqual([2, 2]);
  });

  it.each([
    { name: "receives an empty payload", request: "size", want: /0$/ },
    { name: "receives a short payload", request: "size abc", want: /3$/ },
    {
      name: "returns a 3 MB response",
      request: "answer 3000000",
      want: /x{3000000}$/,
    },
    {
      name: "returns a 17 MB response",
      request: "answer 17000000",
      want: /too much data is being copied/,
    },
    { name: "returns an empty response", request: "garbage 0", want: /^$/ },
    {
      name: "returns invalid protobuf",
      request: "garbage 5",
      want: /is not a RunFunctionResponse/,
    },
    { name: "logs a message", request: "log you", want: /^$/ },
    { name: "logs invalid UTF-8", request: "log \xff", want: /invalid utf-8/ },
    { name: "logs a 10 kB message", request: "say 10000", want: /^$/ },
    {
      name: "logs a 17 MB message",
      request: "say 17000000",
      want: /too much data is being copied/,
    },
    {
      name: "returns an error",
      request: "fail no region",
      want: /run returned an error: no region$/,
    },
    {
      name: "returns an error that is not UTF-8",
      request: "fail \xff",
      want: /invalid utf-8/,
    },
    {
      name: "panics",
      request: "panic no region",
      want: /stderr: panic: no region$/,
    },
    { name: "exits with 0", request: "exit 0", want: /exited with status 0/ },
    { name: "exits with 3", request: "exit 3", want: /exited with status 1/ },
    { name: "allocates 1 MB", request: "allocate 1000000", want: /1000000$/ },
    {
      name: "exceeds limits.memory",
      request: "allocate 100000000",
      want: /limits.memory is 64Mi/,
    },
    { name: "sleeps", request: "sleep 5", want: /true$/ },
    {
      name: "exceeds limits.timeout",
      request: "spin",
      want: /longer than limits.timeout allows/,
    },
    {
      name: "requests 100 kB of random bytes",
      request: "random 100000",
      want: /true <nil>$/,
    },
    {
      name: "requests 3 MB of random bytes",
      request: "random 3000000",
      want: /requested len 3000000 exceeds limit/,
    },
    {
      name: "inspects its WASI environment",
      request: "world",
      want: /\[function\] \[REGION=eu\] true .*missing/,
    },
  ])(
    "behaves like the full component when the guest $name",
    async ({ request, want }) => {
      const outcome = await observe(engine, inner, request);

      expect(outcome.result).toMatch(want);
      expect(outcome).toEqual(await observe(engine, whole, request));
    },
  );

  it("forwards log lines with their level", async () => {
    const { log } = await observe(engine, inner, "log you");

    expect(log.map(({ level, text }) => `${level} ${text}`)).toEqual([
      "debug looking",
      "info rendered",
      "warn odd",
      "error bad\\u{a}line",
      "info out you",
      "info err you",
    ]);
  });

  it("accepts a request so large that Go reads the clock while allocating it", async () => {
    const request = Buffer.alloc(10 * MiB, "x").fill("size ", 0, 5);

    const result = await engine.run(inner, { request });

    expect(messages(result)).toEqual([String(request.length - 5)]);
  });

  it("behaves like the full component when it starts from a snapshot", async () => {
    await snapshotEnded(engine, "snapshot taken");

    for (const request of ["size abc", "log you", "fail no region", "exit 3"])
      expect(await observe(engine, inner, request, [])).toEqual(
        await observe(engine, whole, request, []),
      );
  });

  it("has a private /tmp through WASI preview 1 and 0.2, also after a snapshot that was taken without it", async () => {
    const used = [
      "[] <nil>",
      "<nil>",
      "<nil>",
      "<nil>",
      "hello, world! <nil>",
      "[a greeting] <nil>",
      "[/tmp/a /tmp/a/b /tmp/a/b/c /tmp/a/b/large=300000] <nil>",
      "<nil>",
      "[greeting] <nil>",
      "Read-only file system",
      "No space left on device",
    ].join("; ");

    const useTmp = async (lease: ModuleLease) =>
      messages(
        await engine.run(lease, {
          request: Buffer.from("tmp"),
          privateTmp: true,
        }),
      )
        .join()
        .trimEnd();

    for (const lease of [inner, whole]) {
      expect(await useTmp(lease)).toBe(used);
      await snapshotEnded(engine, "snapshot taken");
      await engine.run(lease, { request: Buffer.from("size") });
      expect(await useTmp(lease)).toBe(used);
    }
  });

  it("enforces maxResponseBytes", async () => {
    // Shares the cache, because compiling the Go component takes more than ten seconds.
    const strict = await startEngine({
      artifactKey,
      cacheDir: engine.cacheDir,
      snapshots: false,
      maxResponseBytes: 1_000,
    });

    const error = await refusal(
      strict.call(component, { request: Buffer.from("answer 2000") }),
    );

    expect(error.message).toMatch(/has 2008 bytes, expected at most 1000$/);
    await strict.close();
  }, 600_000);
});

describe("engine/compile/inner-module", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  const log = (args: string) =>
    `(call $log ${args
      .split(" ")
      .map((arg) => `(i32.const ${arg})`)
      .join(" ")})`;
  /**
   * By default `run` returns the empty ok result at offset 32. Invalid results are at offsets 48,
   * 64, 80 and 96.
   */
  const rows: readonly {
    name: string;
    run?: string;
    result?: number;
    room?: number;
    after?: string;
    want: RegExp;
  }[] = [
    { name: "a valid result", want: /^$/ },
    { name: "a misaligned result", result: 33, want: /not aligned/ },
    { name: "an out-of-bounds result", result: 65536, want: /out of bounds/ },
    {
      name: "a result that crosses the end of memory",
      result: 65528,
      want: /out of bounds/,
    },
    {
      name: "an invalid result discriminant",
      result: 48,
      want: /discriminant/,
    },
    { name: "an out-of-bounds response", result: 64, want: /list pointer/ },
    {
      name: "an out-of-bounds error string",
      result: 80,
      want: /string pointer/,
    },
    { name: "an error string that is not UTF-8", result: 96, want: /utf-8/ },
    {
      name: "an out-of-bounds request buffer",
      room: 65535,
      want: /beyond end/,
    },
    { name: "a trap in run", run: "(unreachable)", want: /`unreachable`/ },
    {
      name: "a trap in post-return, which is never called",
      after: "(unreachable)",
      want: /^$/,
    },
    {
      name: "an unknown log level",
      run: log("9 0 0 0 0"),
      want: /out of range/,
    },
    {
      name: "an out-of-bounds log message",
      run: log("1 9 65535 0 0"),
      want: /string/,
    },
    {
      name: "an out-of-bounds log pair list",
      run: log("1 0 0 4 4096"),
      want: /list/,
    },
    {
      name: "a misaligned log pair list",
      run: log("1 0 0 2 1"),
      want: /aligned/,
    },
    {
      name: "an out-of-bounds log pair",
      run: log("1 0 0 112 1"),
      want: /string/,
    },
  ];
  it.each(rows)(
    "handles $name the same way as the full component",
    async (row) => {
      const component = await wrapText(
        `(module
        (import "$root" "log" (func $log (param i32 i32 i32 i32 i32)))
        (memory (export "memory") 1)
        (data (i32.const 48) "\\02")
        (data (i32.const 64) "\\00\\00\\00\\00\\ff\\ff\\00\\00\\02")
        (data (i32.const 80) "\\01\\00\\00\\00\\ff\\ff\\00\\00\\02")
        (data (i32.const 96) "\\01\\00\\00\\00\\70\\00\\00\\00\\02")
        (data (i32.const 112) "\\ff\\ff\\ff\\ff\\02")
        (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32)
          (i32.const ${row.room ?? 1024}))
        (func (export "run") (param i32 i32) (result i32)
          ${row.run ?? ""} (i32.const ${row.result ?? 32}))
        (func (export "cabi_post_run") (param i32) ${row.after ?? ""}))`,
        `package test:guest;
      world guest {
        enum log-level { debug, info, warn, error }
        import log: func(level: log-level, msg: string, kv: list<tuple<string, string>>);
        export run: async func(request: list<u8>) -> result<list<u8>, string>;
      }`,
      );
      const inner = await engine.load(component);
      const whole = await engine.load(withNonstandardLayout(component));

      const outcome = await observe(engine, inner, "request");

      expect(compiledKinds(engine).slice(-2)).toEqual(["inner", "component"]);
      expect(outcome.result).toMatch(row.want);
      expect(outcome).toEqual(await observe(engine, whole, "request"));
    },
  );
});
