import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  Server,
  ServerCredentials,
  type ServiceDefinition,
  type sendUnaryData,
  type ServerUnaryCall,
  type status,
} from "@grpc/grpc-js";

import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../../src/gen/run_function_pb.js";
import type { MessageInitShape } from "@bufbuild/protobuf";

/** Returns a fake function's response to one request. */
export type Script = (
  request: RunFunctionRequest,
  callNumber: number,
) =>
  MessageInitShape<typeof RunFunctionResponseSchema> | Uint8Array | GrpcError;

/** A gRPC error status, returned instead of a response. */
export interface GrpcError {
  readonly code: status;
  readonly details: string;
}

/** A running fake function and the requests that it received. */
export interface FunctionServer {
  readonly port: number;
  readonly requests: RunFunctionRequest[];
  close(): Promise<void>;
}

/** Starts a fake function that serves `script` over plaintext gRPC, as either `v1` or `v1beta1`. */
export async function serveFunction(
  script: Script,
  version: "v1" | "v1beta1" = "v1",
  fixedPort = 0,
): Promise<FunctionServer> {
  const requests: RunFunctionRequest[] = [];
  const server = new Server();
  server.addService(definition(version), {
    RunFunction(
      call: ServerUnaryCall<Uint8Array, Uint8Array>,
      callback: sendUnaryData<Uint8Array>,
    ) {
      const request = fromBinary(RunFunctionRequestSchema, call.request);
      requests.push(request);
      const response = script(request, requests.length);
      if ("code" in response) callback(response);
      else callback(null, encode(response));
    },
  });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync(
      `127.0.0.1:${fixedPort}`,
      ServerCredentials.createInsecure(),
      (error, bound) => {
        if (error === null) resolve(bound);
        else reject(error);
      },
    );
  });
  return {
    port,
    requests,
    close: () =>
      new Promise((resolve) => {
        server.forceShutdown();
        server.tryShutdown(() => resolve());
      }),
  };
}

function encode(response: Exclude<ReturnType<Script>, GrpcError>): Uint8Array {
  if (response instanceof Uint8Array) return response;
  const message: RunFunctionResponse = create(
    RunFunctionResponseSchema,
    response,
  );
  return toBinary(RunFunctionResponseSchema, message);
}

function definition(version: string): ServiceDefinition {
  return {
    RunFunction: {
      path: `/apiextensions.fn.proto.${version}.FunctionRunnerService/RunFunction`,
      requestStream: false,
      responseStream: false,
      requestSerialize: (bytes: Uint8Array) => Buffer.from(bytes),
      requestDeserialize: (bytes: Buffer) => bytes,
      responseSerialize: (bytes: Uint8Array) => Buffer.from(bytes),
      responseDeserialize: (bytes: Buffer) => bytes,
    },
  };
}
