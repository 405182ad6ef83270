/**
 * Adapts a request to the side that receives it. Its `input` is either the function's own or a
 * function-wasm Input. A module needs the latter, and a server the former.
 */
import { type JsonObject, toBinary } from "@bufbuild/protobuf";

import { findConfig, scanRequest } from "../../../../function/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../../gen/run_function_pb.js";
import type { Runtime } from "../../../../runtime/create.js";
import { isJsonObject } from "../../../../util/formats/json.js";
import { envFields } from "../../../common/env-option.js";
import type { FoundModule } from "../../../common/find-module.js";
import type { Pair } from "../../../common/options.js";
import { isWasmInput } from "../../../files/objects/steps.js";
import { convertedInput } from "../../../pipeline/function-modules.js";
import { pullCredentialOf } from "../../shared/pull-secret.js";
import {
  literalVariables,
  switchedInput,
} from "../../shared/switched-input.js";

/**
 * The request after migration: the function's own input becomes the module's `config`.
 * @param env the variables of `--env`, which replace the step's
 * @param isSwitch whether the module replaces a server, so that its step will get a policy
 */
export function moduleRequest(
  request: RunFunctionRequest,
  module: FoundModule,
  env: readonly Pair[] | undefined,
  isSwitch: boolean,
): RunFunctionRequest {
  const isConverted = isWasmInput(request.input);
  if (isConverted && env === undefined) return request;
  const own = request.input ?? null;
  if (isSwitch && !isConverted)
    return { ...request, input: switchedInput(own, module, env) };
  const input = isConverted ? own : convertedInput(own, module);
  const literal = env && literalVariables(env, module.manifest);
  return { ...request, input: { ...input, ...envFields(literal) } };
}

/**
 * The request before migration: the module's `config` becomes the function's own input, and the
 * credential that only pulls the module is removed.
 * @throws AdmissionError if the Input or the XR's `configFrom` field is invalid
 */
export function serverRequest(
  request: RunFunctionRequest,
  { admission }: Runtime,
): RunFunctionRequest {
  const { input = {}, ...rest } = request;
  if (!isWasmInput(input)) return request;
  const pullCredential = pullCredentialOf(input);
  const config =
    input["configFrom"] === undefined
      ? input["config"]
      : findConfig(
          scanRequest(toBinary(RunFunctionRequestSchema, request)),
          admission.readInput({ module: ANY_MODULE, ...input }),
        ).read();
  return {
    ...rest,
    ...(isJsonObject(config) && { input: config as JsonObject }),
    credentials: Object.fromEntries(
      Object.entries(request.credentials).filter(
        ([name]) => name !== pullCredential,
      ),
    ),
  };
}

/** A warm-up request's Input names no module. */
const ANY_MODULE = { type: "Path", path: "module.wasm" };
