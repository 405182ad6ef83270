import * as fc from "fast-check";
import { beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";

const GO = '(@producers (language "Go" "go1.26"))';
const YIELD =
  '(import "wasi_snapshot_preview1" "sched_yield" (func (result i32)))';

const segment = fc.record({
  offset: fc.integer({ min: 6, max: 30 }),
  text: fc.stringMatching(/^[a-z]{0,8}$/u),
  isPassive: fc.boolean(),
  /** The length of a `memory.init`, which traps beyond a passive segment and for an active one. */
  copied: fc.option(fc.nat(2), { freq: 2 }),
});
const shape = fc.record({
  segments: fc.array(segment, { maxLength: 4 }),
  imports: fc.nat(2),
  maxPages: fc.constantFrom("", "1", "2"),
  hasStart: fc.constantFrom(false, false, false, true),
});

/** Responds with 32 bytes that depend on its data, its start function and its memory's maximum. */
function moduleText(
  { segments, imports, maxPages, hasStart },
  producers: string,
): string {
  const data = segments.map(
    ({ isPassive, offset, text }) =>
      `(data ${isPassive ? "" : `(i32.const ${offset})`} "${text}")`,
  );
  const copies = segments.map(({ copied, offset }, index) =>
    copied === null
      ? ""
      : `(memory.init ${index + 1} (i32.const ${offset}) (i32.const 0) (i32.const ${copied}))`,
  );
  return `(module ${producers} ${YIELD.repeat(imports)}
    (memory (export "memory") 1 ${maxPages})
    (global $letter (mut i32) (i32.const 66))
    (data (i32.const 0) "\\1a\\24\\08\\03\\12\\20${".".repeat(32)}") ${data.join(" ")}
    (func $start (global.set $letter (i32.const 76))) ${hasStart ? "(start $start)" : ""}
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      ${copies.join(" ")}
      (i32.store8 (i32.const 6) (i32.add (global.get $letter) (memory.grow (i32.const 1))))
      (i64.const 38)))`;
}

describe("separating a Go module's code from its state", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine({ snapshots: false });
    return () => engine.close();
  });

  async function outcomeOf(text: string): Promise<string> {
    const lease = await engine.load(await assembleText(text));
    return await engine
      .run(lease)
      .then((response) => messages(response).join())
      .catch(({ code }) => code)
      .finally(() => lease.release());
  }

  it("preserves the behaviour of generated modules", async () => {
    await fc.assert(
      fc.property(shape, async (generated) => {
        const expected = await outcomeOf(moduleText(generated, ""));

        expect(expected).toMatch(/^(?:[ACKM][a-z.]{31}|run-trap)$/u);
        expect(await outcomeOf(moduleText(generated, GO))).toBe(expected);
      }),
    );
  });
});
