import type { Command } from "commander";

import { escaped } from "../../common/errors.js";
import {
  isOfModule,
  noSuchModule,
  readRecordedRequests,
} from "../files/recorded-requests.js";
import { jsonLine } from "../common/json-line.js";
import { attempt, type Say } from "../common/exit-code.js";

/** Adds `module recorded`, which prints the requests that a server keeps in `--record-dir`. */
export function addRecordedCommand(group: Command): void {
  group
    .command("recorded")
    .description(
      "print the requests that a server recorded, one JSON object on a line, module by module",
    )
    .argument(
      "<dir>",
      "the server's --record-dir, or a file of what was printed",
    )
    .option(
      "--module <location>",
      "only those that ran this module, such as ghcr.io/acme/greeter",
    )
    .addHelpText("after", HELP)
    .action(async (dir: string, { module }: { readonly module?: string }) => {
      process.exitCode = await attempt("module recorded", (say) =>
        print(dir, module ?? null, say),
      );
    });
}

const HELP = `
Files that hold no recorded request are passed over, and named on the standard error.

Exit code: 0 they are printed, or there is none yet, 2 anything else.`;

async function print(
  dir: string,
  module: string | null,
  say: Say,
): Promise<void> {
  const others = new Set<string>();
  let printed = 0;
  for await (const { where, recorded } of readRecordedRequests(dir)) {
    if (recorded.kind === "error") {
      say(`passed over ${where}: ${recorded.message}`);
    } else if (module === null || isOfModule(recorded.value, module)) {
      process.stdout.write(jsonLine(recorded.value));
      printed += 1;
    } else {
      others.add(recorded.value.module.location);
    }
  }
  if (printed > 0) return;
  if (module === null || others.size === 0) {
    say(`no request is recorded in ${escaped(dir, 4096)} yet`);
    return;
  }
  throw noSuchModule(module, [...others]);
}
