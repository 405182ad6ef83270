import { type Command, Option } from "commander";
import pLimit from "p-limit";

import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import type { RuntimeHost } from "../../runtime/create.js";
import { append, appendPair, outputOption } from "../common/options.js";
import { readSettings } from "../../runtime/settings.js";
import { silentLogger } from "../../runtime/noop.js";
import { WORKLOADS } from "../../runtime/profiles.js";
import { openRunRuntime } from "../common/open-runtime.js";
import {
  compositionSamples,
  type XrOptions,
} from "./compare/composite-resources.js";
import { createJudge, type Finding, notCompared } from "./compare/judge.js";
import { exitCodeOf, REPORTS } from "./compare/report.js";
import type { Bench } from "./compare/rounds.js";
import { recordedSamples, type Sample } from "./compare/samples.js";
import { withheldCredentials } from "./compare/stand-ins.js";
import {
  compileVersions,
  findVersion,
  newlyRequired,
} from "./compare/versions.js";
import {
  attemptVerdict,
  type ExitCode,
  type Say,
} from "../common/exit-code.js";
import { sayingSo } from "../common/guest-log.js";
import { readPool } from "./run/request.js";

/** Adds `module compare`, which says what a new version of a module would change, and for whom. */
export function addCompareCommand(group: Command, host: RuntimeHost): void {
  const command = group
    .command("compare")
    .description(
      "run two versions of a module on the requests of a cluster, and print what the new one changes, and for whom",
    )
    .argument(
      "<old>",
      "the module that runs today: a file, or registry/repository with a tag or a digest",
    )
    .argument("<new>", "the module that is to take its place, likewise")
    .addOption(
      new Option(
        "--requests <path>",
        "file or directory of recorded requests (see `module recorded`); repeatable, once for each pod",
      )
        .argParser(append)
        .conflicts(["xrs", "composition", "step", "observed", "context"]),
    )
    .option(
      "--module <location>",
      "take the requests that ran any version of this module, such as ghcr.io/acme/greeter, instead of those that ran <old>",
    )
    .option(
      "--only <kind/namespace/name>",
      "this composite resource alone, with all its differences; repeatable",
      append,
    )
    .option(
      "--xrs <paths...>",
      "without a recording: YAML files or directories of composite resources, as kubectl get -o yaml prints them",
    )
    .option(
      "--composition <file>",
      "with --xrs: YAML file of their Composition",
    )
    .option(
      "--step <name>",
      "with --xrs: the step that runs <old>, where that is not clear",
    )
    .option(
      "--observed <path>",
      "with --xrs: YAML file or directory of their composed resources",
    )
    .option(
      "--context <key=value>",
      "with --xrs: a value of the context, in YAML or JSON; repeatable",
      appendPair,
    )
    .option(
      "--required-resources <path>",
      "YAML file or directory of resources that the modules may ask for; repeatable",
      append,
    )
    .option(
      "--old-manifest <file>",
      "the manifest of a file <old>; without this option the wasmfn.yaml beside it, if there is one",
    )
    .option("--new-manifest <file>", "the same for <new>")
    .addOption(
      outputOption(
        "text; json: one object; or markdown: a comment for a pull request",
        ["markdown"],
      ),
    );
  addFlags(command, commandFlags["module compare"])
    .addHelpText("after", HELP)
    .action(async (old: string, next: string, options: Options) => {
      process.exitCode = await attemptVerdict("module compare", (say) =>
        compare([old, next], options, command, host, say),
      );
    });
}

const HELP = `
Both get the same request, time of day and random numbers, and reach no server. Without
--sandbox-policy-file the operator is taken to grant what they ask for. Their machine code
is kept in $XDG_CACHE_HOME/function-wasm. The signature flags apply to references, not files.

Exit code: 0 nothing changes, 1 something does, 2 it could not be told.`;

interface Options extends Partial<XrOptions> {
  readonly requests?: readonly string[];
  readonly requiredResources?: readonly string[];
  readonly oldManifest?: string;
  readonly newManifest?: string;
  readonly output: keyof typeof REPORTS;
}

async function compare(
  [oldText, newText]: readonly [string, string],
  options: Options,
  command: Command,
  host: RuntimeHost,
  say: Say,
): Promise<ExitCode> {
  const readSamples = samplesOf(options);
  const settings = {
    ...readSettings(command, host.env),
    allowUnpinnedTags: true,
  };
  const { requiredResources } = options;
  const pool = requiredResources
    ? await readPool(requiredResources, say)
    : null;
  const parts = await openRunRuntime(
    { ...settings, moduleDir: settings.moduleDir ?? process.cwd() },
    host,
    say,
    // Nothing is given away: no server is reached, no request has a credential, and /tmp is memory.
    { engine: WORKLOADS.manyRuns, grantsAll: true, logger: silentLogger },
  );
  try {
    const [old, next] = await Promise.all([
      findVersion("old", oldText, options.oldManifest, settings, parts),
      findVersion("new", newText, options.newManifest, settings, parts),
    ]);
    const bench = { versions: { old, new: next }, parts, pool };
    const { remarks, samples, unusable } = await sayingSo(
      say,
      readSamples(bench),
    );
    await sayingSo(say, compileVersions(bench.versions, parts));
    const findings = [
      ...(await judgeAll(samples, bench, say)),
      ...unusable.map(({ name, reason }) => notCompared(name, reason)),
    ];
    process.stdout.write(
      REPORTS[options.output]({
        versions: bench.versions,
        findings,
        remarks: [
          ...old.remarks,
          ...next.remarks,
          ...remarks,
          ...withheldCredentials(bench.versions, samples),
          ...(settings.sandboxPolicyFile === null
            ? newlyRequired(bench.versions)
            : []),
        ],
        isInFull: options.only !== undefined,
      }),
    );
    return exitCodeOf(findings);
  } finally {
    await parts.close();
  }
}

/** Where the requests come from. */
function samplesOf(options: Options) {
  const { composition, requests, xrs } = options;
  if (requests !== undefined)
    return ({ versions }: Bench) =>
      recordedSamples(requests, versions.old, options);
  if (xrs !== undefined && composition !== undefined)
    return (bench: Bench) =>
      compositionSamples({ ...options, composition, xrs }, bench);
  throw new ConfigError(
    "flag-invalid",
    "expected something to compare them on: give --requests with a recording, or both --xrs and --composition",
  );
}

/** Answers are read while other requests run. */
const AT_ONCE = 4;

async function judgeAll(
  samples: readonly Sample[],
  bench: Bench,
  say: Say,
): Promise<Finding[]> {
  const judge = createJudge(bench);
  const limit = pLimit(AT_ONCE);
  const left = () => limit.activeCount + limit.pendingCount;
  try {
    return await sayingSo(
      say,
      limit.map(samples, judge),
      () => `${samples.length - left()} of ${samples.length} are compared`,
    );
  } finally {
    limit.clearQueue();
  }
}
