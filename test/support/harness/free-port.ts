import { randomInt } from "node:crypto";

import { probePort } from "../../../src/cli/module/run/native-server.js";

/** The ranges end below 32768, where ephemeral ports start. */
const FIRST_PORT = 12_000;
const PORTS_PER_RANGE = 5_000;
const RANGES = 4;

const range = Number(process.env["VITEST_POOL_ID"] ?? 0) % RANGES;
let offset = randomInt(PORTS_PER_RANGE);

/**
 * Returns a free port of 127.0.0.1 from this Vitest worker's own range. Use it when a test needs a
 * port to stay closed: the kernel may reassign a closed ephemeral port to another test's server.
 */
export async function freePort(): Promise<number> {
  offset = (offset + 1) % PORTS_PER_RANGE;
  try {
    return await probePort(FIRST_PORT + range * PORTS_PER_RANGE + offset);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "EADDRINUSE") throw thrown;
    return await freePort();
  }
}
