/**
 * `--native` runs a function's own gRPC server in place of its module, which saves the build to
 * WebAssembly. The runtime still prepares the request and checks the response.
 */
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";

import { printable } from "../../../common/errors.js";
import type { Digest } from "../../../common/ports.js";
import type { Environment } from "../../../config/config.js";
import { EngineError, type RunRequest } from "../../../engine/index.js";
import {
  RunFunctionRequestSchema,
  type RunFunctionResponse,
} from "../../../gen/run_function_pb.js";
import type { ResolvedModule } from "../../../loader/index.js";
import { callFunction } from "../../../runtime/call.js";
import type { Runtime } from "../../../runtime/create.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { DEEP_NESTING } from "../../../util/formats/protobuf-decode.js";
import { readManifestBytes } from "../../common/find-module.js";
import {
  callWithFallback,
  createGrpcClient,
} from "../../pipeline/function-client.js";
import {
  type NativeServer,
  type NativeServerOptions,
  startNativeServer,
} from "./native-server.js";

export interface NativeFunction {
  /**
   * Starts the server on the first call that the runtime admits.
   * @param request RunFunctionRequest bytes
   * @throws ConfigError flag-invalid if the server does not start
   */
  call(request: Uint8Array): Promise<RunFunctionResponse>;
  /** Says what a call is waiting for. */
  readonly describeWait: () => string;
  close(): Promise<void>;
}

/** The module's name in messages. */
const DESCRIPTION = "(native)";
/** There is no module file to hash. */
const DIGEST: Digest = `sha256:${"0".repeat(64)}`;

/** @throws FileError; AdmissionError manifest-invalid */
export async function openNativeFunction(
  command: string,
  manifestFile: string | null,
  runtime: Runtime,
  env: Environment,
  onFailure: (thrown: unknown) => void,
  output: Pick<NativeServerOptions, "redact">,
): Promise<NativeFunction> {
  const manifest =
    manifestFile === null ? null : await readManifestBytes(manifestFile);
  const abi =
    manifest && runtime.admission.readModuleManifest(manifest, DESCRIPTION).abi;
  const found: ResolvedModule = {
    module: {
      digest: DIGEST,
      description: DESCRIPTION,
      locate: () => Promise.reject(new Error("--native has no module file")),
    },
    imageDigest: null,
    warning: null,
    readModuleManifest: () => Promise.resolve(manifest),
  };

  let describeWait = (): string => "waiting for --native's server";
  let server: Promise<NativeServer> | undefined;
  async function run(request: RunRequest): Promise<Uint8Array> {
    const variables = [...(request.stepEnv ?? []), ...request.env].map(
      ({ name, value }) => [name, value] as const,
    );
    server ??= startNativeServer(
      command,
      {
        ...env,
        ...Object.fromEntries(variables),
      },
      { ...output, onStart: (describe) => (describeWait = describe) },
    );
    const { address } = await server;
    describeWait = () =>
      `waiting for the response of --native's server on ${address}`;
    return await send(address, withConfigAsInput(request.bytes));
  }

  const runFunction = runtime.createFunction({
    admission: runtime.admission,
    onFailure,
    loader: { resolve: () => Promise.resolve(found) },
    engine: {
      load: () =>
        Promise.resolve({
          digest: DIGEST,
          description: DESCRIPTION,
          abi: abi ?? 1,
          signedBy: null,
          release: () => undefined,
        }),
      run: (_lease, request) => run(request),
    },
  });
  return {
    async call(request) {
      const response = await callFunction(runFunction, request);
      // The runtime turns every error into a fatal result, but a failed start is the command's error.
      await server;
      return response;
    },
    describeWait: () => describeWait(),
    async close() {
      const started = await server?.catch(() => undefined);
      await started?.stop();
    },
  };
}

/** In a module, the template's adapter does this. */
function withConfigAsInput(bytes: Uint8Array): Uint8Array {
  const request = fromBinary(RunFunctionRequestSchema, bytes, DEEP_NESTING);
  const config = request.input?.["config"];
  if (isJsonObject(config)) request.input = config;
  else delete request.input;
  return toBinary(RunFunctionRequestSchema, request);
}

/** @throws EngineError run-error, which becomes a fatal result as a module's error does */
async function send(address: string, request: Uint8Array): Promise<Uint8Array> {
  const client = createGrpcClient(address);
  // No deadline, so that the function can wait in a debugger.
  const outcome = await callWithFallback(client, request, Infinity);
  client.close();
  if (outcome.kind === "ok") return outcome.response;
  throw new EngineError(
    "run-error",
    `module ${DESCRIPTION} failed: ${status[outcome.code]}: ${printable(outcome.details, 1_000)}`,
  );
}
