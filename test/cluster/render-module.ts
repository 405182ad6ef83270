/** A module that reports its request in a result, so that a cluster's event and `render -r` both show it. */
import { fromBinary, fromJson, toBinary, toJson } from "@bufbuild/protobuf";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../src/gen/run_function_pb.js";
import { assembleText } from "../support/guests.js";

export const NAMESPACE = "function-wasm-test-render";

const configMap = { apiVersion: "v1", kind: "ConfigMap" };
const RESPONSE = {
  context: { "example.org/seen": true },
  desired: {
    composite: { resource: { status: { phase: "composed" } } },
    resources: {
      note: {
        ready: "READY_TRUE",
        resource: {
          ...configMap,
          metadata: { generateName: "note-", namespace: NAMESPACE },
          data: { a: "b" },
        },
      },
    },
  },
};
const REQUIREMENTS = {
  resources: {
    missing: { ...configMap, namespace: NAMESPACE, matchName: "missing" },
    labelled: {
      ...configMap,
      namespace: NAMESPACE,
      matchLabels: { labels: { role: "settings" } },
    },
  },
};

/** @param composes false for an Operation, which cannot generate names */
export function reportingModule(composes: boolean): Promise<Uint8Array> {
  const { context } = RESPONSE;
  const fixed = toBinary(
    RunFunctionResponseSchema,
    fromJson(RunFunctionResponseSchema, {
      ...(composes ? RESPONSE : { context }),
      requirements: REQUIREMENTS,
    }),
  );
  // A Result with SEVERITY_NORMAL follows. The module fills in both lengths, as varints of three bytes.
  const head = Buffer.concat([
    fixed,
    Buffer.from("1a000000080312000000", "hex"),
  ]);
  return assembleText(`(module
    (memory (export "memory") 32)
    (data (i32.const 0) "${head.toString("hex").replace(/../gu, "\\$&")}")
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 0x180000))
    (func $varint (param $at i32) (param $n i32)
      (i32.store8 (local.get $at) (i32.or (local.get $n) (i32.const 128)))
      (i32.store8 offset=1 (local.get $at) (i32.or (i32.shr_u (local.get $n) (i32.const 7)) (i32.const 128)))
      (i32.store8 offset=2 (local.get $at) (i32.shr_u (local.get $n) (i32.const 14))))
    (func (export "wasmfn_run") (param $request i32) (param $size i32) (result i64)
      (local $at i32) (local $byte i32)
      (loop $next
        (local.set $byte (i32.load8_u (i32.add (local.get $request) (i32.shr_u (local.get $at) (i32.const 1)))))
        (i32.store8 offset=${head.length} (local.get $at) (i32.add (i32.const 97) (i32.shr_u (local.get $byte) (i32.const 4))))
        (i32.store8 offset=${head.length + 1} (local.get $at) (i32.add (i32.const 97) (i32.and (local.get $byte) (i32.const 15))))
        (local.set $at (i32.add (local.get $at) (i32.const 2)))
        (br_if $next (i32.lt_u (local.get $at) (i32.shl (local.get $size) (i32.const 1)))))
      (call $varint (i32.const ${fixed.length + 1}) (i32.add (local.get $at) (i32.const 6)))
      (call $varint (i32.const ${fixed.length + 7}) (local.get $at))
      (i64.extend_i32_u (i32.add (local.get $at) (i32.const ${head.length})))))`);
}

/** The step and request in an event's message. Null for another event. */
export function reportedRequest(message: string) {
  const [, step, letters] =
    /^Pipeline step "(\w+)": ([a-p]+)$/u.exec(message) ?? [];
  if (letters === undefined) return null;
  const hex = letters.replace(/./gu, (letter) =>
    (letter.charCodeAt(0) - 97).toString(16),
  );
  const request = fromBinary(RunFunctionRequestSchema, Buffer.from(hex, "hex"));
  return { step, request: toJson(RunFunctionRequestSchema, request) };
}
