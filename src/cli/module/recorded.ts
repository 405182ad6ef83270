import type { Command } from "commander";

import { escaped, listed } from "../../common/errors.js";
import { headerOf } from "../../function/recording/index.js";
import {
  byXrAndModule,
  currentOf,
  type Entry,
  type Gap,
  gapText,
  isGap,
  nameOf,
} from "../files/requests/current-requests.js";
import {
  isOfModule,
  unknownModuleError,
  readRecordedRequests,
} from "../files/requests/recorded-requests.js";
import { jsonLine } from "../common/json-line.js";
import { withExitCode, type Print } from "../common/exit-code.js";

/** Adds `module recorded`, which prints the requests that a server stored in `--record-dir`. */
export function addRecordedCommand(group: Command): void {
  group
    .command("recorded")
    .summary("print the requests that a server recorded")
    .description(
      "Print the requests that a server recorded as JSON Lines, grouped by module.",
    )
    .argument(
      "<dir>",
      "the server's --record-dir, or a file of this command's output",
    )
    .option(
      "--module <location>",
      "print only the requests that ran this module, such as ghcr.io/acme/greeter",
    )
    .addHelpText("after", HELP)
    .action(async (dir: string, { module }: { readonly module?: string }) => {
      process.exitCode = await withExitCode("module recorded", (print) =>
        printRecorded(dir, module ?? null, print),
      );
    });
}

const HELP = `
Requests that the server dropped, evicted or has not written yet follow as lines of kind
UnrecordedRequest, and are counted on stderr. Invalid files are skipped and named on stderr.

Examples:
  function-wasm module recorded ./recordings > recorded.jsonl
  function-wasm module recorded ./recordings --module ghcr.io/acme/greeter

Exit codes:
  0  success, even if nothing is recorded yet
  2  error`;

async function printRecorded(
  dir: string,
  module: string | null,
  print: Print,
): Promise<void> {
  const others = new Set<string>();
  const entries: Entry[] = [];
  for await (const { where, recorded } of readRecordedRequests(dir)) {
    if (recorded.kind === "error") {
      print(`skipped ${where}: ${recorded.message}`);
      continue;
    }
    const { value } = recorded;
    const name = nameOf(value);
    if (module !== null && !isOfModule(value, module)) {
      others.add(value.module?.location ?? "");
    } else if (value.kind === "UnrecordedRequest") {
      entries.push({ ...value, name });
    } else {
      process.stdout.write(jsonLine(value));
      const { kind, version } = value;
      entries.push({ ...headerOf(value), kind, version, name });
    }
  }
  printGaps(currentOf(entries, byXrAndModule).filter(isGap), print);
  if (entries.length > 0) return;
  if (module === null || others.size === 0) {
    print(`no request is recorded in ${escaped(dir, 4096)} yet`);
    return;
  }
  throw unknownModuleError(module, [...others]);
}

function printGaps(gaps: readonly Gap[], print: Print): void {
  for (const gap of gaps)
    process.stdout.write(jsonLine({ ...gap, name: undefined }));
  for (const text of new Set(gaps.map(gapText))) {
    const names = gaps
      .filter((gap) => gapText(gap) === text)
      .map(({ name }) => name);
    const count = `${names.length} ${names.length === 1 ? "request" : "requests"}`;
    print(`${count} ${text}: ${listed(names, 3)}`);
  }
}
