import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import type {
  LoadClient,
  LoadPlan,
  LoadTarget,
  TargetResult,
  TargetStats,
} from "./load-client.js";

/** The output of the client's `call` command. */
export interface CallResult {
  /** gRPC code by name, such as `OK` or `DeadlineExceeded`. */
  readonly code: string;
  readonly message: string;
  readonly elapsedUs: number;
  readonly sizeBytes: number;
  readonly responseHex: string;
}

/** The output of the client's `load` command. */
interface LoadOutput {
  readonly targets: readonly TargetStats[];
}

const SOURCE_DIR = fileURLToPath(
  new URL("../test/support/grpc-go", import.meta.url),
);
const BINARY = fileURLToPath(
  new URL("../build/grpc-go-client", import.meta.url),
);
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

const execute = promisify(execFile);

/** Whether a Go toolchain is on the PATH. */
export async function hasGo(): Promise<boolean> {
  try {
    await execute("go", ["version"]);
    return true;
  } catch {
    return false;
  }
}

/**
 * Builds the grpc-go client into `build/` and returns its path. This is fast if nothing has
 * changed.
 * @throws Error with the compiler's output
 */
export async function buildGrpcGoClient(): Promise<string> {
  await execute("go", ["build", "-trimpath", "-o", BINARY, "."], {
    cwd: SOURCE_DIR,
  });
  return BINARY;
}

/** Runs one command of the client and returns the JSON it prints. */
export async function runGrpcGo(
  binary: string,
  args: readonly string[],
): Promise<unknown> {
  const { stdout } = await execute(binary, args, {
    maxBuffer: MAX_OUTPUT_BYTES,
  });
  return JSON.parse(stdout);
}

/** Creates a load client that runs in its own process. */
export function createGrpcGoClient(binary: string): LoadClient {
  return {
    name: "grpc-go",
    async load(plan) {
      const responsesDir = await mkdtemp(join(tmpdir(), "grpc-go-answers-"));
      try {
        const { targets } = (await runGrpcGo(
          binary,
          loadArgs(plan, responsesDir),
        )) as LoadOutput;
        return await Promise.all(
          targets.map(async (target): Promise<TargetResult> => ({
            ...target,
            firstResponse: await readIfExists(
              join(responsesDir, `${target.name}.bin`),
            ),
          })),
        );
      } finally {
        await rm(responsesDir, { recursive: true, force: true });
      }
    },
  };
}

function loadArgs(plan: LoadPlan, responsesDir: string): string[] {
  return [
    "load",
    "--samples",
    "--answers",
    responsesDir,
    "--rounds",
    plan.rounds.toString(),
    "--round-calls",
    plan.roundCalls.toString(),
    "--warmup-calls",
    plan.warmupCalls.toString(),
    "--concurrency",
    plan.concurrency.toString(),
    "--deadline",
    `${plan.deadlineMs}ms`,
    "--max-duration",
    `${plan.maxDurationMs}ms`,
    ...plan.targets.flatMap((target) => ["--target", targetArg(target)]),
  ];
}

function targetArg({ name, address, method, requestFile }: LoadTarget): string {
  return [name, address, method, requestFile].join(",");
}

async function readIfExists(path: string): Promise<Uint8Array | null> {
  try {
    return await readFile(path);
  } catch {
    return null;
  }
}
