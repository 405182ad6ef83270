import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { bundled } from "../../../test/support/bundled.js";
import {
  type ServerProcess,
  startFunction,
} from "../../../test/support/harness/server.js";
import { type Caller, connect } from "../../../test/support/harness/steps.js";
import type { ClockCommand } from "./clock-preload.js";
import type { Installation } from "./installation.js";

/** A server process with its own volumes and a clock that can be moved. */
export interface Pod extends Pick<Caller, "call"> {
  readonly server: ServerProcess;
  /** Contains the volumes `cache` and `tmp`. */
  readonly dir: string;
  /** The real time from the start of the process until it was ready. */
  readonly readyMs: number;
  /** No call may be in flight. */
  advanceHours(hours: number): Promise<void>;
  /** Starts the periodic tasks, such as the cache sweep. */
  runHousekeeping(): Promise<void>;
  /** Measured after a garbage collection. */
  heapBytes(): Promise<number>;
  seriesCount(): Promise<number>;
  /** Starts a pod with empty volumes that copies from this one. */
  startReplacement(): Promise<Pod>;
  remove(): Promise<void>;
}

const PRELOAD = fileURLToPath(new URL("clock-preload.ts", import.meta.url));
const HOUR_MS = 3_600_000;
/** Lets the preload tell the server's file times from the kernel's. */
const INITIAL_OFFSET_MS = 48 * HOUR_MS;

export async function startPod(
  installation: Installation,
  peer?: { readonly address: string; readonly offsetMs: number },
): Promise<Pod> {
  let offsetMs = peer?.offsetMs ?? INITIAL_OFFSET_MS;
  const dir = await mkdtemp(join(installation.dir, "pod-"));
  await mkdir(join(dir, "tmp"));
  const startedAtMs = performance.now();
  const server = await startFunction({
    program: installation.program,
    cacheDir: join(dir, "cache"),
    flags: [
      ...installation.flags,
      "--peer-address=127.0.0.1:0",
      // The client does not retry a call that coincides with the end of its connection.
      "--max-connection-age=0",
      ...(peer ? [`--peers=${peer.address}`] : []),
    ],
    nodeFlags: ["--expose-gc", `--import=${bundled(PRELOAD)}`],
    env: {
      ...installation.env,
      TMPDIR: join(dir, "tmp"),
      CLOCK_OFFSET_MS: String(offsetMs),
    },
  });
  await server.logged("ready");
  const readyMs = performance.now() - startedAtMs;
  const { metricsAddress, peerAddress } = await server.logged("listening");
  const { port } = await server.logged("clock listening");
  const send = (command: ClockCommand, argument = 0) =>
    get(`http://127.0.0.1:${String(port)}/${command}/${argument}`);
  const caller = connect(server.address);

  return {
    server,
    dir,
    readyMs,
    call: (step) => caller.call(step),
    async advanceHours(hours) {
      offsetMs += hours * HOUR_MS;
      await send("advance", hours * HOUR_MS);
    },
    async runHousekeeping() {
      await send("runHousekeeping");
    },
    heapBytes: async () => Number(await send("heapBytes")),
    async seriesCount() {
      const page = await get(`http://${String(metricsAddress)}/metrics`);
      return page.split("\n").filter((line) => /^\w/u.test(line)).length;
    },
    startReplacement: () =>
      startPod(installation, { address: String(peerAddress), offsetMs }),
    async remove() {
      caller.close();
      await server.stop("SIGKILL");
      await rm(dir, { recursive: true, force: true, maxRetries: 3 });
    },
  };
}

async function get(url: string): Promise<string> {
  const response = await fetch(url, { headers: { connection: "close" } });
  if (!response.ok) throw new Error(`${url}: HTTP ${response.status}`);
  return await response.text();
}
