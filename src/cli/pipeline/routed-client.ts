import type { Clock } from "../../common/ports.js";
import {
  createFunctionClient,
  type FunctionClient,
} from "./function-client.js";
import type { Route } from "./functions.js";

export interface Timeout {
  readonly ms: number;
  readonly text: string;
}

/**
 * Creates a client that calls running servers for remote routes, and `local` for all other routes.
 * Closing the client also closes `local`.
 * @param timeout the total for all remote calls, excluding the time to compile and run modules
 */
export function createRoutedClient(
  routes: ReadonlyMap<string, Route>,
  local: FunctionClient | null,
  timeout: Timeout,
  clock: Clock,
): FunctionClient {
  const targets = new Map<string, string>();
  for (const [name, route] of routes)
    if (route.kind === "remote") targets.set(name, route.target);
  let remainingMs = timeout.ms;
  const remote = createFunctionClient(
    targets,
    () => new Date(clock.nowMs() + remainingMs),
    timeout.text,
  );
  return {
    async call(functionName, request) {
      if (local !== null && !targets.has(functionName))
        return await local.call(functionName, request);
      const startedMs = clock.monotonicMs();
      const response = await remote.call(functionName, request);
      remainingMs -= clock.monotonicMs() - startedMs;
      return response;
    },
    async close() {
      await remote.close();
      await local?.close();
    },
  };
}
