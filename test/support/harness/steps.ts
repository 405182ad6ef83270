import {
  create,
  fromBinary,
  toBinary,
  type JsonObject,
} from "@bufbuild/protobuf";
import type { ChannelCredentials, ChannelOptions } from "@grpc/grpc-js";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
  type RunFunctionResponse,
} from "../../../src/gen/run_function_pb.js";
import { connectFunction } from "./client.js";

/** The fields of a Composition step and its XR from which a request is built. */
export interface Step {
  readonly module: JsonObject;
  readonly compositionPolicy?: string;
  /** The XR's spec. */
  readonly spec?: JsonObject;
  /** The XR's namespace. Default: team-a. */
  readonly namespace?: string;
  readonly limits?: JsonObject;
  readonly responseCache?: JsonObject;
  /** Step credentials by name, each a map from keys to string values. */
  readonly credentials?: Readonly<
    Record<string, Readonly<Record<string, string>>>
  >;
}

/** The function's response for a step. */
export interface StepResponse {
  /** The result messages in order. Warnings and fatal results are prefixed with their severity. */
  readonly messages: readonly string[];
  readonly response: RunFunctionResponse;
  /** The raw response bytes. */
  readonly bytes: Buffer;
}

/** Calls a function as Crossplane does. */
export interface Caller {
  /** @param deadlineMs the call's timeout; by default 2 minutes, as in Crossplane */
  call(step: Step, deadlineMs?: number): Promise<StepResponse>;
  close(): void;
}

const DEADLINE_MS = 120_000;

/** @param address `host:port` */
export function connect(
  address: string,
  security?: ChannelCredentials,
  options?: ChannelOptions,
): Caller {
  const client = connectFunction(address, security, options);
  return {
    async call(step, deadlineMs = DEADLINE_MS) {
      const bytes = await client.call(requestOf(step), { deadlineMs });
      const response = fromBinary(RunFunctionResponseSchema, bytes);
      return { messages: messagesIn(response), response, bytes };
    },
    close: () => client.close(),
  };
}

function requestOf({
  module,
  compositionPolicy,
  limits,
  responseCache,
  spec = {},
  namespace = "team-a",
  credentials = {},
}: Step): Buffer {
  const request = create(RunFunctionRequestSchema, {
    meta: { tag: "c0ffee" },
    input: {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module,
      ...(limits && { limits }),
      ...(responseCache && { responseCache }),
      ...(compositionPolicy === undefined ? {} : { compositionPolicy }),
    },
    observed: {
      composite: {
        resource: {
          apiVersion: "example.org/v1",
          kind: "XApp",
          metadata: { name: "app", namespace },
          spec,
        },
      },
    },
    credentials: Object.fromEntries(
      Object.entries(credentials).map(([name, data]) => [name, secret(data)]),
    ),
  });
  return Buffer.from(toBinary(RunFunctionRequestSchema, request));
}

function secret(data: Readonly<Record<string, string>>) {
  const bytes = Object.entries(data).map(([key, text]): [string, Buffer] => [
    key,
    Buffer.from(text),
  ]);
  return {
    source: {
      case: "credentialData" as const,
      value: { data: Object.fromEntries(bytes) },
    },
  };
}

function messagesIn({ results }: RunFunctionResponse): string[] {
  return results.map(
    ({ severity, message }) => `${PREFIXES[severity] ?? "?"}${message}`,
  );
}

const PREFIXES: Readonly<Record<number, string>> = {
  [Severity.NORMAL]: "",
  [Severity.WARNING]: "WARNING: ",
  [Severity.FATAL]: "FATAL: ",
};
