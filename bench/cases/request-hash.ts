import { randomBytes } from "node:crypto";

import { loadAddon } from "../../src/engine/native.js";
import type { Case } from "../bench.js";
import { ascending, percentile } from "../percentile.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest } from "../request.js";
import { shuffleMaps } from "../shuffle-maps.js";
import { formatUs, checkTarget, type Row } from "../table.js";

const MIB = 1024 * 1024;

/** The cost of a response cache key, and how much of it is on the event loop. */
export const requestHash: Case = {
  name: "request-hash",
  async run(): Promise<Row[]> {
    const settings = {
      engineWorkers: 1,
      stackLimitBytes: MIB,
      memoryLimitBytes: MIB,
      poolSlots: 1,
      quickCompiles: false,
      artifactKey: randomBytes(32),
      trustCacheDir: false,
      maxResponseBytes: MIB,
    };
    const ignore = (): void => undefined;
    const engine = new (loadAddon().NativeEngine)(
      settings,
      ignore,
      ignore,
      ignore,
    );
    const states = realisticStates(800);
    const request = shuffleMaps(
      runFunctionRequest({ ...states, modulePath: "a.wasm", timeout: "1s" }),
    );
    const blockedMs: number[] = [];
    const totalMs: number[] = [];
    for (let round = 0; round < 31; round++) {
      const startedAtMs = performance.now();
      const hashes = engine.hashRequestAsync(request, "");
      blockedMs.push(performance.now() - startedAtMs);
      if ((await hashes) === null) throw new Error("the request has no key");
      totalMs.push(performance.now() - startedAtMs);
    }
    engine.close();
    const perMb = (samples: number[]): number =>
      percentile(ascending(samples), 50) / (request.length / MIB);
    return [
      {
        measurement: "response cache key per MiB of request, p50",
        result: formatUs(perMb(totalMs) * 1000),
        baseline: `on the event loop ${formatUs(perMb(blockedMs) * 1000)}`,
        comparison: "",
        target: checkTarget(perMb(totalMs), {
          kind: "at-most",
          limit: 4,
          unit: "ms",
        }),
      },
    ];
  },
};
