import { unwatchFile, watchFile } from "node:fs";

import { escaped } from "../../../common/errors.js";
import { type Print, withExitCode } from "../../common/exit-code.js";

const POLL_INTERVAL_MS = 300;

/** Runs `work` now and whenever a file changes, until the process is terminated. */
export async function runOnChange(
  files: readonly string[],
  work: () => Promise<void>,
  print: Print,
): Promise<void> {
  for (;;) {
    const changed = new Promise<string>((resolve) => {
      for (const file of files)
        watchFile(file, { interval: POLL_INTERVAL_MS }, (now, before) => {
          // Ignore an empty or missing file, because a build removes its output first.
          if (now.size > 0 && now.mtimeMs !== before.mtimeMs) resolve(file);
        });
    });
    await withExitCode("module run", work);
    const file = await changed;
    for (const one of files) unwatchFile(one);
    print(`${escaped(file, 1_000)} changed`);
  }
}
