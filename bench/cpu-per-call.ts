import { fromBinary, toJsonString } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../src/gen/run_function_pb.js";
import {
  connectFunction,
  type FunctionClient,
} from "../test/support/harness/client.js";
import { ascending, percentile } from "./percentile.js";
import { cpuUs } from "./process-usage.js";
import { realisticStates } from "./realistic-state.js";
import { type RequestParts, runFunctionRequest } from "./request.js";
import { shuffleMaps } from "./shuffle-maps.js";

/** One side of a comparison: a server and the step to call it with. */
export interface Side {
  readonly pid: number;
  readonly client: FunctionClient;
  readonly step: RequestParts;
}

interface Server {
  readonly pid: number;
  readonly address: string;
  stop(): Promise<unknown>;
}

/** Runs a comparison. Afterwards, it stops every server that was passed to `sideOf`. */
export async function withSides<T>(
  compare: (sideOf: (server: Server, step: RequestParts) => Side) => Promise<T>,
): Promise<T> {
  const connected: { client: FunctionClient; server: Server }[] = [];
  try {
    return await compare((server, step) => {
      const client = connectFunction(server.address);
      connected.push({ client, server });
      return { pid: server.pid, client, step };
    });
  } finally {
    for (const { client, server } of connected) {
      client.close();
      await server.stop();
    }
  }
}

/** The request's states, and the check of each round's last response. */
export interface Workload {
  readonly states: Pick<RequestParts, "observed" | "desired">;
  readonly check: (response: Uint8Array, count: number) => void;
}

/** Consecutive calls never send the same bytes. */
const MAP_ORDERS = 8;

/**
 * Each side's server CPU per call in microseconds, for an XR with `count` resources: the median of
 * alternating rounds, after two rounds of warm-up.
 */
export async function cpuPerCall(
  sides: readonly Side[],
  count: number,
  isQuick: boolean,
  { states, check }: Workload = {
    states: realisticStates(count),
    check: requireWork,
  },
): Promise<number[]> {
  const calls = Math.ceil((isQuick ? 2_000 : 4_000) / (count + 25));
  const series = sides.map((side) => {
    const request = runFunctionRequest({ ...side.step, ...states });
    const requests = Array.from({ length: Math.min(calls, MAP_ORDERS) }, () =>
      shuffleMaps(request),
    );
    return { side, requests, samples: [] as number[] };
  });
  for (let round = 0; round < (isQuick ? 5 : 9); round++) {
    for (const { side, requests, samples } of series) {
      const before = cpuUs(side.pid);
      let response: Uint8Array = new Uint8Array();
      for (let call = 0; call < calls; call++) {
        const request = requests[call % requests.length] ?? new Uint8Array();
        response = await side.client.call(request);
      }
      samples.push((cpuUs(side.pid) - before) / calls);
      check(response, count);
    }
  }
  return series.map(({ samples }) =>
    percentile(ascending(samples.slice(2)), 50),
  );
}

/** Every side must do the same work: add one resource, and label every desired resource. */
export function requireWork(response: Uint8Array, count: number): void {
  const message = fromBinary(RunFunctionResponseSchema, response);
  const json = toJsonString(RunFunctionResponseSchema, message);
  const labelled = json.split('"app.kubernetes.io/managed-by"').length - 1;
  if (labelled !== count + 1) {
    const results = message.results.map((result) => result.message).join("; ");
    throw new Error(
      `expected ${count + 1} labelled resources, got ${labelled}: ${results}`,
    );
  }
}
