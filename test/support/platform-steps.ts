/** A server with the chart's defaults, for tests of steps that share it. */
import { setMaxListeners } from "node:events";

import { afterAll, beforeAll, expect } from "vitest";

import { connectFunction } from "./harness/client.js";
import {
  startApi,
  startWithBudget,
  stepRequest,
  warmUpRequest,
  writeStep,
} from "../../bench/platform-steps.js";
import { fatalIn } from "../../bench/response.js";
import { readMetricsPage } from "./metrics-page.js";
import { tempDir } from "./harness/workspace.js";

/** Starts the server and an API before the suite's tests, and stops them afterwards. */
export function usePlatform(budget) {
  const dir = tempDir();
  let client;
  let written = 0;
  const platform = {
    dir,
    api: undefined,
    server: undefined,
    /** Node.js closes a connection whose client cancels a thousand calls in a short time. */
    reconnect() {
      client?.close();
      client = connectFunction(platform.server.address);
    },
    /** Waits until the server has begun the calls that `work` makes, and returns those calls. */
    async untilReceived(work) {
      const before = await startedCalls(platform.server);
      const calls = work();
      await expect
        .poll(() => startedCalls(platform.server))
        .toBeGreaterThanOrEqual(before + calls.length);
      return calls;
    },
    /** Writes and loads a module. Returns the Input's `module` for it. */
    async load(kind, behaviour) {
      const name = `${kind}-${written++}`;
      const module = await writeStep(dir, name, behaviour, platform.api);
      expect(fatalIn(await client.call(warmUpRequest(module)))).toBeNull();
      return module;
    },
    /**
     * Makes concurrent calls. Each resolves to its error, or null. Compositions differ in the size of
     * their Input.
     */
    call(module, { calls = 1, sizeBytes, composition = 0, signal } = {}) {
      const config = { id: "x".repeat(composition) };
      const request = stepRequest(module, sizeBytes, config);
      if (signal) setMaxListeners(0, signal);
      return Array.from({ length: calls }, () =>
        client.call(request, { signal }).then(fatalIn, String),
      );
    },
  };
  beforeAll(async () => {
    platform.api = await startApi();
    platform.server = await startWithBudget(dir, budget);
    platform.reconnect();
  });
  afterAll(async () => {
    client.close();
    platform.api.close();
    await platform.server.stop();
  });
  return platform;
}

async function startedCalls(server) {
  const { metricsAddress } = await server.logged("listening");
  const response = await fetch(`http://${metricsAddress}/metrics`);
  return readMetricsPage(await response.text())
    .filter(({ name }) => name === "grpc_server_started_total")
    .flatMap(({ samples }) => samples)
    .reduce((sum, { value }) => sum + value, 0);
}

/** Waits for calls of {@link usePlatform}, and returns the errors of those that failed. */
export async function errorsOf(calls) {
  return (await Promise.all(calls)).filter((error) => error !== null);
}
