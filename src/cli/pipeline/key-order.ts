/** Crossplane sends the keys of a request's maps and objects in random order. */
import { toBinary } from "@bufbuild/protobuf";

import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../gen/run_function_pb.js";

/** Encodes with sorted keys, so that equal requests produce equal bytes. */
export function encodeSorted(request: RunFunctionRequest): Uint8Array {
  return toBinary(RunFunctionRequestSchema, withSortedKeys(request));
}

export function withSortedKeys(
  request: RunFunctionRequest,
): RunFunctionRequest {
  return rearranged(request, (keys) => keys.sort());
}

export function withReversedKeys(
  request: RunFunctionRequest,
): RunFunctionRequest {
  return rearranged(request, (keys) => keys.reverse());
}

function rearranged<T>(value: T, arrange: (keys: string[]) => string[]): T {
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return value;
  if (Array.isArray(value))
    return value.map((item: unknown) => rearranged(item, arrange)) as T;
  const members = value as Record<string, unknown>;
  return Object.fromEntries(
    arrange(Object.keys(members)).map((key) => [
      key,
      rearranged(members[key], arrange),
    ]),
  ) as T;
}
