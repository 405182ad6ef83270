import { type Command, Option } from "commander";
import pLimit from "p-limit";

import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import type { RuntimeHost } from "../../runtime/create.js";
import { findModule } from "../common/find-module.js";
import { append, outputOption } from "../common/options.js";
import { readSettings, type Settings } from "../../runtime/settings.js";
import { silentLogger } from "../../runtime/noop.js";
import { WORKLOADS } from "../../runtime/profiles.js";
import { openRunRuntime } from "../common/open-runtime.js";
import {
  compositionSamples,
  type CompositionOptions,
} from "./compare/composite-resources.js";
import {
  createJudge,
  type Finding,
  notCompared,
  unlessInconclusive,
} from "./compare/judge.js";
import { exitCodeOf, REPORTS } from "./compare/report.js";
import type { Bench } from "./compare/rounds.js";
import {
  recordedSamples,
  type RecordingOptions,
} from "./compare/recorded-samples.js";
import type { Sample, Samples } from "./compare/samples.js";
import { withheldCredentials } from "./compare/stand-ins.js";
import {
  compileVersions,
  newlyRequired,
  type Side,
} from "./compare/versions.js";
import {
  attemptVerdict,
  type ExitCode,
  type Say,
} from "../common/exit-code.js";
import { sayingSo } from "../common/guest-log.js";
import { findFunctionModules } from "../render/function-modules.js";
import {
  readRequestFiles,
  type RequestFiles,
} from "../render/request-files.js";
import {
  addRequestOptions,
  functionModuleOption,
  REQUEST_CONTENT_OPTIONS,
  type RequestOptions,
} from "../render/request-options.js";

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
        .conflicts([
          "xrs",
          "composition",
          "functions",
          "functionModule",
          "functionCredentials",
          ...REQUEST_CONTENT_OPTIONS,
        ]),
    )
    .addOption(
      new Option(
        "--live-xrs <paths...>",
        "with --requests: the XRs that exist now, from kubectl get -o yaml; finds those that are paused, deleted or missing from the recording",
      ).conflicts("xrs"),
    )
    .option(
      "--allow-redacted",
      "accept an unchanged result although part of the XR's spec or the config was redacted",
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
      "the step that runs <old>, where there are several: its name with --xrs, its id with --requests",
    )
    .option(
      "--functions <path>",
      "with --xrs: YAML file or directory of Functions, for earlier steps that have a development target",
    )
    .addOption(functionModuleOption());
  addRequestOptions(command)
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

Exit code: 0 nothing changes, 1 something changes, 2 inconclusive or an error.`;

interface Options
  extends RequestOptions, Partial<CompositionOptions & RecordingOptions> {
  readonly allowRedacted?: true;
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
  const given = readSettings(command, host.env);
  const settings = {
    ...given,
    allowUnpinnedTags: true,
    moduleDir: given.moduleDir ?? process.cwd(),
  };
  const files = await readRequestFiles(options, say);
  const { extraResources, requiredResources, requiredSchemas } = options;
  const hasPool =
    (requiredResources ?? extraResources ?? requiredSchemas) !== undefined;
  const pool = hasPool ? { ...files.pool, keepsGiven: true } : null;
  const parts = await openRunRuntime(
    settings,
    host,
    say,
    // Nothing is given away: no server is reached, no request has a credential, and /tmp is memory.
    { engine: WORKLOADS.manyRuns, grantsAll: true, logger: silentLogger },
  );
  try {
    const findVersion = (side: Side, text: string, file: string | undefined) =>
      findModule(
        {
          text,
          label: `<${side}>`,
          manifest: { flag: `--${side}-manifest`, file },
        },
        settings,
        parts,
      );
    const [old, next] = await Promise.all([
      findVersion("old", oldText, options.oldManifest),
      findVersion("new", newText, options.newManifest),
    ]);
    const bench = { versions: { old, new: next }, parts, pool };
    const { remarks, samples, unaffected, unusable } = await sayingSo(
      say,
      readSamples(bench, files, settings),
    );
    await sayingSo(say, compileVersions(bench.versions, parts));
    const findings = [
      ...(await judgeAll(samples, bench, options.allowRedacted ?? false, say)),
      ...unusable.map(({ name, reason, step }) => ({
        ...notCompared(name, reason),
        step,
      })),
    ];
    process.stdout.write(
      REPORTS[options.output]({
        versions: bench.versions,
        findings,
        unaffected,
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
function samplesOf(
  options: Options,
): (bench: Bench, files: RequestFiles, settings: Settings) => Promise<Samples> {
  const { composition, functionModule = [], requests, xrs } = options;
  if (requests !== undefined)
    return (bench) => recordedSamples({ ...options, requests }, bench);
  if (xrs !== undefined && composition !== undefined)
    return async (bench, files, settings) =>
      await compositionSamples(
        { ...options, composition, xrs },
        files,
        await findFunctionModules(functionModule, settings, bench.parts),
        bench,
      );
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
  allowRedacted: boolean,
  say: Say,
): Promise<Finding[]> {
  const judge = createJudge(bench);
  const limit = pLimit(AT_ONCE);
  const left = () => limit.activeCount + limit.pendingCount;
  try {
    return await sayingSo(
      say,
      limit.map(samples, async (sample) => ({
        ...unlessInconclusive(await judge(sample), sample, allowRedacted),
        step: sample.step,
      })),
      () => `${samples.length - left()} of ${samples.length} are compared`,
    );
  } finally {
    limit.clearQueue();
  }
}
