/**
 * Runs before each test file. `vi.waitFor` and `vi.waitUntil` give up after one second, which a busy
 * machine can exceed, and vitest has no option for it. This gives them the timeout of `expect.poll`.
 */
import { vi } from "vitest";

const WAIT_TIMEOUT_MS = 30_000;

type WaitOptions = Parameters<typeof vi.waitFor>[1];

const withTimeout = (options: WaitOptions) =>
  typeof options === "number"
    ? options
    : { timeout: WAIT_TIMEOUT_MS, ...options };

const { waitFor, waitUntil } = vi;
vi.waitFor = (callback, options) => waitFor(callback, withTimeout(options));
vi.waitUntil = (callback, options) => waitUntil(callback, withTimeout(options));
