import { type Command, Option } from "commander";
import pLimit from "p-limit";

import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import type { RuntimeHost } from "../../runtime/create.js";
import { findModule } from "../common/find-module.js";
import { envOption } from "../common/env-option.js";
import { append, outputOption, type Pair } from "../common/options.js";
import { readSettings, type Settings } from "../../runtime/settings.js";
import { silentLogger } from "../../runtime/noop.js";
import { WORKLOADS } from "../../runtime/profiles.js";
import { openRunRuntime } from "../common/open-runtime.js";
import {
  compositionSamples,
  type CompositionOptions,
} from "./compare/xrs/composite-resources.js";
import {
  createComparer,
  type VerdictOptions,
} from "./compare/compare-sample.js";
import { type Finding, notCompared } from "./compare/finding.js";
import { checkFailures } from "./compare/blind-spots.js";
import {
  trackReplacedPaths,
  unusableFile,
} from "./compare/samples/unread-inputs.js";
import { exitCodeOf, REPORTS } from "./compare/report/report.js";
import type { CompareContext } from "./compare/rounds.js";
import {
  recordedSamples,
  type RecordingOptions,
} from "./compare/samples/recorded-samples.js";
import type { Sample, Samples, Unusable } from "./compare/samples/samples.js";
import { withheldCredentials } from "./compare/samples/placeholders.js";
import {
  compileVersions,
  newlyRequired,
  modulesOf,
} from "./compare/versions.js";
import type { Side } from "./compare/sides.js";
import {
  type FunctionServer,
  isServerAddress,
  openFunctionServer,
} from "./compare/server/function-server.js";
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
import { credentialsByName } from "../pipeline/secrets.js";
import type { Search } from "../files/directories/input-files.js";

/** Adds `module compare`, which reports how a new module version would change each XR. */
export function addCompareCommand(group: Command, host: RuntimeHost): void {
  const command = group
    .command("compare")
    .summary("show what a new module version would change")
    .description(
      "Run two versions of a module, or a module and the function's own server, on requests or exported XRs, and report the differences for each XR.",
    )
    .argument(
      "<old>",
      "current version: a module file, registry/repository with a tag or digest, or a function's server as grpc://host:port",
    )
    .argument("<new>", "new version: a file, a reference or a server")
    .addOption(
      new Option(
        "--requests <path>",
        "file or directory of recorded requests (see `module recorded`), or of RunFunctionRequests in JSON; repeatable",
      )
        .argParser(append)
        .conflicts([
          "xrs",
          "composition",
          "function",
          "functions",
          "functionModule",
          "newComposition",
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
      "--allow-generated",
      "accept values that both versions generate, such as passwords, and list their fields",
    )
    .option(
      "--allow-unmatched",
      "treat a required resource or schema as nonexistent if no file contains it",
    )
    .option(
      "--allow-egress",
      "really send the modules' HTTP requests that --sandbox-policy-file grants; each is repeated many times",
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
    .option(
      "--composition <file>",
      "with --xrs: YAML file or directory of Compositions",
    )
    .addOption(
      new Option(
        "--new-composition <file>",
        "with --xrs: the edited Compositions; <new> runs with their step, and <old> with that of --composition",
      ).conflicts("env"),
    )
    .option(
      "--function <name>",
      "with --xrs and a server: the function that it runs, as in functionRef.name; every step that calls it is compared",
    )
    .addOption(
      envOption(
        "variable for the modules, as in the container; replaces the step's env",
      ),
    )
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
  const replacedPaths = trackReplacedPaths(command);
  addFlags(command, commandFlags["module compare"])
    .addHelpText("after", HELP)
    .action(async (old: string, next: string, options: Options) => {
      process.exitCode = await runCommandWithExitCode(
        "module compare",
        (print) =>
          compare(
            [old, next],
            { ...options, replacedPaths },
            command,
            host,
            print,
          ),
      );
    });
}

const HELP = `
Both versions get the same request. Two modules also get the same clock and random numbers.
A module has no network access, unless --allow-egress is given.
With --requests, each Secret in --function-credentials becomes the credential of the same name.
Without --sandbox-policy-file, every capability that they request is granted.
Compiled code is cached in $XDG_CACHE_HOME/function-wasm.
Directories are searched recursively, and one input file may be - for stdin.
The signature flags apply to references, not files.

A server must be started with --insecure. It has real network access and side effects, and gets
the step's credentials. Each request is sent at least 3 times, and a few hundred times if that is
needed to tell a difference from chance. A field that varies in only one version is a change.
A value that both versions generate is inconclusive without --allow-generated.

Examples:
  function-wasm module compare ghcr.io/acme/greeter:v1 out/greeter.wasm --requests recorded.jsonl
  function-wasm module compare old.wasm new.wasm --xrs xrs.yaml --composition composition.yaml
  function-wasm module compare grpc://127.0.0.1:9443 new.wasm --xrs xrs.yaml --composition apis/

Exit codes:
  0  no differences
  1  differences found
  2  inconclusive, or an error`;

interface Options
  extends
    RequestOptions,
    VerdictOptions,
    Partial<CompositionOptions & RecordingOptions> {
  readonly env?: readonly Pair[];
  readonly allowEgress?: true;
  readonly allowUnmatched?: true;
  readonly replacedPaths: readonly Unusable[];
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
  if (
    options.function !== undefined &&
    ![oldText, newText].some(isServerAddress)
  )
    throw new ConfigError(
      "flag-invalid",
      "--function: expected <old> or <new> to be grpc://host:port; for two modules, use --function-module",
    );
  const given = readSettings(command, host.env);
  const settings = {
    ...given,
    allowUnpinnedTags: true,
    moduleDir: given.moduleDir ?? process.cwd(),
  };
  const allowsEgress = options.allowEgress ?? false;
  if (allowsEgress && settings.sandboxPolicyFile === null)
    throw new ConfigError(
      "flag-invalid",
      "--allow-egress: expected --sandbox-policy-file, whose rules grant the requests",
    );
  const files = await readRequestFiles(
    options,
    createDiagnostics(print),
    [
      options.requests,
      options.liveXrs,
      options.xrs,
      options.composition,
      options.newComposition,
      options.functions,
      options.oldManifest,
      options.newManifest,
    ].flat(),
  );
  const unread = [...options.replacedPaths];
  const search: Search = {
    ...files.search,
    onUnread: (file, reason) => unread.push(unusableFile(file, reason)),
  };
  const isComplete = options.allowUnmatched === true;
  const pool =
    hasRequired(options) || isComplete
      ? { ...files.pool, keepsGiven: true, isComplete }
      : null;
  const parts = await openRunRuntime(
    settings,
    host,
    print,
    // Granting everything is safe: without a policy there is no network access, and /tmp is in memory.
    { engine: WORKLOADS.manyRuns, grantsAll: true, logger: silentLogger },
  );
  const servers: FunctionServer[] = [];
  async function findVersion(side: Side, text: string, file?: string) {
    const label = `<${side}>`;
    const flag = `--${side}-manifest`;
    if (!isServerAddress(text))
      return await findModule(
        { text, label, manifest: { flag, file } },
        settings,
        parts,
      );
    if (file !== undefined)
      throw new ConfigError(
        "flag-invalid",
        `${flag} applies only to a file: a server has no manifest`,
      );
    const server = await openFunctionServer(text, label, parts.clock);
    servers.push(server);
    return server;
  }
  try {
    const old = await findVersion("old", oldText, options.oldManifest);
    const next = await findVersion("new", newText, options.newManifest);
    const compareContext = {
      versions: { old, new: next },
      parts,
      pool,
      allowsEgress,
      isLive: allowsEgress || servers.length > 0,
      env: options.env,
    };
    const { notes, samples, unaffected, unusable } = await withProgress(
      print,
      readSamples(compareContext, { ...files, search }, settings),
    );
    await withProgress(print, compileVersions(compareContext.versions, parts));
    const compared = await compareAll(samples, compareContext, options, print);
    const findings = [
      ...checkFailures(compared, samples),
      ...[...unusable, ...unread].map(({ name, reason, step }) => ({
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
          ...modulesOf(compareContext.versions).flatMap(
            ({ warnings }) => warnings,
          ),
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
    for (const server of servers) server.close();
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
    return async (compareContext, { credentials, gaps, pool, search }) => {
      const found = await recordedSamples(
        { ...options, requests, credentials: credentialsByName(credentials) },
        compareContext,
        pool.diagnostics,
        search,
      );
      const unread = gaps.map(({ message }) => ({
        name: "(other files)",
        reason: message,
      }));
      return { ...found, unusable: [...found.unusable, ...unread] };
    };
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
  options: VerdictOptions,
  print: Print,
): Promise<Finding[]> {
  const compareSample = createComparer(compareContext, samples.length, options);
  // A server gets one request at a time, so that a crash affects only the request that causes it.
  const limit = pLimit(compareContext.isLive ? 1 : CONCURRENCY);
  const remaining = () => limit.activeCount + limit.pendingCount;
  try {
    return await withProgress(
      print,
      limit.map(samples, compareSample),
      () => `${samples.length - remaining()} of ${samples.length} compared`,
    );
  } finally {
    limit.clearQueue();
  }
}
