import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  createLogCollector,
  messages,
  refusal,
  startEngine,
} from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";

/**
 * A component structured like componentize-py output: a main module, two shared libraries, a shim
 * module and a fixup module. It logs a line, and returns a result whose message has one letter for
 * each way of accessing a library. It traps on a non-empty request.
 */
function component({ library = "", fixup = "", end = "" } = {}) {
  const sharedLibrary = (name, letter) => `
    (core module $${name}
      (import "env" "memory" (memory 1))
      (import "env" "table" (table 1 funcref))
      (import "env" "${name}-table" (global $table-base i32))
      (import "env" "${name}-memory" (global $memory-base i32))
      (global $counter (mut i32) (i32.const 0))
      (global (export "address") i32 (i32.add (global.get $memory-base) (i32.const 1)))
      (data (global.get $memory-base) "?${letter}")
      (data $passive "${letter.toUpperCase()}")
      (elem (global.get $table-base) func $next)
      (func $next (export "next") (result i32)
        (global.set $counter (i32.add (global.get $counter) (i32.const 1)))
        (i32.add (i32.load8_u offset=1 (global.get $memory-base)) (global.get $counter)))
      (func (export "init") (param i32) (memory.init $passive (local.get 0) (i32.const 0) (i32.const 1)))
      (func $crash-${name} (export "crash") unreachable)
      ${library})
    (core instance $${name} (instantiate $${name} (with "env" (instance $main))))`;
  return assembleText(`(component
    (type $level' (enum "debug" "info" "warn" "error"))
    (import "log-level" (type $level (eq $level')))
    (import "log" (func $log (param "level" $level) (param "msg" string) (param "kv" (list (tuple string string)))))
    (import "wasi:random/random@0.2.0" (instance $random (export "get-random-u64" (func (result u64)))))
    (core module $shim
      (table (export "table") 1 1 funcref)
      (func (export "log") (param i32 i32 i32 i32 i32)
        (call_indirect (param i32 i32 i32 i32 i32)
          (local.get 0) (local.get 1) (local.get 2) (local.get 3) (local.get 4) (i32.const 0))))
    (core instance $shim (instantiate $shim))
    (core module $main
      (memory (export "memory") 2)
      (table (export "table") 8 funcref)
      (global (export "first-table") i32 (i32.const 2))
      (global (export "first-memory") i32 (i32.const 1000))
      (global (export "second-table") i32 (i32.const 5))
      (global (export "second-memory") i32 (i32.const 2000))
      ;; A RunFunctionResponse with one result, whose message is the next 6 bytes.
      (data (i32.const 128) "\\1a\\08\\12\\06")
      (func (export "realloc") (param i32 i32 i32 i32) (result i32) (i32.const 65536)))
    (core instance $main (instantiate $main))
    ${sharedLibrary("first", "a")}
    ${sharedLibrary("second", "m")}
    (core func $random (canon lower (func $random "get-random-u64")))
    (core module $program
      (import "env" "memory" (memory 1))
      (import "env" "table" (table 1 funcref))
      (import "first" "next" (func $next (result i32)))
      (import "second" "init" (func $init (param i32)))
      (import "second" "crash" (func $crash))
      (import "second" "address" (global $address i32))
      (import "shim" "log" (func $log (param i32 i32 i32 i32 i32)))
      (import "host" "random" (func $random (result i64)))
      (func (export "run") (param i32 i32) (result i32)
        (if (local.get 1) (then (call $crash)))
        (i32.store8 (i32.const 132) (call_indirect (result i32) (i32.const 2)))
        (i32.store8 (i32.const 133) (call $next))
        (i32.store8 (i32.const 134) (call_indirect (result i32) (i32.const 5)))
        (call $init (i32.const 135))
        (i32.store8 (i32.const 136) (i32.load8_u (global.get $address)))
        (i32.store8 (i32.const 137) (i32.add (i32.const 48) (i64.ne (call $random) (call $random))))
        (call $log (i32.const 1) (i32.const 132) (i32.const 6) (i32.const 0) (i32.const 0))
        (i32.store (i32.const 36) (i32.const 128))
        (i32.store (i32.const 40) (i32.const 10))
        (i32.const 32)))
    (core instance $program (instantiate $program
      (with "env" (instance $main)) (with "first" (instance $first)) (with "second" (instance $second))
      (with "shim" (instance $shim)) (with "host" (instance (export "random" (func $random))))))
    (core func $log (canon lower (func $log) (memory (core memory $main "memory"))))
    (core module $fixup
      (import "" "log" (func $log (param i32 i32 i32 i32 i32)))
      (import "" "table" (table 1 1 funcref))
      (import "env" "table" (table $shared 1 funcref))
      (import "first" "next" (func $next (result i32)))
      (elem (i32.const 0) func $log)
      ${fixup})
    (core instance (instantiate $fixup (with "env" (instance $main)) (with "first" (instance $first))
      (with "" (instance (export "log" (func $log)) (export "table" (table $shim "table"))))))
    ${end}
    (func (export "run") (param "request" (list u8)) (result (result (list u8) (error string)))
      (canon lift (core func $program "run")
        (memory (core memory $main "memory")) (realloc (core func $main "realloc")))))`);
}

const lastModule = (content) => `
  (core func $late (canon lower (func $random "get-random-u64")))
  (core module $last ${content})
  (core instance (instantiate $last (with "env" (instance $main)) (with "shim" (instance $shim))
    (with "host" (instance (export "random" (func $late))))))`;

const REPLACE_ENTRY = "(elem (table $shared) (i32.const 5) func $next)";

// `run` has no name, so a backtrace shows its index, which linking changes.
const LINKED = "crash-second < function 9";
const UNCHANGED = "crash-second < function 5";

describe("engine/compile/static-linking", () => {
  let engine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it.each([
    { with: "shared libraries", frame: LINKED },
    {
      with: "a module that replaces a table entry after the fixup",
      end: lastModule(`(import "env" "table" (table 1 funcref))
        (func $z (result i32) (i32.const 122)) (elem (i32.const 5) func $z)`),
      want: "bczMm1",
      frame: LINKED,
    },
    {
      with: "a fixup that also fills the libraries' table, and has unused code",
      fixup: `(func (drop (call $next))) ${REPLACE_ENTRY}`,
      want: "bcdMm1",
      frame: LINKED,
    },
    {
      with: "a module that overwrites a fixup's entry in the libraries' table",
      fixup: REPLACE_ENTRY,
      end: lastModule(`(import "env" "table" (table 1 funcref))
        (func $z (result i32) (i32.const 122)) (elem (i32.const 5) func $z)`),
      want: "bczMm1",
      frame: UNCHANGED,
    },
    {
      with: "a fixup that has a start function",
      fixup: "(func $start (drop (call $next))) (start $start)",
      want: "cdnMm1",
      frame: UNCHANGED,
    },
    {
      with: "a fixup that puts its own function in a table",
      fixup:
        "(func $z (result i32) (i32.const 122)) (elem (table $shared) (i32.const 5) func $z)",
      want: "bczMm1",
      frame: UNCHANGED,
    },
    {
      with: "a start function",
      library: "(func $start (drop (call $next))) (start $start)",
      want: "cdoMm1",
      frame: UNCHANGED,
    },
    {
      with: "a library that is instantiated twice",
      end: `(core instance (instantiate $second (with "env" (instance $main))))`,
      frame: UNCHANGED,
    },
    {
      with: "a module that overwrites the fixup table",
      end: lastModule(`(import "shim" "table" (table 1 1 funcref))
        (func $mute (param i32 i32 i32 i32 i32)) (elem (i32.const 0) func $mute)`),
      isMuted: true,
      frame: UNCHANGED,
    },
    {
      with: "a host function that is imported after the fixup",
      end: lastModule(`(import "host" "random" (func (result i64)))`),
      frame: UNCHANGED,
    },
    {
      with: "a constant expression that the linker cannot evaluate",
      library: "(global i32 (i32.mul (global.get $table-base) (i32.const 2)))",
      frame: UNCHANGED,
    },
  ])(
    "preserves the behaviour of a component with $with",
    async ({ want = "bcnMm1", frame, isMuted, ...parts }) => {
      const lease = await engine.load(await component(parts));
      const { logger, lines } = createLogCollector();

      const first = await engine.run(lease, { logger });
      const second = await engine.run(lease);
      const trap = await refusal(
        engine.run(lease, { request: Uint8Array.of(1) }),
      );

      expect([...messages(first), ...messages(second)]).toEqual([want, want]);
      expect(lines.flatMap(({ fields }) => fields["guest"] ?? [])).toEqual(
        isMuted ? [] : [want],
      );
      expect(trap.detail).toContain(frame);
    },
  );
});
