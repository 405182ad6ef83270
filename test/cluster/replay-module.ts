/**
 * A tiny module that returns the bytes of a script in the XR's `spec.script`. It is compiled once
 * and can produce any response, including bytes that no SDK would write.
 *
 * A script is a string: `<role>`, instructions, and a full stop.
 *
 * | Instruction       | Effect                                                                 |
 * | ----------------- | ---------------------------------------------------------------------- |
 * | two letters a-p   | writes one byte                                                        |
 * | `*` and four bytes | writes that many "x", so that a large response fits into the XR       |
 * | `D`, `C`          | copies the request's desired state or context                          |
 * | `#`               | writes a checksum of the request's context, as eight letters           |
 * | `K`               | writes the KEPT_VALUE that the request contains, or else a random one  |
 * | `S`               | fails with SAW_SECRET if the request contains a planted secret         |
 */
import { fromJson, toBinary } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import { assembleText } from "../support/guests.js";
import { PLANTED_SECRET } from "../support/output/planted-secret.js";

/** Each role has its own module and script, so that one XR can drive three pipeline steps. */
export type Role = "before" | "hook" | "after";

/** The module's fatal result when it finds a planted secret. */
export const SAW_SECRET = "the request contains a planted secret";
/** Text in a response that the module replaces with the checksum of its context. */
export const CONTEXT_CHECKSUM = "#CONTEXT";
/** Text in a response that the module replaces with a value that it generates once. It is valid base64. */
export const KEPT_VALUE = "KEPTKEPTkeptkept";
const KEPT_PREFIX = KEPT_VALUE.slice(0, 8);
/** Matches the values that replace {@link KEPT_VALUE}. */
export const KEPT_VALUES = new RegExp(`${KEPT_PREFIX}[a-p]{8}`, "gu");
/** The only secret that the module recognizes, as text or in base64. */
export const SECRET = `${PLANTED_SECRET}-cluster`;

export interface ReplayOptions {
  copyDesired?: boolean;
  copyContext?: boolean;
  detectSecrets?: boolean;
}

/** A script that appends an encoded response to the copied fields. Protobuf decoders merge the two. */
export function replayScript(
  role: Role,
  response: Uint8Array,
  { copyDesired = true, copyContext = true, detectSecrets }: ReplayOptions = {},
): string {
  const instructions = Buffer.from(response)
    .toString("latin1")
    .split(new RegExp(`(x{16}x*|${CONTEXT_CHECKSUM}|${KEPT_VALUE})`, "u"))
    .map((part, index) => {
      if (index % 2 === 0)
        return letters(Buffer.from(part, "latin1").toString("hex"));
      if (part === CONTEXT_CHECKSUM) return "#";
      if (part === KEPT_VALUE) return "K";
      return `*${letters(part.length.toString(16).padStart(8, "0"))}`;
    });
  return [
    `<${role}>`,
    detectSecrets ? "S" : "",
    copyDesired ? "D" : "",
    copyContext ? "C" : "",
    ...instructions,
    ".",
  ].join("");
}

/** Encodes a RunFunctionResponse that is given in protobuf JSON. */
export function encodeResponse(response: object): Uint8Array {
  return toBinary(
    RunFunctionResponseSchema,
    fromJson(RunFunctionResponseSchema, response),
  );
}

function letters(hex: string): string {
  return hex.replace(/./gu, (digit) => "abcdefghijklmnop"[parseInt(digit, 16)]);
}

export function replayModule(role: Role): Promise<Uint8Array> {
  const segments: string[] = [];
  /** Stores a constant, and returns the instructions that push its address and length. */
  const constant = (value: string | Uint8Array) => {
    const bytes = Buffer.from(value);
    const address = `(i32.const ${256 * (segments.length + 1)})`;
    const text = bytes.toString("hex").replace(/../gu, "\\$&");
    segments.push(`(data ${address} "${text}")`);
    return `${address} (i32.const ${bytes.length})`;
  };
  const marker = constant(`<${role}>`);
  const keptPrefix = constant(KEPT_PREFIX);
  const secret = constant(SECRET);
  const encodedSecret = constant(Buffer.from(SECRET).toString("base64"));
  const sawSecret = constant(
    encodeResponse({
      results: [{ severity: "SEVERITY_FATAL", message: SAW_SECRET }],
    }),
  );
  const is = (instruction: string) =>
    `(i32.eq (local.get $instruction) (i32.const ${instruction.charCodeAt(0)}))`;

  return assembleText(`(module
    (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
    (memory (export "memory") 224)
    ${segments.join("\n")}
    ;; The request is at $request..$end, and the response at $end..$out.
    (global $request i32 (i32.const 65536))
    (global $end (mut i32) (i32.const 0))
    (global $out (mut i32) (i32.const 0))
    (global $script (mut i32) (i32.const 0))

    (func (export "wasmfn_alloc") (param i32) (result i32) (global.get $request))

    ;; Returns the address after the first occurrence of a text in the request, or 0.
    (func $find (param $text i32) (param $length i32) (result i32)
      (local $at i32) (local $same i32)
      (local.set $at (global.get $request))
      (loop $search
        (local.set $same (i32.const 0))
        (loop $compare
          (if (i32.eq (local.get $same) (local.get $length))
            (then (return (i32.add (local.get $at) (local.get $length)))))
          (if (i32.eq (i32.load8_u (i32.add (local.get $text) (local.get $same)))
                      (i32.load8_u (i32.add (local.get $at) (local.get $same))))
            (then (local.set $same (i32.add (local.get $same) (i32.const 1))) (br $compare))))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br_if $search (i32.lt_u (local.get $at) (global.get $end))))
      (i32.const 0))

    ;; Returns the address and length of a request field, without its tag. All fields are length-delimited.
    (func $field (param $number i32) (result i32 i32)
      (local $at i32) (local $start i32) (local $length i32) (local $shift i32) (local $byte i32)
      (local.set $at (global.get $request))
      (loop $fields
        (local.set $start (local.tee $at (i32.add (local.get $at) (i32.const 1))))
        (local.set $length (local.tee $shift (i32.const 0)))
        (loop $varint
          (local.set $byte (i32.load8_u (local.get $at)))
          (local.set $at (i32.add (local.get $at) (i32.const 1)))
          (local.set $length (i32.or (local.get $length)
            (i32.shl (i32.and (local.get $byte) (i32.const 127)) (local.get $shift))))
          (local.set $shift (i32.add (local.get $shift) (i32.const 7)))
          (br_if $varint (i32.ge_u (local.get $byte) (i32.const 128))))
        (local.set $at (i32.add (local.get $at) (local.get $length)))
        (if (i32.eq (i32.shr_u (i32.load8_u (i32.sub (local.get $start) (i32.const 1))) (i32.const 3))
                    (local.get $number))
          (then (return (local.get $start) (i32.sub (local.get $at) (local.get $start)))))
        (br_if $fields (i32.lt_u (local.get $at) (global.get $end))))
      ;; An absent field is empty: address 0 holds the length 0.
      (i32.const 0) (i32.const 1))

    (func $reserve (param $length i32) (result i32)
      (global.get $out)
      (global.set $out (i32.add (global.get $out) (local.get $length))))
    (func $writeByte (param $byte i32)
      (i32.store8 (call $reserve (i32.const 1)) (local.get $byte)))
    (func $write (param $from i32) (param $length i32)
      (memory.copy (call $reserve (local.get $length)) (local.get $from) (local.get $length)))

    ;; The order of the bytes does not matter, because maps arrive in random order.
    (func $writeChecksum (param $at i32) (param $left i32)
      (local $sum i64) (local $byte i64)
      (loop $bytes
        (local.set $byte (i64.mul (i64.load8_u (local.get $at)) (i64.const 0x9e3779b97f4a7c15)))
        (local.set $sum (i64.add (local.get $sum) (i64.mul (local.get $byte) (local.get $byte))))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br_if $bytes (local.tee $left (i32.sub (local.get $left) (i32.const 1)))))
      (call $writeLetters (local.get $sum)))
    (func $writeLetters (param $bits i64)
      (i64.store (call $reserve (i32.const 8))
        (i64.add (i64.and (local.get $bits) (i64.const 0x0f0f0f0f0f0f0f0f)) (i64.const 0x6161616161616161))))

    (func $writeKept
      (local $observed i32)
      (call $write ${keptPrefix})
      (if (local.tee $observed (call $find ${keptPrefix}))
        (then (call $write (local.get $observed) (i32.const 8)))
        (else
          (drop (call $random (i32.const 8) (i32.const 8)))
          (call $writeLetters (i64.load (i32.const 8))))))

    (func $next (result i32)
      (i32.load8_u (global.get $script))
      (global.set $script (i32.add (global.get $script) (i32.const 1))))
    ;; Appends the script's next letters to a number, as hexadecimal digits.
    (func $digits (param $number i32) (param $left i32) (result i32)
      (loop $letters
        (local.set $number (i32.or (i32.shl (local.get $number) (i32.const 4)) (i32.sub (call $next) (i32.const 97))))
        (br_if $letters (local.tee $left (i32.sub (local.get $left) (i32.const 1)))))
      (local.get $number))

    (func (export "wasmfn_run") (param i32) (param $length i32) (result i64)
      (local $instruction i32)
      (global.set $end (i32.add (global.get $request) (local.get $length)))
      (global.set $out (global.get $end))
      (global.set $script (call $find ${marker}))
      (if (i32.eqz (global.get $script)) (then unreachable))
      (loop $run
        (local.set $instruction (call $next))
        (if ${is("S")} (then
          (br_if $run (i32.eqz (i32.or (call $find ${secret}) (call $find ${encodedSecret}))))
          (call $write ${sawSecret})))
        (if ${is("D")} (then
          (call $writeByte (i32.const 0x12)) (call $write (call $field (i32.const 3))) (br $run)))
        (if ${is("C")} (then
          (call $writeByte (i32.const 0x22)) (call $write (call $field (i32.const 5))) (br $run)))
        (if ${is("#")} (then
          (call $writeChecksum (call $field (i32.const 5))) (br $run)))
        (if ${is("K")} (then (call $writeKept) (br $run)))
        (if ${is("*")} (then
          (local.set $length (call $digits (i32.const 0) (i32.const 8)))
          (memory.fill (call $reserve (local.get $length)) (i32.const 120) (local.get $length))
          (br $run)))
        (if (i32.ge_u (local.get $instruction) (i32.const 97)) (then
          (call $writeByte (call $digits (i32.sub (local.get $instruction) (i32.const 97)) (i32.const 1)))
          (br $run))))
      (i64.or (i64.shl (i64.extend_i32_u (global.get $end)) (i64.const 32))
              (i64.extend_i32_u (i32.sub (global.get $out) (global.get $end))))))`);
}
