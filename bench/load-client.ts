import { fatalIn } from "./response.js";

/** One server and request under load. */
export interface LoadTarget {
  /** Lowercase letters, digits and `-`; unique within its plan. */
  readonly name: string;
  readonly address: string;
  /** `v1`, `v1beta1`, or a full path that starts with `/`. */
  readonly method: string;
  readonly requestFile: string;
}

/** The calls to make. Each round calls every target in turn. */
export interface LoadPlan {
  readonly targets: readonly LoadTarget[];
  readonly rounds: number;
  readonly roundCalls: number;
  readonly warmupCalls: number;
  /** Concurrent calls. If this and `roundCalls` are 1, the targets alternate call by call. */
  readonly concurrency: number;
  readonly deadlineMs: number;
  /** No call starts later than this. */
  readonly maxDurationMs: number;
}

/** The statistics for one target. */
export interface TargetStats {
  readonly name: string;
  /** Calls by gRPC code, such as `{ OK: 100 }`. */
  readonly codes: Readonly<Record<string, number>>;
  readonly firstError: string;
  /** The number of responses whose bytes differ from the first. */
  readonly differentAnswers: number;
  /**
   * The number of responses whose size differs from the first. Map order does not affect the size.
   */
  readonly differentSizes: number;
  readonly requestsPerSecond: number;
  /** Latencies in ascending order. */
  readonly samplesUs: readonly number[];
}

/** The statistics and the first response of one target. */
export interface TargetResult extends TargetStats {
  /** `null` if no call got a response. */
  readonly firstResponse: Uint8Array | null;
}

/** Makes calls from a process that is not under test. */
export interface LoadClient {
  readonly name: "grpc-go" | "grpc-js";
  /** Results in the order of the plan's targets. */
  load(plan: LoadPlan): Promise<readonly TargetResult[]>;
}

/**
 * Returns `results` if every call succeeded, with the same response size and no fatal result. A
 * refusal is fast, and must not be measured as a success.
 * @throws Error with the target's name and its failure
 */
export function requireAllOk(
  results: readonly TargetResult[],
): readonly TargetResult[] {
  for (const {
    name,
    codes,
    firstError,
    firstResponse,
    differentSizes,
  } of results) {
    const others = Object.entries(codes).filter(([code]) => code !== "OK");
    if (others.length > 0)
      throw new Error(`${name}: ${JSON.stringify(codes)}: ${firstError}`);
    if (firstResponse === null)
      throw new Error(`${name}: no call got a response`);
    const fatal = fatalIn(firstResponse);
    if (fatal !== null) throw new Error(`${name}: ${fatal}`);
    if (differentSizes > 0)
      throw new Error(
        `${name}: ${differentSizes} responses differ from the first`,
      );
  }
  return results;
}
