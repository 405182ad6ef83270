import { create, toBinary } from "@bufbuild/protobuf";

import { SMALL_MODULE_BYTES } from "../../src/engine/compile/compiler.js";
import {
  RunFunctionResponseSchema,
  Severity,
} from "../../src/gen/run_function_pb.js";
import { assembleText } from "./guests.js";
import { leb128 } from "./wasm-binary.js";

/** The number of functions in the interpreter of {@link interpreterModule}. */
export const INTERPRETER_FUNCTIONS = 200;

/**
 * A component with the same structure as the output of componentize-js and componentize-py, but
 * quick to compile. `script` changes only its data, memory size and globals, and `interpreter` (one
 * ASCII letter) only its code. It returns one result with the message `<script> <interpreter>`.
 */
export async function interpreterModule(
  script: string,
  interpreter = "a",
): Promise<Uint8Array> {
  const response = toBinary(
    RunFunctionResponseSchema,
    create(RunFunctionResponseSchema, {
      results: [{ severity: Severity.NORMAL, message: `${script} \0` }],
    }),
  );
  const data = Buffer.from(response).toString("hex").replace(/../gu, "\\$&");
  const letter = interpreter.charCodeAt(0);
  // Exports at short intervals limit how many cache keys depend on thread scheduling; see decision 0014.
  const functions = Array.from(
    { length: INTERPRETER_FUNCTIONS },
    (_, index) =>
      `(func ${index % 5 === 0 ? `(export "f${index}")` : ""} (param i32) (result i32) (i32.mul (local.get 0) (i32.const ${letter * 1000 + index})))`,
  );
  return padded(
    await assembleText(`(component
      (type $run-type (func async (param "request" (list u8)) (result (result (list u8) (error string)))))
      (core module $main
        (memory (export "memory") ${2 + script.length})
        (global (export "length") (mut i32) (i32.const ${response.length}))
        (data (i32.const 128) "${data}")
        (func (export "realloc") (param i32 i32 i32 i32) (result i32) (i32.const 65536)))
      (core module $interpreter
        (import "main" "memory" (memory 2))
        (import "main" "length" (global $length (mut i32)))
        ${functions.join("\n")}
        (func (export "run") (param i32 i32) (result i32)
          (local $last i32)
          ;; Adds to the last byte, so state that survives a run changes the next response.
          (local.set $last (i32.add (global.get $length) (i32.const 127)))
          (i32.store8 (local.get $last) (i32.add (i32.load8_u (local.get $last)) (i32.const ${letter})))
          (i32.store (i32.const 36) (i32.const 128))
          (i32.store (i32.const 40) (global.get $length))
          (i32.const 32)))
      (core instance $main (instantiate $main))
      (core instance $interpreter (instantiate $interpreter (with "main" (instance $main))))
      (func $run (type $run-type)
        (canon lift (core func $interpreter "run")
          (memory (core memory $main "memory")) (realloc (core func $main "realloc"))))
      (export "run" (func $run)))`),
  );
}

/** Appends a custom section, so that the engine treats the module as large. */
export function padded(module: Uint8Array): Uint8Array {
  const content = new Uint8Array(SMALL_MODULE_BYTES);
  const header = [0, ...leb128(content.length)];
  return Buffer.concat([module, Uint8Array.from(header), content]);
}
