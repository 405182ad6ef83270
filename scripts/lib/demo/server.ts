/** Starts the demo's `function-wasm serve`, and reads its log and its metrics. */
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import { type Environment, printOutput, type Shell } from "./shell.js";

/** The README shows this command too. Port 0 selects a free port. */
export const SERVE_COMMAND =
  "function-wasm serve --module-timeout 2s --sandbox-policy-file policy.cedar --insecure --address 127.0.0.1:0";

export interface Server {
  /** The gRPC address, as host:port. */
  readonly address: string;
  /** The lines that the server has logged so far. */
  readonly log: readonly string[];
  /** The latency of the calls since the last use of this method, as the server measured it. */
  latencyMs(): Promise<number>;
}

/** The fields of the log line `listening`. */
interface Listening {
  readonly address: string;
  readonly metricsAddress: string;
}

const LATENCY_SUM =
  /^function_wasm_module_request_duration_seconds_sum (.+)$/mu;

/** @throws Error if the server exits instead, for example because its policy is invalid */
export async function startServer(
  shell: Shell,
  env: Environment,
): Promise<Server> {
  const { child, result } = shell.start(SERVE_COMMAND, {
    ...env,
    METRICS_ADDRESS: "127.0.0.1:0",
    HEALTH_ADDRESS: "127.0.0.1:0",
  });
  const log: string[] = [];
  const listening = new Promise<Listening>((resolve) => {
    for (const input of [child.stdout, child.stderr])
      if (input !== null)
        createInterface({ input }).on("line", (line) => {
          log.push(line);
          if (line.includes('"msg":"listening"'))
            resolve(JSON.parse(line) as Listening);
        });
  });
  const outcome = await Promise.race([listening, result]);
  if ("exitCode" in outcome) {
    printOutput(log.join("\n"));
    throw new Error("the server did not start");
  }
  const { address, metricsAddress } = outcome;
  return { address, log, latencyMs: latencyReader(metricsAddress) };
}

function latencyReader(metricsAddress: string): Server["latencyMs"] {
  let knownSeconds = 0;
  return async () => {
    // The server caches its metrics for a second.
    for (;;) {
      const response = await fetch(`http://${metricsAddress}/metrics`);
      const totalSeconds = Number(LATENCY_SUM.exec(await response.text())?.[1]);
      const seconds = totalSeconds - knownSeconds;
      knownSeconds = totalSeconds;
      if (seconds !== 0) return 1000 * seconds;
      await sleep(100);
    }
  };
}
