/** A real server with the chart's limits, whose memory the sweep can read. Linux only. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:http2";

import { errorText } from "../../src/common/errors.js";
import {
  type CallOptions,
  connectFunction,
} from "../../test/support/harness/client.js";
import {
  type FunctionOptions,
  startFunction,
} from "../../test/support/harness/server.js";
import { memoryOf } from "../process-usage.js";
import { BUDGET_MB, HEAP_MB } from "./allowance.js";
import type { LiveMemory } from "./preload.mjs";

export interface SweepServer {
  readonly pid: number;
  /** Returns the start of the response, or the gRPC error. */
  call(request: Buffer, options: CallOptions): Promise<string>;
  /** Resolves once the main thread has responded. Rejects if the server has ended. */
  ping(): Promise<void>;
  /** Collects garbage, and returns the main thread's heap and external memory. Rejects like `ping`. */
  liveMb(): Promise<number>;
  /** The largest resident set since the start or the last reset, also after the server has ended. */
  peakMb(): number;
  /** Starts a new period for `peakMb` and `loggedFault`. */
  reset(): void;
  /** A bug that the server has survived. */
  loggedFault(): string | null;
  /** Stops a server that no longer responds, and returns why it had ended. */
  causeOfEnd(): Promise<string>;
  stop(): Promise<void>;
}

const PRELOAD = new URL("preload.mjs", import.meta.url).href;
const MIB = 1024 * 1024;
/** A server is killed above this resident set, to protect the machine. */
const KILL_ABOVE_MB = BUDGET_MB + 512;
const WATCH_INTERVAL_MS = 25;
/** Written to `clear_refs`, this resets the peak resident set. */
const RESET_PEAK = "5";

export async function startSweepServer(
  options: FunctionOptions,
): Promise<SweepServer> {
  let loggedFault: string | null = null;
  let cause: string | null = null;
  let peakMb = 0;
  /** The end of the output outside the log, such as an uncaught error. */
  let lastLines: string[] = [];

  function onLine(line: string): void {
    if (/^[^\s\d{]/u.test(line)) lastLines = [...lastLines, line].slice(-3);
    if (line.startsWith("FATAL ERROR") && line.includes("out of memory"))
      cause = "abort: heap out of memory";
    else if (line.includes("Maximum call stack"))
      loggedFault = "stack overflow";
    else if (/(?:"msg":"| ERROR )internal error/u.test(line))
      loggedFault ??= "internal error";
  }

  const server = await startFunction({
    ...options,
    nodeFlags: [`--max-old-space-size=${HEAP_MB}`, `--import=${PRELOAD}`],
    flags: [
      `--memory-budget=${BUDGET_MB}`,
      "--max-cache-size=3584",
      "--max-connection-age=0",
      ...(options.flags ?? []),
    ],
    onLine,
  });
  const { port } = await server.logged("memory probe listening");
  const client = connectFunction(server.address);
  const pings = connect(`http://${server.address}`);
  // A failed ping reports the error.
  pings.on("error", () => undefined);
  await once(pings, "connect");

  function watchMemory(): number {
    peakMb = Math.max(peakMb, peakOf(server.pid));
    if (peakMb > KILL_ABOVE_MB) {
      cause = `killed above ${KILL_ABOVE_MB} MiB`;
      void server.stop("SIGKILL");
    }
    return peakMb;
  }
  const watcher = setInterval(watchMemory, WATCH_INTERVAL_MS);

  async function stop(): Promise<void> {
    clearInterval(watcher);
    client.close();
    pings.destroy();
    await server.stop("SIGKILL");
  }

  return {
    pid: server.pid,
    call: (request, call) =>
      client
        .call(request, call)
        .then((response) => response.toString("latin1", 0, 4_096), errorText),
    ping: () =>
      new Promise((resolve, reject) => {
        pings.ping((error) => (error === null ? resolve() : reject(error)));
      }),
    async liveMb() {
      // A blocked server would close an idle connection just as it is reused.
      const response = await fetch(`http://127.0.0.1:${Number(port)}`, {
        headers: { connection: "close" },
      });
      const { heapUsed, external } = (await response.json()) as LiveMemory;
      return (heapUsed + external) / MIB;
    },
    peakMb: watchMemory,
    reset() {
      writeFileSync(`/proc/${server.pid}/clear_refs`, RESET_PEAK);
      peakMb = 0;
      loggedFault = null;
    },
    loggedFault: () => loggedFault,
    async causeOfEnd() {
      await stop();
      return cause ?? `crash after "${lastLines.join(" | ")}"`;
    },
    stop,
  };
}

/** Returns 0 if the process has ended. */
function peakOf(pid: number): number {
  try {
    return memoryOf(pid).peakMb || 0;
  } catch {
    return 0;
  }
}
