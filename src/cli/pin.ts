import { type Command } from "commander";

import { addFlags, type Environment } from "../config/config.js";
import { commandFlags } from "../config/flag-groups.js";
import { createSourceParsers } from "../loader/index.js";
import type { Clock } from "../common/ports.js";
import { type ExitCode, runCommandWithExitCode } from "./common/exit-code.js";
import { outputOption } from "./common/options.js";
import { FileError } from "./files/error.js";
import { excludeOption } from "./files/directories/input-files.js";
import { refuseSecondStdin } from "./files/stdin.js";
import { openPublisher } from "./common/open-publisher.js";
import { declare } from "./outline.js";
import {
  type Compositions,
  readCompositions,
  writeDigests,
} from "./pin/compositions.js";
import {
  type TagResolution,
  resolveTags,
  tagText,
} from "./pin/resolve-tags.js";
import { hasTag, type NamedModule, locationText } from "./pin/named-modules.js";
import { findConflicts } from "./pin/conflicts.js";
import { messagesOf, printError, printWarning } from "./pin/findings.js";
import { pinsOf, reportLine } from "./pin/pins.js";
import { failureText } from "./common/error-text.js";
import { readSettings, schemeOptions } from "../runtime/settings.js";

/** The process dependencies of `pin`. */
export interface PinHost {
  readonly env: Environment;
  readonly clock: Clock;
}

/**
 * Adds `pin`, which writes the current digest of each module tag into Compositions. Exit codes: 0
 * success, 1 `--check` found a change, 2 any other error.
 */
export function addPinCommand(program: Command, host: PinHost): void {
  const command = declare(program, "pin")
    .argument(
      "<files...>",
      "YAML or JSON files, or directories to search recursively for .yaml and .yml files; with --check, - reads stdin",
    )
    .option("--check", "write nothing, and exit with 1 if a file would change")
    .option(
      "--in-ref",
      "write the digest to ref, as tag@digest, instead of expectedDigest",
    )
    .addOption(excludeOption())
    .addOption(outputOption("output format; json prints one object per line"));
  addFlags(command, commandFlags.pin)
    .addHelpText("after", HELP)
    .action(async (locations: string[], options: Options) => {
      process.exitCode = await runCommandWithExitCode("pin", () =>
        pin(locations, options, command, host),
      );
    });
}

const HELP = `
The digest is written to expectedDigest, or to ref if that already has a digest. The rest of the
file is preserved, except that an export from kubectl loses resourceVersion and the other fields
that the API server sets. For an export, run the printed kubectl patch command, which cannot
overwrite a later change. Steps without a tag are skipped and listed on stderr. Registry credentials
come from the Docker config (DOCKER_CONFIG).

Nothing is written if a file with an Input is invalid, a tag cannot be resolved, or a Kustomize
overlay certainly breaks a pin. An overlay that might break one is a warning on stderr and does not
change the exit code. --exclude ignores an overlay. If another tool updates ref, such as Flux or
Renovate, use --in-ref and make that tool write digests.

Examples:
  # Pin every tag in a directory
  function-wasm pin compositions/

  # Fail a CI job if a pin is missing or out of date
  function-wasm pin --check compositions/

Exit codes:
  0  every tag is pinned
  1  with --check: a tag has moved, a step has no digest, or a Kustomize overlay breaks a pin
  2  any other error`;

interface Options {
  readonly check?: true;
  readonly exclude?: readonly string[];
  readonly inRef?: true;
  readonly output: "text" | "json";
}

async function pin(
  locations: readonly string[],
  options: Options,
  command: Command,
  host: PinHost,
): Promise<ExitCode> {
  const { check: isCheck = false, exclude = [], inRef = false } = options;
  refuseSecondStdin(locations);
  if (locations.includes("-") && !isCheck)
    throw new FileError(
      "file-invalid",
      "stdin (-) cannot be rewritten: add --check, or name a file",
    );
  const settings = readSettings(command, host.env);
  const parsers = createSourceParsers(
    schemeOptions(settings),
    "registry/repository:tag",
  );
  const found = await readCompositions(
    locations,
    parsers,
    exclude,
    printWarning,
  );
  printSkipped(found);
  for (const problem of found.problems) printError(failureText(problem));
  if (found.problems.length > 0) return 2;
  if (found.modules.length + found.others.length === 0)
    throw noInputError(found);
  const publisher = openPublisher(settings, host, printError);
  const refs = found.modules.map(({ ref }) => ref).filter(hasTag);
  const resolutions = await resolveTags(refs, publisher).finally(() =>
    publisher.close(),
  );
  if (printFailures(found.modules, resolutions) > 0) return 2;
  const pins = pinsOf(found.modules, resolutions);
  const findings = await findConflicts(found, locations, {
    exclude,
    inRef,
    digestOf: (module) => pins.get(module)?.newDigest ?? module.ref.digest,
  });
  const { conflicts, warnings } = messagesOf(findings);
  for (const warning of warnings) printWarning(warning);
  for (const conflict of conflicts) printError(conflict);
  if (conflicts.length > 0 && !isCheck) return 2;
  if (!isCheck)
    await writeDigests(
      found,
      (module) => pins.get(module)?.newDigest ?? null,
      parsers,
      "composition",
      inRef,
    );
  for (const each of pins.values())
    process.stdout.write(reportLine(each, options.output, isCheck));
  const isPinned = [...pins.values()].every(
    ({ newDigest, oldDigest }) => newDigest === oldDigest,
  );
  return isCheck && (!isPinned || conflicts.length > 0) ? 1 : 0;
}

/**
 * Prints each tag that could not be resolved, with its first location. Returns the number of such
 * tags.
 */
function printFailures(
  modules: readonly NamedModule[],
  resolutions: ReadonlyMap<string, TagResolution>,
): number {
  const failures = new Map<string, string>();
  for (const { location, ref } of modules) {
    const text = hasTag(ref) ? tagText(ref) : "";
    const resolution = resolutions.get(text);
    if (resolution?.kind !== "failure" || failures.has(text)) continue;
    failures.set(
      text,
      `${locationText(location)}: ${failureText(resolution.thrown)}`,
    );
  }
  for (const line of failures.values()) printError(line);
  return failures.size;
}

function printSkipped({ modules, others, skipped }: Compositions): void {
  const pinned = modules
    .filter(({ ref }) => !hasTag(ref))
    .map(({ location }) => ({
      location,
      reason: "it is pinned and has no tag",
    }));
  for (const { location, reason } of [...others, ...pinned])
    printError(`${locationText(location)}: skipped: ${reason}`);
  if (skipped !== "") printError(`skipped: ${skipped}`);
}

/** Finding no Input is an error, so that a wrong path cannot pass a CI check. */
function noInputError({ skipped }: Compositions): FileError {
  const others = skipped === "" ? "" : `; skipped: ${skipped}`;
  return new FileError(
    "file-invalid",
    `nothing to pin: found no pipeline step with an Input of wasm.fn.crossplane.io, and no Input${others}`,
  );
}
