import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import { assembleText } from "./guests.js";

type Response = MessageInitShape<typeof RunFunctionResponseSchema>;

/**
 * An ABI v1 module with a fixed response, and a second response for requests that contain the text
 * `when`.
 */
export function cannedModule(
  response: Response,
  { when = "", then = response }: { when?: string; then?: Response } = {},
): Promise<Uint8Array> {
  const encode = (one: Response) =>
    toBinary(RunFunctionResponseSchema, create(RunFunctionResponseSchema, one));
  const [usual, special] = [encode(response), encode(then)];
  const needle = Buffer.from(when);
  const data = (address: number, bytes: Uint8Array) =>
    `(data (i32.const ${address}) "${Buffer.from(bytes).toString("hex").replace(/../gu, "\\$&")}")`;
  const result = (address: number, bytes: Uint8Array) =>
    `(i64.const ${(BigInt(address) << 32n) | BigInt(bytes.length)})`;
  return assembleText(`(module
    (memory (export "memory") 17)
    ${data(0, needle)} ${data(1024, usual)} ${data(32768, special)}
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 65536))
    (func (export "wasmfn_run") (param $at i32) (param $left i32) (result i64)
      (local $same i32)
      (loop $search
        (local.set $same (i32.const 0))
        (loop $compare
          (if (i32.eq (local.get $same) (i32.const ${needle.length}))
            (then (return ${result(32768, special)})))
          (if (i32.eq (i32.load8_u (local.get $same))
                      (i32.load8_u (i32.add (local.get $at) (local.get $same))))
            (then (local.set $same (i32.add (local.get $same) (i32.const 1))) (br $compare))))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br_if $search (local.tee $left (i32.sub (local.get $left) (i32.const 1)))))
      ${result(1024, usual)}))`);
}

/** A response whose desired state is one ConfigMap with this data. */
export function desiring(
  data: Record<string, string>,
  metadata = {},
): Response {
  const resource = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
  return { desired: { resources: { main: { resource, ready: 1 } } } };
}

/**
 * A module that echoes the request without its first field, `meta`, because a complete request
 * `meta` is not valid in a response.
 */
export function echoWithoutMeta(): Promise<Uint8Array> {
  return assembleText(`(module
      (memory (export "memory") 1)
      (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 8))
      (func (export "wasmfn_run") (param i32) (param $length i32) (result i64)
        (local $skip i64)
        (local.set $skip (i64.add (i64.load8_u (i32.const 9)) (i64.const 2)))
        (i64.or (i64.shl (i64.add (local.get $skip) (i64.const 8)) (i64.const 32))
                (i64.sub (i64.extend_i32_u (local.get $length)) (local.get $skip)))))`);
}

/** A module that grows to this size, or traps if it cannot, and then sleeps. */
export function workload({ ms = 0, mebibytes = 1 }) {
  return assembleText(`(module
    (import "wasi_snapshot_preview1" "poll_oneoff" (func $poll (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") 1)
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      (if (i32.lt_s (memory.grow (i32.const ${mebibytes * 16 - 1})) (i32.const 0)) (then unreachable))
      ;; A subscription to the monotonic clock.
      (i32.store (i32.const 16) (i32.const 1))
      (i64.store (i32.const 24) (i64.const ${ms * 1e6}))
      (drop (call $poll (i32.const 0) (i32.const 64) (i32.const 1) (i32.const 128)))
      (i64.const 0)))`);
}
