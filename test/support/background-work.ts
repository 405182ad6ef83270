/** Compares a module with its native gRPC server, when work fails or stays unfinished outside the main call. */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { afterAll, describe, expect, it } from "vitest";

import {
  type Result,
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
} from "../../src/gen/run_function_pb.js";
import { HOUR_MS } from "./engine.js";
import { freePort } from "./harness/free-port.js";
import { connectFunction } from "./harness/client.js";

/** How long a server that never responds is waited for. */
const HANG_MS = 300;

/** The messages of a successful response's results. */
type Messages = readonly string[];

/**
 * `crashes` includes a crash just after the response, because timing decides which comes first. `fails` is a gRPC
 * error or a fatal result.
 */
type NativeOutcome = "crashes" | "fails" | "hangs" | Messages;

/** A string is a part of the module's error message. */
export type BackgroundCase = readonly [
  name: string,
  native: NativeOutcome,
  module: string | Messages,
];

export interface BackgroundSubject {
  /** Returns the module's results, or rejects if the run fails. */
  callModule(config: { background: string }): Promise<readonly Result[]>;
  /** The command that serves the same function. */
  nativeCommand(address: string): { cwd: string; argv: readonly string[] };
}

export function describeBackgroundWork(
  cases: readonly BackgroundCase[],
  subject: BackgroundSubject,
): void {
  describe("work outside the main call", () => {
    let server: NativeServer | undefined;
    afterAll(() => server?.stop());

    it.each(cases)("%s: the native server %j", async (name, native, module) => {
      if (!server?.isRunning()) {
        server?.stop();
        server = await startServer(subject);
      }

      await expectNativeOutcome(server, name, native);
      await expectModuleOutcome(
        subject.callModule({ background: name }),
        module,
      );
    });
  });
}

/** Expects a call to fail with a part of an error message, or to succeed with these messages. */
export async function expectModuleOutcome(
  call: Promise<readonly Result[]>,
  want: string | Messages,
): Promise<void> {
  const messages = call.then(messagesOf);
  if (typeof want === "string") await expect(messages).rejects.toThrow(want);
  else expect(await messages).toEqual(want);
}

async function expectNativeOutcome(
  server: NativeServer,
  name: string,
  want: NativeOutcome,
): Promise<void> {
  const call = server.call(name, want === "hangs" ? HANG_MS : HOUR_MS);
  if (want === "crashes") {
    await Promise.allSettled([call]);
    await expect.poll(() => server.isRunning()).toBe(false);
  } else if (want === "hangs") {
    // A Go server resets the stream at the deadline, and the client may see that first.
    const code = expect.toBeOneOf([status.DEADLINE_EXCEEDED, status.CANCELLED]);
    await expect(call).rejects.toMatchObject({ code });
  } else if (want === "fails") {
    await expect(call).rejects.not.toMatchObject({ code: status.UNAVAILABLE });
  } else {
    expect(await call).toEqual(want);
  }
}

/** @throws the message of a fatal result */
function messagesOf(results: readonly Result[]): Messages {
  const fatal = results.find(({ severity }) => severity === Severity.FATAL);
  if (fatal !== undefined) throw new Error(fatal.message);
  return results.map(({ message }) => message);
}

interface NativeServer {
  call(name: string, timeoutMs: number): Promise<Messages>;
  isRunning(): boolean;
  stop(): void;
}

async function startServer(subject: BackgroundSubject): Promise<NativeServer> {
  const address = `127.0.0.1:${await freePort()}`;
  const { cwd, argv } = subject.nativeCommand(address);
  const [command = "", ...args] = argv;
  const child = spawn(command, args, { cwd });
  child.stdout.resume();
  const client = connectFunction(address, undefined, {
    "grpc.initial_reconnect_backoff_ms": 50,
    "grpc.max_reconnect_backoff_ms": 50,
  });
  await Promise.race([
    promisify(client.grpc.waitForReady.bind(client.grpc))(Infinity),
    text(child.stderr).then((stderr) => {
      throw new Error(`the native server ended: ${stderr}`);
    }),
  ]);
  return {
    async call(background, timeoutMs) {
      const input = { background };
      const request = create(RunFunctionRequestSchema, { input });
      const bytes = await client.call(
        toBinary(RunFunctionRequestSchema, request),
        { deadlineMs: timeoutMs },
      );
      const response = fromBinary(RunFunctionResponseSchema, bytes);
      return messagesOf(response.results);
    },
    isRunning: () => child.exitCode === null && child.signalCode === null,
    stop() {
      client.close();
      child.kill("SIGKILL");
    },
  };
}
