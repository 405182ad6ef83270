/** A tiny module that shows which XR it received, by copying it into a composed resource. */
import { fromJson, toBinary } from "@bufbuild/protobuf";
import { StructSchema } from "@bufbuild/protobuf/wkt";

import { assembleText } from "../../support/guests.js";

export const COPY_TYPE = { apiVersion: "example.org/v1", kind: "Copy" };

/**
 * Composes the resource `copy`, with the XR in its field `xr`. It wraps the XR's bytes in place,
 * from the inside out. The XR must have between 128 bytes and 16 kB.
 */
export function copyModule(): Promise<Uint8Array> {
  const prepend = (bytes: Uint8Array) =>
    [...bytes]
      .reverse()
      .map((byte) => `(call $prepend (i32.const ${byte}))`)
      .join(" ");
  const mapKey = (key: string) =>
    prepend(Buffer.from([0x0a, key.length, ...Buffer.from(key)]));
  const wrap = (field: number) => `(call $wrap (i32.const ${field * 8 + 2}))`;
  const enter = (field: number) => `(call $enter (i32.const ${field * 8 + 2}))`;

  return assembleText(`(module
    (memory (export "memory") 4)
    (global $start (mut i32) (i32.const 0))
    (global $end (mut i32) (i32.const 0))

    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))

    (func $next (result i32)
      (i32.load8_u (global.get $start))
      (global.set $start (i32.add (global.get $start) (i32.const 1))))

    ;; Narrows $start..$end to a field of that message. All fields are length-delimited.
    (func $enter (param $wanted i32)
      (local $tag i32) (local $length i32) (local $shift i32) (local $byte i32)
      (loop $fields
        (local.set $tag (call $next))
        (local.set $length (local.tee $shift (i32.const 0)))
        (loop $varint
          (local.set $byte (call $next))
          (local.set $length (i32.or (local.get $length)
            (i32.shl (i32.and (local.get $byte) (i32.const 127)) (local.get $shift))))
          (local.set $shift (i32.add (local.get $shift) (i32.const 7)))
          (br_if $varint (i32.ge_u (local.get $byte) (i32.const 128))))
        (global.set $end (i32.add (global.get $start) (local.get $length)))
        (if (i32.ne (local.get $tag) (local.get $wanted))
          (then (global.set $start (global.get $end)) (br $fields)))))

    (func $length (result i32) (i32.sub (global.get $end) (global.get $start)))

    (func $prepend (param $byte i32)
      (global.set $start (i32.sub (global.get $start) (i32.const 1)))
      (i32.store8 (global.get $start) (local.get $byte)))

    ;; Makes $start..$end a field of a new message.
    (func $wrap (param $tag i32)
      (local $length i32)
      (local.set $length (call $length))
      (call $prepend (i32.shr_u (local.get $length) (i32.const 7)))
      (call $prepend (i32.or (local.get $length) (i32.const 128)))
      (call $prepend (local.get $tag)))

    (func (export "wasmfn_run") (param $request i32) (param i32) (result i64)
      (global.set $start (local.get $request))
      ;; observed.composite.resource
      ${enter(2)} ${enter(1)} ${enter(1)}
      ;; The entry "xr" of a Struct, after the type.
      ${wrap(5)} ${wrap(2)} ${mapKey("xr")} ${wrap(1)}
      ${prepend(toBinary(StructSchema, fromJson(StructSchema, COPY_TYPE)))}
      ;; desired.resources["copy"].resource
      ${wrap(1)} ${wrap(2)} ${mapKey("copy")} ${wrap(2)} ${wrap(2)}
      (i64.or (i64.shl (i64.extend_i32_u (global.get $start)) (i64.const 32))
              (i64.extend_i32_u (call $length)))))`);
}
