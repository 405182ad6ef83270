/** Crossplane sends the keys of a request's maps and objects in random order. */
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";

import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  type State,
} from "../../gen/run_function_pb.js";
import { rearranged } from "../common/rearrange-keys.js";

/** Each order has a cache, because all calls of a pipeline share their largest part, the observed state. */
const ORDERS = {
  ascending: {
    arrange: (keys: string[]) => keys.sort(),
    encodedStates: new WeakMap<State, Uint8Array>(),
  },
  descending: {
    arrange: (keys: string[]) => keys.sort().reverse(),
    encodedStates: new WeakMap<State, Uint8Array>(),
  },
};

/** Encodes with sorted keys, so that equal requests produce equal bytes. */
export function encodeSorted(
  { meta, observed, ...rest }: RunFunctionRequest,
  order: keyof typeof ORDERS = "ascending",
): Uint8Array {
  const { arrange, encodedStates } = ORDERS[order];
  const encode = (fields: MessageInitShape<typeof RunFunctionRequestSchema>) =>
    toBinary(
      RunFunctionRequestSchema,
      rearranged(create(RunFunctionRequestSchema, fields), arrange),
    );
  // Concatenated messages merge. This is the order of their field numbers.
  const parts: Uint8Array[] = [encode({ meta })];
  if (observed !== undefined) {
    const bytes = encodedStates.get(observed) ?? encode({ observed });
    encodedStates.set(observed, bytes);
    parts.push(bytes);
  }
  return Buffer.concat([...parts, encode(rest)]);
}

export function withReversedKeys(
  request: RunFunctionRequest,
): RunFunctionRequest {
  return rearranged(request, (keys) => keys.reverse());
}
