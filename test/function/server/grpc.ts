/** Starts a gRPC server around a fake engine, and calls it. Both end with the test. */

import { fromBinary } from "@bufbuild/protobuf";
import {
  type Client,
  type ChannelCredentials,
  type ServiceError,
} from "@grpc/grpc-js";
import { onTestFinished } from "vitest";

import { type Engine } from "../../../src/engine/index.js";
import { createMetrics } from "../../../src/function/metrics/metrics.js";
import {
  startServer,
  type FunctionServer,
  type ServerOptions,
} from "../../../src/function/server/server.js";
import { bytesField } from "../../../src/function/protobuf/wire.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import {
  fakeEngine,
  pipelineAround,
  realClock,
  recordingLogger,
} from "../fixtures.js";
import {
  RUN_FUNCTION,
  callFunction,
  connectFunction,
} from "../../support/harness/client.js";

export const v1 = RUN_FUNCTION;
export const v1beta1 =
  "/apiextensions.fn.proto.v1beta1.FunctionRunnerService/RunFunction";

export async function serve(
  engine: Engine,
  options: Partial<ServerOptions> = {},
  clock = realClock,
): Promise<FunctionServer> {
  const { logger } = recordingLogger();
  const server = await startServer(
    {
      address: { host: "127.0.0.1", port: 0 },
      tlsCertsDir: null,
      maxReceiveBytes: 4 * 1024 * 1024,
      requestMemory: { admit: () => undefined },
      onMemoryFreed: () => undefined,
      maxConnectionAgeMs: 0,
      maxConnectionAgeGraceMs: 0,
      onTlsReload: () => undefined,
      onClientRefused: () => undefined,
      ...options,
    },
    pipelineAround(engine, { logger }),
    clock,
    logger,
    createMetrics().grpc,
  );
  onTestFinished(async () => {
    await server.drain(0);
  });
  return server;
}

export function clientOf(
  server: FunctionServer,
  creds?: ChannelCredentials,
  options = {},
): Client {
  const port = server.address.split(":").at(-1) ?? "";
  const client = connectFunction(`127.0.0.1:${port}`, creds, options).grpc;
  onTestFinished(() => client.close());
  return client;
}

export const call = callFunction;

export async function failure(
  promise: Promise<unknown>,
): Promise<ServiceError> {
  try {
    await promise;
  } catch (thrown) {
    return thrown as ServiceError;
  }
  throw new Error("the call succeeded");
}

export function decode(bytes: Uint8Array) {
  return fromBinary(RunFunctionResponseSchema, bytes);
}

export const echoEngine = () =>
  fakeEngine(({ bytes }) => Promise.resolve(bytesField(1023, bytes)));
