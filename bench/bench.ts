import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import type { Guest, Guests } from "./guests.js";
import type { LoadClient } from "./load-client.js";
import { runFunctionRequest, type RequestParts } from "./request.js";
import type { Row } from "./table.js";

/** The context that every benchmark case receives. */
export interface Bench {
  readonly client: LoadClient;
  readonly guests: Guests;
  readonly moduleDir: string;
  /** Holds requests and caches; removed after the run. */
  readonly workDir: string;
  /** Makes fewer calls, which gives less precise figures. */
  readonly quick: boolean;
  /** Prints a progress message. */
  progress(line: string): void;
}

/** One benchmark, which returns its rows of the report. */
export interface Case {
  readonly name: string;
  run(bench: Bench): Promise<readonly Row[]>;
}

/** The default `limits.timeout` of a request. */
export const TINY_TIMEOUT_MS = 100;
export const TINY_TIMEOUT = `${TINY_TIMEOUT_MS}ms`;

/** The `limits.timeout` for modules that take milliseconds to start. */
export const BIG_TIMEOUT = "10s";

/** The deadline of a call that waits for a compile. */
export const FIRST_CALL_MS = 600_000;

/** A config for which the templates compose a ConfigMap. */
export const EXAMPLE_CONFIG = { greeting: "hello" };

/** Writes a request for `guest` and returns its path. */
export async function requestFile(
  bench: Bench,
  name: string,
  guest: Guest,
  parts: Partial<RequestParts> = {},
): Promise<string> {
  const path = join(bench.workDir, `${name}.request`);
  await writeFile(
    path,
    runFunctionRequest({
      modulePath: guest.path,
      timeout: TINY_TIMEOUT,
      ...parts,
    }),
  );
  return path;
}

/** The `dist/main.js` of another build to compare with. */
export const BASELINE_PROGRAM = process.env["BASELINE_PROGRAM"];
