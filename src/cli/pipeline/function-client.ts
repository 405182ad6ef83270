import { fromBinary } from "@bufbuild/protobuf";
import {
  Client,
  credentials,
  type Deadline,
  Metadata,
  status,
} from "@grpc/grpc-js";

import { errorText, escaped, quoted } from "../../common/errors.js";
import {
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../../gen/run_function_pb.js";
import { RenderError } from "../crossplane/error.js";
import { functionModuleHint } from "./functions.js";
import { DEEP_NESTING } from "../../util/formats/protobuf-decode.js";

/** Calls the functions of a pipeline. */
export interface FunctionClient {
  /**
   * Sends RunFunctionRequest bytes to a function.
   * @throws RenderError function-failed, answer-invalid
   */
  call(functionName: string, request: Uint8Array): Promise<RunFunctionResponse>;
  close(): Promise<void>;
}

const PACKAGES = [
  "apiextensions.fn.proto.v1",
  "apiextensions.fn.proto.v1beta1",
] as const;

/** Crossplane's fixed gRPC receive limit. */
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024;

/**
 * Creates a plaintext gRPC client for running functions. It falls back to v1beta1 if a function
 * does not implement v1.
 * @param targets gRPC targets by function name
 * @param deadline returns the deadline for a call that starts now
 * @param timeoutText the value of --timeout, for error messages
 */
export function createFunctionClient(
  targets: ReadonlyMap<string, string>,
  deadline: () => Date,
  timeoutText: string,
): FunctionClient {
  const clients = new Map<string, Client>();
  const clientFor = (target: string): Client => {
    const client = clients.get(target) ?? createGrpcClient(target);
    clients.set(target, client);
    return client;
  };

  return {
    async call(functionName, request) {
      const target = targets.get(functionName) ?? "";
      const outcome = await callWithFallback(
        clientFor(target),
        request,
        deadline(),
      );
      const functionText = `the function ${quoted(functionName)} at ${escaped(target.replace(/^dns:\/\/\//, ""))}`;
      if (outcome.kind === "error") {
        throw failure(functionName, functionText, outcome, timeoutText);
      }
      try {
        return fromBinary(
          RunFunctionResponseSchema,
          outcome.response,
          DEEP_NESTING,
        );
      } catch (thrown) {
        throw new RenderError(
          "answer-invalid",
          `${functionText} returned an invalid RunFunctionResponse: ${errorText(thrown)}`,
          { cause: thrown },
        );
      }
    },
    close() {
      for (const client of clients.values()) client.close();
      return Promise.resolve();
    },
  };
}

/** Creates a plaintext gRPC client with Crossplane's limit on the size of a response. */
export function createGrpcClient(target: string): Client {
  return new Client(target, credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
    "grpc.max_receive_message_length": MAX_RESPONSE_BYTES,
    "grpc.service_config_disable_resolution": 1,
    // Do not inherit another client's connection state: a different server may listen on the port
    // now.
    "grpc.use_local_subchannel_pool": 1,
  });
}

type Outcome =
  | { readonly kind: "ok"; readonly response: Uint8Array }
  | {
      readonly kind: "error";
      readonly code: status;
      readonly details: string;
    };

/** Calls RunFunction of v1, or else of v1beta1. Never rejects. */
export async function callWithFallback(
  client: Client,
  request: Uint8Array,
  deadline: Deadline,
): Promise<Outcome> {
  const [v1, v1beta1] = PACKAGES;
  const outcome = await callOne(client, v1, request, deadline);
  return outcome.kind === "error" && outcome.code === status.UNIMPLEMENTED
    ? callOne(client, v1beta1, request, deadline)
    : outcome;
}

function callOne(
  client: Client,
  packageName: string,
  request: Uint8Array,
  deadline: Deadline,
): Promise<Outcome> {
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      `/${packageName}.FunctionRunnerService/RunFunction`,
      (bytes: Uint8Array) => Buffer.from(bytes),
      (bytes) => bytes,
      request,
      new Metadata(),
      { deadline },
      (error, response) => {
        if (error !== null) {
          resolve({ kind: "error", code: error.code, details: error.details });
        } else {
          resolve({ kind: "ok", response: response ?? new Uint8Array() });
        }
      },
    );
  });
}

function failure(
  functionName: string,
  functionText: string,
  { code, details }: { code: status; details: string },
  timeoutText: string,
): RenderError {
  const reason = escaped(details.replace(EMPTY_NOTE, ""), 400);
  if (code === status.UNAVAILABLE) {
    return failed(
      `cannot reach ${functionText}: is it running with --insecure? (${reason}); or ${functionModuleHint(functionName)}`,
    );
  }
  if (code === status.DEADLINE_EXCEEDED) {
    return failed(
      `${functionText} did not respond within the --timeout of ${timeoutText}`,
    );
  }
  return failed(`${functionText} failed: ${status[code]}: ${reason}`);
}

/** The empty resolution note that grpc-js appends to its error details. */
const EMPTY_NOTE = /\.? *Resolution note: *$/u;

function failed(message: string): RenderError {
  return new RenderError("function-failed", message);
}
