import {
  status,
  type sendUnaryData,
  type ServerInterceptingCall,
  type ServerInterceptor,
  type ServerUnaryCall,
  type ServiceDefinition,
} from "@grpc/grpc-js";

import {
  createRequestScope,
  type CancellableScope,
} from "../../common/request-scope.js";
import { compressedDetails, expectedEncoding } from "./grpc-encoding.js";
import {
  deadlineAtMs,
  expectedTimeout,
  invalidTimeoutDetails,
} from "./grpc-timeout.js";
import type { RunFunction } from "../run-function.js";

/** The two names of the function service. Crossplane up to 1.16 calls only v1beta1. */
export const serviceNames = [
  "apiextensions.fn.proto.v1.FunctionRunnerService",
  "apiextensions.fn.proto.v1beta1.FunctionRunnerService",
] as const;

export function isRunFunction(path: string | undefined): boolean {
  return path !== undefined && paths.has(path);
}

const paths: ReadonlySet<string> = new Set(serviceNames.map(pathOf));

function pathOf(serviceName: string): string {
  return `/${serviceName}/RunFunction`;
}

/** A unary call with undecoded request and response bytes. */
export type RawUnaryCall = ServerUnaryCall<Buffer, Uint8Array>;

/** Defines the service under one of its {@link serviceNames}, with messages as raw bytes. */
export function rawServiceDefinition(serviceName: string): ServiceDefinition {
  return {
    RunFunction: {
      path: pathOf(serviceName),
      requestStream: false,
      responseStream: false,
      requestSerialize: asBuffer,
      requestDeserialize: (bytes: Buffer) => bytes,
      responseSerialize: asBuffer,
      responseDeserialize: (bytes: Buffer) => bytes,
    },
  };
}

/** Tracks calls in progress. */
export interface CallTracker {
  /** Cancels every call in progress. */
  cancelAll(): void;
  readonly handle: (
    call: RawUnaryCall,
    callback: sendUnaryData<Uint8Array>,
  ) => void;
}

/**
 * Adapts gRPC calls to {@link RunFunction}: passes in the deadline and cancellation, and sends the
 * response or status.
 * @param onClosed receives the size of a closed call's request plus its response
 */
export function createCallTracker(
  runFunction: RunFunction,
  onClosed: (bytes: number) => void,
): CallTracker {
  const open = new Set<CancellableScope>();

  async function handle(
    call: RawUnaryCall,
    callback: sendUnaryData<Uint8Array>,
  ): Promise<void> {
    const scope = createRequestScope({
      deadlineAtMs: deadlineAtMs(call.metadata),
    });
    const cancel = () => scope.cancel();
    call.once("cancelled", cancel);
    open.add(scope);
    try {
      const outcome = await runFunction(call.request, scope);
      const response = outcome.kind === "response" ? outcome : undefined;
      const bytes = call.request.length + (response?.bytes.length ?? 0);
      const onSent = response?.onSent;
      whenClosed(call, () => {
        onSent?.();
        onClosed(bytes);
      });
      switch (outcome.kind) {
        case "response":
          callback(null, outcome.bytes);
          return;
        case "malformed":
          callback({
            code: status.INVALID_ARGUMENT,
            details: `the request is ${outcome.message}`,
          });
          return;
        case "cancelled":
          callback({ code: status.CANCELLED, details: "cancelled" });
      }
    } finally {
      call.off("cancelled", cancel);
      open.delete(scope);
    }
  }

  return {
    handle: (call, callback) => void handle(call, callback),
    cancelAll() {
      for (const scope of open) scope.cancel();
    },
  };
}

/** grpc-js emits `cancelled` for every call that ends, also after it has sent a response. */
function whenClosed(call: RawUnaryCall, listener: () => void): void {
  if (call.cancelled) listener();
  else call.once("cancelled", listener);
}

/**
 * Rewrites four grpc-js statuses. An oversized request names the flag to raise. A malformed timeout
 * and a compressed message become INVALID_ARGUMENT. So does UNIMPLEMENTED on a served method,
 * because Crossplane would retry the same request on the other service.
 */
export const rewriteStatuses: ServerInterceptor = (_method, call) => {
  // Patch the call itself: interceptor responders do not see statuses that grpc-js sends on its
  // own.
  const send = call.sendStatus.bind(call);
  call.sendStatus = (original) => {
    const details = original.details;
    if (
      original.code === status.RESOURCE_EXHAUSTED &&
      details.startsWith("Received message")
    ) {
      return send({
        ...original,
        details: `${details}: raise --max-recv-message-size`,
      });
    }
    if (details.startsWith(invalidTimeoutDetails)) {
      return send({
        ...original,
        code: status.INVALID_ARGUMENT,
        details: expectedTimeout,
      });
    }
    if (details === compressedDetails) {
      return send({
        ...original,
        code: status.INVALID_ARGUMENT,
        details: expectedEncoding,
      });
    }
    if (original.code === status.UNIMPLEMENTED) {
      return send({ ...original, code: status.INVALID_ARGUMENT });
    }
    return send(original);
  };
  // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- same methods; a wrapper would slow every call
  return call as ServerInterceptingCall;
};

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
