/** Encodes the requests of the sweep, and the responses of its modules. */
import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import type { Json } from "../request.js";
import {
  type Chunks,
  encodeMessage,
  encodeStruct,
  field,
  mapEntry,
} from "./encode.js";
import { type Tree, treeOf } from "./tree.js";

const MODULE_RESULT = "the module ran";
export const MODULE_RAN = new RegExp(MODULE_RESULT, "u");
export const RESULTS = [{ severity: 3, message: MODULE_RESULT }];

export interface RequestParts {
  readonly meta: Chunks;
  readonly xr: Chunks;
  /** The composed resources, by name. */
  readonly observed?: Readonly<Record<string, Json>>;
  /** An encoded State. */
  readonly desired?: Chunks | undefined;
  /** The Input, without its type. */
  readonly input: Readonly<Record<string, Json>>;
  /** The Docker config of the step credential `pull`. */
  readonly pullSecret?: Buffer | null | undefined;
}

/** Encodes a RunFunctionRequest that begins with its `meta`, where the sweep's modules expect it. */
export function encodeRequest(parts: RequestParts): Buffer {
  const { meta, xr, observed = {}, desired, pullSecret } = parts;
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    ...parts.input,
  };
  const resources = Object.entries(observed).map(([name, resource]) =>
    mapEntry(2, name, field(1, encodeStruct(treeOf(resource)))),
  );
  const fields = [
    field(1, meta),
    field(2, field(1, field(1, xr)), ...resources),
    desired ? field(3, desired) : [],
    field(4, encodeStruct(treeOf(input))),
    pullSecret
      ? mapEntry(
          7,
          "pull",
          field(1, mapEntry(1, ".dockerconfigjson", pullSecret)),
        )
      : [],
  ];
  return Buffer.concat(fields.flat());
}

export function encodeResponse(response: Tree): Chunks {
  return encodeMessage(RunFunctionResponseSchema, response);
}
