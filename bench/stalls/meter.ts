/** Measures how long a call blocks the main thread of a real server. */
import { once } from "node:events";
import { type ClientHttp2Session, connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";

import { errorText } from "../../src/common/errors.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../test/support/harness/client.js";
import {
  type FunctionOptions,
  type ServerProcess,
  startFunction,
} from "../../test/support/harness/server.js";
import { mainThreadCpuUs } from "../process-usage.js";

export interface Measurement {
  /** The most CPU time that the main thread used between two answered HTTP/2 pings. */
  readonly blockMs: number;
  /** The start of the response, or the gRPC error. */
  readonly text: string;
  readonly fault: "crash" | "hang" | "stack overflow" | "internal error" | null;
}

export interface Meter {
  /** Starts a new server if the last call left none. */
  measure(request: Buffer): Promise<Measurement>;
  close(): Promise<void>;
}

/** A server is killed once it has been blocked for this long. */
const HANG_MS = 10_000;
/** Ends a call that keeps a worker thread busy, which the sweep does not measure. */
const DEADLINE_MS = 5_000;
const PING_INTERVAL_MS = 2;

interface Connected {
  readonly server: ServerProcess;
  readonly client: FunctionClient;
  readonly pings: ClientHttp2Session;
}

export function createMeter(options: FunctionOptions): Meter {
  let connected: Connected | null = null;
  let loggedFault: Measurement["fault"] = null;

  function onLine(line: string): void {
    if (line.includes("Maximum call stack")) loggedFault = "stack overflow";
    else if (line.includes('"msg":"internal error"'))
      loggedFault ??= "internal error";
  }

  async function start(): Promise<Connected> {
    const server = await startFunction({ ...options, onLine });
    const pings = connect(`http://${server.address}`);
    // A failed ping reports the error.
    pings.on("error", () => undefined);
    await once(pings, "connect");
    return { server, client: connectFunction(server.address), pings };
  }

  async function close(): Promise<void> {
    connected?.client.close();
    connected?.pings.destroy();
    await connected?.server.stop("SIGKILL");
    connected = null;
  }

  return {
    async measure(request) {
      connected ??= await start();
      loggedFault = null;
      const text = connected.client
        .call(request, { deadlineMs: DEADLINE_MS })
        .then((response) => response.toString("latin1", 0, 4_096), errorText);
      const { blockMs, fault } = await longestBlock(connected, text);
      if (fault !== null) await close();
      return { blockMs, text: await text, fault: fault ?? loggedFault };
    },
    close,
  };
}

/** Pings the server until `call` has ended, and once more for the work that follows a response. */
async function longestBlock(
  { server, pings }: Connected,
  call: Promise<unknown>,
): Promise<Omit<Measurement, "text">> {
  const cpuMs = () => mainThreadCpuUs(server.pid) / 1000;
  const progress = { hasEnded: false };
  void call.then(() => (progress.hasEnded = true));
  let blockMs = 0;
  try {
    let pongAtMs = cpuMs();
    for (let isLast = false; !isLast;) {
      isLast = progress.hasEnded;
      await sleep(PING_INTERVAL_MS);
      const pong = ping(pings);
      while (!(await Promise.race([pong, sleep(100, false)])))
        if (cpuMs() - pongAtMs > HANG_MS)
          return { blockMs: HANG_MS, fault: "hang" };
      const nowMs = cpuMs();
      blockMs = Math.max(blockMs, nowMs - pongAtMs);
      pongAtMs = nowMs;
    }
    return { blockMs, fault: null };
  } catch {
    return { blockMs, fault: "crash" };
  }
}

function ping(session: ClientHttp2Session): Promise<true> {
  return new Promise((resolve, reject) => {
    session.ping((error) => (error === null ? resolve(true) : reject(error)));
  });
}
