import { toBinary } from "@bufbuild/protobuf";

import {
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../../src/gen/run_function_pb.js";
import { assembleText } from "./guests.js";

/** A module that returns the same response to every request. */
export async function moduleWithResponse(
  response: RunFunctionResponse,
): Promise<Uint8Array> {
  const bytes = toBinary(RunFunctionResponseSchema, response);
  const data = Buffer.from(bytes).toString("hex").replace(/../gu, "\\$&");
  return await assembleText(`(module
    (memory (export "memory") 2)
    (data (i32.const 16) "${data}")
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 65536))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      (i64.const 0x10_${bytes.length.toString(16).padStart(8, "0")})))`);
}
