import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import {
  messages,
  MiB,
  refusal,
  residentBytes,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";
import { collectGarbage } from "../../support/heap.js";

/** Each kind of trap, and the error that the caller gets. */
const traps = [
  {
    name: "a module executes unreachable",
    guest: "hostile/unreachable",
    want: /unreachable/,
  },
  {
    name: "a module divides by zero",
    guest: "hostile/div-zero",
    want: /integer divide by zero/,
  },
  {
    name: "an integer division overflows",
    guest: "hostile/int-overflow",
    want: /integer overflow/,
  },
  {
    name: "a module converts NaN to an integer",
    guest: "hostile/bad-conversion",
    want: /invalid conversion to integer/,
  },
  {
    name: "a module loads from an out-of-bounds address",
    guest: "hostile/load-oob",
    want: /out of bounds memory access/,
  },
  {
    name: "a module stores to an out-of-bounds address",
    guest: "hostile/store-oob",
    want: /out of bounds memory access/,
  },
  {
    name: "a module calls a null table entry",
    guest: "hostile/call-null",
    want: /uninitialized element/,
  },
  {
    name: "an indirect call has the wrong signature",
    guest: "hostile/call-bad-signature",
    want: /indirect call type mismatch/,
  },
  {
    name: "an indirect call is out of bounds",
    guest: "hostile/call-oob",
    want: /out of bounds table access/,
  },
  {
    name: "direct recursion overflows the stack",
    guest: "hostile/stack-overflow",
    want: /call stack exhausted/,
  },
];

const otherTraps = [
  {
    name: "indirect recursion overflows the stack",
    guest: "hostile/stack-overflow-table",
    want: /call stack exhausted/,
  },
  {
    name: "the start function traps",
    guest: "hostile/trap-start",
    want: /: while it was instantiated: .*unreachable/,
  },
  {
    name: "_initialize traps",
    guest: "hostile/trap-initialize",
    want: /: in _initialize: .*unreachable/,
  },
  {
    name: "wasmfn_alloc traps",
    guest: "hostile/trap-alloc",
    want: /unreachable/,
  },
  {
    name: "a data segment does not fit in memory",
    guest: "hostile/trap-data",
    want: /: while it was instantiated: .*out of bounds/,
  },
  {
    name: "the trapping function has control characters in its name",
    guest: "hostile/trap-named",
    want: /unreachable/,
  },
  {
    name: "a component executes unreachable",
    guest: "v2/unreachable",
    want: /unreachable/,
  },
  {
    name: "an async component exits without returning",
    guest: "v2/async-no-return",
    want: /./,
  },
  {
    name: "a component returns an invalid result discriminant",
    guest: "v2/bad-discriminant",
    want: /discriminant|variant/,
  },
  {
    name: "a component returns an error that is not UTF-8",
    guest: "v2/error-bad-utf8",
    want: /utf-?8/i,
  },
  {
    name: "a component returns an out-of-bounds response",
    guest: "v2/response-outside",
    want: /pointer|bounds/,
  },
  {
    name: "realloc returns an out-of-bounds pointer",
    guest: "v2/realloc-outside",
    want: /realloc|bounds|pointer/,
  },
];

describe("engine/run/traps", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it.each([...traps, ...otherTraps])(
    "reports the trap reason when $name",
    async ({ guest, want }) => {
      const error = await refusal(engine.call(guest));

      expect(error.code).toBe("run-trap");
      expect(error.message).toMatch(/^module Path module-\d+\.wasm failed: /);
      expect(error.message).toMatch(want);
      expect(error.detail ?? "").not.toMatch(/\p{Cc}/u);
    },
  );

  it("reveals no host addresses or paths in trap errors", async () => {
    const errors = await Promise.all(
      [...traps, ...otherTraps].map(({ guest }) => refusal(engine.call(guest))),
    );

    for (const { message, detail } of errors) {
      expect(`${message} ${detail ?? ""}`).not.toMatch(
        /0x[0-9a-f]{9,}|\/home\//,
      );
    }
  });

  it("survives 10,000 traps between successful runs without breaking V8's trap handling", async () => {
    expectV8Traps();
    const good = await engine.load("v1/hello");
    const goodComponent = await engine.load("v2/hello");
    const bad = await Promise.all(
      traps.map(async (row) => ({
        ...row,
        lease: await engine.load(row.guest),
      })),
    );
    // The heap and the pool grow by tens of MiB before they level off. A full garbage collection
    // shifts the measurement by as much, so one precedes each reading.
    for (let round = 0; round < 25; round++) await runTrapping(bad, 1_000);
    collectGarbage();
    const before = residentBytes();

    for (let round = 0; round < 10; round++) {
      await runTrapping(bad, 1_000);
      expect(messages(await engine.run(good))).toEqual(["hello world"]);
      expect(messages(await engine.run(goodComponent))).toEqual([
        "hello world",
      ]);
      expectV8Traps();
    }

    collectGarbage();
    expect(residentBytes() - before).toBeLessThan(64 * MiB);
    for (const { lease } of [
      ...bad,
      { lease: good },
      { lease: goodComponent },
    ]) {
      lease.release();
    }
  });

  async function runTrapping(
    bad: readonly { readonly lease: ModuleLease; readonly want: RegExp }[],
    runs: number,
  ): Promise<void> {
    const kinds = bad.length;
    const outcomes = await Promise.allSettled(
      Array.from({ length: runs }, (_, index) => {
        const lease = bad[index % kinds]?.lease;
        if (lease === undefined) throw new Error("no lease");
        return engine.run(lease);
      }),
    );
    outcomes.forEach((outcome, index) => {
      const reason: unknown =
        outcome.status === "rejected" ? outcome.reason : "a response";
      expect(reason).toMatchObject({ code: "run-trap" });
      expect(String(reason)).toMatch(bad[index % kinds]?.want ?? /^$/);
    });
  }
});

/**
 * `(memory 1) (export "load": i32.load (param))`, `(export "div": i32.div_s 1 (param))`. V8 detects
 * the out-of-bounds load through a signal that the sandbox also handles.
 */
const v8Module = Buffer.from(
  "0061736d0100000001060160017f017f030302000005030100010" +
    "70e02046c6f6164000003646976000" +
    "10a11020700200028020" +
    "00b0700410120006d0b",
  "hex",
);

/** Node's typings do not declare the WebAssembly global. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => {
    readonly exports: Readonly<Record<string, (value: number) => number>>;
  };
  readonly RuntimeError: new () => Error;
};

function expectV8Traps(): void {
  const { exports } = new WebAssembly.Instance(
    new WebAssembly.Module(v8Module),
  );
  const { load, div } = exports;
  for (let round = 0; round < 100; round++) {
    expect(() => load?.(0x7fffffff)).toThrow(WebAssembly.RuntimeError);
    expect(() => div?.(0)).toThrow(WebAssembly.RuntimeError);
  }
  expect(load?.(0)).toBe(0);
  expect(div?.(1)).toBe(1);
}
