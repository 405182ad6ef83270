import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

import { errnoOf } from "../../../common/errors.js";
import type { Print } from "../../common/exit-code.js";
import { shownPath } from "../shared/project-files.js";
import { warningText } from "../../common/diagnostics.js";

const RETRY_INTERVAL_MS = 200;
/** The lock of a killed build expires after this time. */
const STALE_MS = 20_000;

/** Runs `work` while no other build uses the directory. */
export async function withLock<T>(
  directory: string,
  print: Print,
  work: () => Promise<T>,
): Promise<T> {
  const release = await acquire(directory, print);
  try {
    return await work();
  } finally {
    // The lock has expired if this process was suspended.
    await release().catch(() => undefined);
  }
}

async function acquire(
  directory: string,
  print: Print,
): Promise<() => Promise<void>> {
  // Loading it installs signal handlers, which other commands must not get.
  const { default: lockfile } = await import("proper-lockfile");
  for (let attempt = 0; ; attempt++) {
    try {
      return await lockfile.lock(directory, {
        lockfilePath: join(directory, ".lock"),
        stale: STALE_MS,
        onCompromised: () =>
          print(
            warningText(`another build may be using ${shownPath(directory)}`),
          ),
      });
    } catch (thrown) {
      if (errnoOf(thrown) !== "ELOCKED") throw thrown;
    }
    if (attempt === 1)
      print(`waiting for another build that uses ${shownPath(directory)}`);
    await setTimeout(RETRY_INTERVAL_MS);
  }
}
