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
  createComparer,
  type Finding,
  notCompared,
  unlessInconclusive,
} from "./compare/compare-sample.js";
import { exitCodeOf, REPORTS } from "./compare/report.js";
import type { CompareContext } from "./compare/rounds.js";
import {
  recordedSamples,
  type RecordingOptions,
} from "./compare/recorded-samples.js";
import type { Sample, Samples } from "./compare/samples.js";
import { withheldCredentials } from "./compare/placeholders.js";
import {
  compileVersions,
  newlyRequired,
  type Side,
} from "./compare/versions.js";
import {
  runCommandWithExitCode,
  type ExitCode,
  type Print,
} from "../common/exit-code.js";
import { createDiagnostics } from "../common/diagnostics.js";
import { withProgress } from "../common/guest-log.js";
import { findFunctionModules } from "../pipeline/function-modules.js";
import {
  readRequestFiles,
  type RequestFiles,
} from "../pipeline/request-files.js";
import {
  addRequestOptions,
  functionModuleOption,
  hasRequired,
  REQUEST_CONTENT_OPTIONS,
  type RequestOptions,
} from "../pipeline/request-options.js";

/** Adds `module compare`, which reports how a new module version would change each XR. */
export function addCompareCommand(group: Command, host: RuntimeHost): void {
  const command = group
    .command("compare")
    .summary("show what a new module version would change")
    .description(
      "Run two versions of a module on recorded requests or exported XRs, and report the differences for each XR.",
    )
    .argument(
      "<old>",
      "current module: a file, or registry/repository with a tag or digest",
    )
    .argument("<new>", "new module: a file or a reference")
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
      "accept an unchanged result even if part of the XR's spec or the config was redacted",
    )
    .option(
      "--module <location>",
      "use the requests that ran any version of this module, such as ghcr.io/acme/greeter, instead of those that ran <old>",
    )
    .option(
      "--only <kind/namespace/name>",
      "compare only this XR and show all its differences; repeatable",
      append,
    )
    .option(
      "--xrs <paths...>",
      "instead of --requests: YAML files or directories of XRs, from kubectl get -o yaml",
    )
    .option("--composition <file>", "with --xrs: YAML file of the Composition")
    .option(
      "--step <name>",
      "step to compare if several run <old>: its name with --xrs, its ID with --requests",
    )
    .option(
      "--functions <path>",
      "with --xrs: YAML file or directory of Functions, for earlier steps that have a development target",
    )
    .addOption(functionModuleOption());
  addRequestOptions(command)
    .option(
      "--old-manifest <file>",
      "manifest of <old>, if it is a file (default: wasmfn.yaml next to it, if present)",
    )
    .option(
      "--new-manifest <file>",
      "manifest of <new>, if it is a file (default: wasmfn.yaml next to it, if present)",
    )
    .addOption(
      outputOption(
        "output format; json prints one object, markdown prints a pull request comment",
        ["markdown"],
      ),
    );
  addFlags(command, commandFlags["module compare"])
    .addHelpText("after", HELP)
    .action(async (old: string, next: string, options: Options) => {
      process.exitCode = await runCommandWithExitCode(
        "module compare",
        (print) => compare([old, next], options, command, host, print),
      );
    });
}

const HELP = `
Both versions get the same request, clock and random numbers, and have no network access.
Without --sandbox-policy-file, every capability that they request is granted.
Compiled code is cached in $XDG_CACHE_HOME/function-wasm.
The signature flags apply to references, not files.

Examples:
  function-wasm module compare ghcr.io/acme/greeter:v1 out/greeter.wasm --requests recorded.jsonl
  function-wasm module compare old.wasm new.wasm --xrs xrs.yaml --composition composition.yaml

Exit codes:
  0  no differences
  1  differences found
  2  inconclusive, or an error`;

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
  print: Print,
): Promise<ExitCode> {
  const readSamples = chooseSampleReader(options);
  const given = readSettings(command, host.env);
  const settings = {
    ...given,
    allowUnpinnedTags: true,
    moduleDir: given.moduleDir ?? process.cwd(),
  };
  const files = await readRequestFiles(options, createDiagnostics(print));
  const pool = hasRequired(options)
    ? { ...files.pool, keepsGiven: true }
    : null;
  const parts = await openRunRuntime(
    settings,
    host,
    print,
    // Granting everything is safe: there is no network access, requests carry no credentials, and
    // /tmp is in memory.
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
    const compareContext = { versions: { old, new: next }, parts, pool };
    const { notes, samples, unaffected, unusable } = await withProgress(
      print,
      readSamples(compareContext, files, settings),
    );
    await withProgress(print, compileVersions(compareContext.versions, parts));
    const findings = [
      ...(await compareAll(
        samples,
        compareContext,
        options.allowRedacted ?? false,
        print,
      )),
      ...unusable.map(({ name, reason, step }) => ({
        ...notCompared(name, reason),
        step,
      })),
    ];
    process.stdout.write(
      REPORTS[options.output]({
        versions: compareContext.versions,
        findings,
        unaffected,
        notes: [
          ...old.warnings,
          ...next.warnings,
          ...notes,
          ...withheldCredentials(compareContext.versions, samples),
          ...(settings.sandboxPolicyFile === null
            ? newlyRequired(compareContext.versions)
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

/** Chooses the source of the requests: a recording, or XRs and a Composition. */
function chooseSampleReader(
  options: Options,
): (
  compareContext: CompareContext,
  files: RequestFiles,
  settings: Settings,
) => Promise<Samples> {
  const { composition, functionModule = [], requests, xrs } = options;
  if (requests !== undefined)
    return (compareContext) =>
      recordedSamples({ ...options, requests }, compareContext);
  if (xrs !== undefined && composition !== undefined)
    return async (compareContext, files, settings) =>
      await compositionSamples(
        { ...options, composition, xrs },
        files,
        await findFunctionModules(
          functionModule,
          settings,
          compareContext.parts,
        ),
        compareContext,
      );
  throw new ConfigError(
    "flag-invalid",
    "no requests to compare: pass --requests with a recording, or both --xrs and --composition",
  );
}

/** Concurrent requests let one response be decoded while other requests run. */
const CONCURRENCY = 4;

async function compareAll(
  samples: readonly Sample[],
  compareContext: CompareContext,
  allowRedacted: boolean,
  print: Print,
): Promise<Finding[]> {
  const compareSample = createComparer(compareContext);
  const limit = pLimit(CONCURRENCY);
  const remaining = () => limit.activeCount + limit.pendingCount;
  try {
    return await withProgress(
      print,
      limit.map(samples, async (sample) => ({
        ...unlessInconclusive(
          await compareSample(sample),
          sample,
          allowRedacted,
        ),
        step: sample.step,
      })),
      () => `${samples.length - remaining()} of ${samples.length} compared`,
    );
  } finally {
    limit.clearQueue();
  }
}
