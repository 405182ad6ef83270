/** A function's own gRPC server, as one side of a comparison. */
import { once } from "node:events";
import { createConnection } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { fromBinary } from "@bufbuild/protobuf";
import { type Client, connectivityState, status } from "@grpc/grpc-js";

import {
  errnoOf,
  errorText,
  escaped,
  printable,
  quoted,
} from "../../../../common/errors.js";
import type { Clock } from "../../../../common/ports.js";
import { ConfigError } from "../../../../config/config.js";
import {
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../../../../gen/run_function_pb.js";
import { DEEP_NESTING } from "../../../../util/formats/protobuf-decode.js";
import { RenderError } from "../../../crossplane/error.js";
import {
  callWithFallback,
  createGrpcClient,
} from "../../../pipeline/function-client.js";
import { parseTarget } from "../../../pipeline/functions.js";
import { type FunctionServer, SCHEME } from "../versions.js";

/** A call that returned no response. */
export class ServerFailure extends RenderError {
  /** The function's error message. Null if the call did not complete, so the result is unknown. */
  readonly functionError: string | null;

  constructor(message: string, functionError: string | null = null) {
    super("function-failed", message);
    this.functionError = functionError;
  }
}

const CALL_TIMEOUT_SECONDS = 60;
const CONNECT_TIMEOUT_MS = 10_000;
const RESTART_TIMEOUT_MS = 10_000;
const RECONNECT_DELAY_MS = 200;

/**
 * Connects to the server at `grpc://host:port`.
 * @param argument the argument's name in error messages
 * @param restart starts the server again after a crash
 * @throws ConfigError flag-invalid
 */
export async function openFunctionServer(
  text: string,
  argument: string,
  clock: Clock,
  restart?: () => Promise<void>,
): Promise<FunctionServer> {
  const refuse = (problem: string) =>
    new ConfigError("flag-invalid", `${argument}: ${problem}`);
  const target = text.startsWith(SCHEME)
    ? parseTarget(text.slice(SCHEME.length))
    : null;
  if (target === null)
    throw refuse(`expected ${SCHEME}host:port, got ${quoted(text, 1_000)}`);
  const name = escaped(text, 1_000);
  let client = await connect(target, clock);
  if (client === null)
    throw refuse(`cannot connect to ${name}: ${await whyNoConnection(target)}`);
  /** The request during which the connection was lost. */
  let lostDuring = "";

  async function reconnect(): Promise<Client | null> {
    const deadlineMs = clock.monotonicMs() + RESTART_TIMEOUT_MS;
    let next = null;
    while (next === null && clock.monotonicMs() < deadlineMs) {
      await sleep(RECONNECT_DELAY_MS);
      next = await connect(target ?? "", clock);
    }
    return next;
  }

  return {
    name,
    target,
    async call(request, label, onResponse) {
      if (client === null)
        throw new ServerFailure(
          `${name} has not restarted since it closed the connection during ${lostDuring}`,
        );
      const deadlineMs = clock.nowMs() + CALL_TIMEOUT_SECONDS * 1_000;
      const startedAtMs = clock.monotonicMs();
      const outcome = await callWithFallback(client, request, deadlineMs);
      if (outcome.kind === "ok") {
        onResponse(clock.monotonicMs() - startedAtMs);
        return decode(outcome.response, name);
      }
      const { code, details } = outcome;
      if (code === status.UNIMPLEMENTED)
        throw refuse(`${name} does not serve RunFunction, expected a function`);
      if (code === status.DEADLINE_EXCEEDED)
        throw new ServerFailure(
          `${name} did not respond within ${CALL_TIMEOUT_SECONDS}s`,
        );
      if (code !== status.UNAVAILABLE && code !== status.CANCELLED)
        throw new ServerFailure(
          `gRPC status ${status[code]}: ${details}`,
          details,
        );
      lostDuring = label;
      client.close();
      await restart?.();
      client = await reconnect();
      throw new ServerFailure(
        `${name} closed the connection, and probably crashed (${status[code]}: ${printable(details, 200)})`,
      );
    },
    close: () => client?.close(),
  };
}

/** Returns null if the first connection attempt fails. */
async function connect(target: string, clock: Clock): Promise<Client | null> {
  const client = createGrpcClient(target);
  const channel = client.getChannel();
  const deadlineMs = clock.nowMs() + CONNECT_TIMEOUT_MS;
  const changed = (state: connectivityState) =>
    new Promise<boolean>((resolve) => {
      channel.watchConnectivityState(state, deadlineMs, (error) => {
        resolve(error === undefined);
      });
    });
  for (;;) {
    const state = channel.getConnectivityState(true);
    if (state === connectivityState.READY) return client;
    if (state === connectivityState.TRANSIENT_FAILURE) break;
    if (!(await changed(state))) break;
  }
  client.close();
  return null;
}

/** gRPC reports a refused connection and a failed handshake alike. */
async function whyNoConnection(target: string): Promise<string> {
  const address = target.replace("dns:///", "");
  const at = address.lastIndexOf(":");
  const socket = createConnection({
    host: address.slice(0, at).replaceAll(/[[\]]/gu, ""),
    port: Number(address.slice(at + 1)),
    signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS),
  });
  try {
    await once(socket, "connect");
    return "expected a function's server that was started with --insecure, because TLS is not supported (see docs/migration.md#a-server-without-the-insecure-flag)";
  } catch (thrown) {
    return errnoOf(thrown) === "ECONNREFUSED"
      ? `nothing listens on ${address}: wait until the server has started, or let --native start it`
      : `${address} is unreachable: ${errorText(thrown)}`;
  } finally {
    socket.destroy();
  }
}

function decode(response: Uint8Array, name: string): RunFunctionResponse {
  try {
    return fromBinary(RunFunctionResponseSchema, response, DEEP_NESTING);
  } catch (thrown) {
    throw new ServerFailure(
      `${name} returned an invalid RunFunctionResponse: ${errorText(thrown)}`,
    );
  }
}
