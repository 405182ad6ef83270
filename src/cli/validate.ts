import { type Command, Option } from "commander";

import { type AdmissionError, compositeFromJson } from "../admission/index.js";
import { addFlags, ConfigError } from "../config/config.js";
import { commandFlags } from "../config/flag-groups.js";
import { flags } from "../config/flags.js";
import {
  addUnsupportedFlags,
  refuseUnsupportedFlags,
} from "../config/unsupported-flags.js";
import { logTlsWarnings } from "../function/index.js";
import type { RuntimeHost } from "../runtime/create.js";
import { warningLogger } from "../runtime/flag-warnings.js";
import { logCaWarnings } from "../runtime/startup-files.js";
import { openRuntime } from "./common/open-runtime.js";
import { append, outputOption } from "./common/options.js";
import { withFlagPrefix } from "./files/flag-prefix.js";
import { readRecordings } from "./files/requests/recorded-requests.js";
import {
  inputCeilings,
  readSettings,
  requireModuleDir,
} from "../runtime/settings.js";
import { createDiagnostics } from "./common/diagnostics.js";
import { type ExitCode, stderrPrinter } from "./common/exit-code.js";
import { readXr } from "./pipeline/read-xr.js";
import { readDefinition } from "./pipeline/request-files.js";
import { addXrOptions, type XrOptions } from "./pipeline/request-options.js";
import { observedXr } from "./crossplane/xr/stored-xr.js";
import { requireDefinition } from "./crossplane/xr/definition.js";
import { githubReport } from "./validate/github.js";
import { fail, validateFiles } from "./validate/validate-files.js";
import type { ObservedXr } from "./validate/check.js";
import { jsonReport, type Report, textReport } from "./validate/report.js";
import {
  excludeOption,
  noteSkipped,
  type Search,
} from "./files/directories/input-files.js";
import type { KubernetesObject } from "./files/objects/kubernetes-object.js";
import { REQUESTS } from "./files/directories/wanted.js";
import { refuseSecondStdin } from "./files/stdin.js";
import { declare } from "./outline.js";

/**
 * Adds `validate`, which checks Inputs as the server would, without a cluster. Exit codes: 0 all
 * are admitted, 1 an Input is refused, 2 the command failed or found no Input.
 */
export function addValidateCommand(program: Command, host: RuntimeHost): void {
  const command = declare(program, "validate")
    .argument(
      "[files...]",
      "YAML or JSON files, or directories to search recursively for .yaml and .yml files; - reads stdin. Required unless --requests is set",
    )
    .addOption(excludeOption())
    .option(
      "--xr <file>",
      "observed XR, used to resolve module.from and as the Cedar principal. If omitted, module.from is not resolved and the principal has no namespace or kind",
    );
  addXrOptions(command)
    .addOption(
      new Option(
        "--requests <path>",
        "file or directory of recorded requests. Reports those that the Inputs would refuse or, without files, those that the flags and operator policy would refuse. Implies --resolve; repeatable",
      )
        .argParser(append)
        .conflicts(["xr", "xrName", "xrd"]),
    )
    .option(
      "--function-name <name>",
      "check only the steps that call this function or package, regardless of their input",
    )
    .option(
      "--resolve",
      "also load and compile the modules, and check the requirements in their manifests",
    )
    .option("--no-resolve", "with --requests, do not load the modules")
    .addOption(
      outputOption(
        "output format; json prints one object per line, github prints GitHub Actions annotations",
        ["github"],
      ),
    );
  addFlags(command, commandFlags.validate);
  addOtherFlags(command);
  command
    .addHelpText("after", HELP)
    .action(async (locations: string[], options: Options) => {
      if (locations.length === 0 && options.requests === undefined)
        command.error("error: missing required argument 'files'");
      process.exitCode = await validate(locations, options, command, host);
    });
}

/**
 * Adds the remaining `serve` flags as hidden options, so that a server's whole command line is
 * accepted. Their environment variables are ignored, because they may be set for another program.
 */
function addOtherFlags(command: Command): void {
  const shown = new Set(command.options);
  const commandLineOnly = flags
    .map(({ name }) => name)
    .filter((name) => !commandFlags.validate.names.includes(name));
  addFlags(command, { names: [], commandLineOnly });
  addUnsupportedFlags(command);
  for (const option of command.options)
    if (!shown.has(option)) option.hideHelp();
}

const HELP = `
Without --resolve, only the Input is checked, not whether its module exists or loads; a missing Path
file is a warning. To check what a module returns, use render. With --resolve, every module is
pulled even if it is cached. Compiled code is reused from $XDG_CACHE_HOME/function-wasm.

Pass the flag values that your server uses. Flags of serve that are not listed here are accepted
and have no effect on the result.

Examples:
  # Check a directory of Compositions against the operator policy
  function-wasm validate compositions/ --sandbox-policy-file policy.cedar

  # Also load the modules, including those that an XR selects
  function-wasm validate composition.yaml --xr xr.yaml --resolve

  # Check the Compositions in a cluster
  kubectl get compositions -o yaml | function-wasm validate -

Exit codes: 0 every Input is admitted (warnings are allowed), 1 an Input is refused, 2 a file, flag
or policy is invalid, an Input could not be checked, or no Input was found.`;

interface Options extends XrOptions {
  readonly exclude?: readonly string[];
  readonly xr?: string;
  readonly functionName?: string;
  readonly resolve?: boolean;
  readonly requests?: readonly string[];
  readonly output: "text" | "json" | "github";
}

/** Does not throw. */
async function validate(
  locations: readonly string[],
  options: Options,
  command: Command,
  host: RuntimeHost,
): Promise<ExitCode> {
  const report = reportFor(options, host);
  try {
    const others = [
      locations,
      options.xr,
      options.xrd,
      options.requests,
    ].flatMap((paths) => paths ?? []);
    refuseSecondStdin(others);
    const search = {
      exclude: options.exclude ?? [],
      others,
      note: printToStderr,
    };
    refuseUnsupportedFlags(command, {});
    const config = readSettings(command, host.env);
    const { requests, resolve: resolves = requests !== undefined } = options;
    if (resolves) requireModuleDir(config);
    const recordings = requests
      ? await withFlagPrefix("--requests", () =>
          readRecordings(requests, search),
        )
      : null;
    await noteSkipped(requests ?? [], REQUESTS, search);
    const audited: AdmissionError[] = [];
    const startup = { isOver: false, warnings: 0 };
    const logger = warningLogger((text) => {
      // Later warnings are about an Input, which has its own report.
      if (startup.isOver) return;
      startup.warnings += 1;
      process.stderr.write(report.warning(text));
    });
    const runtime = await openRuntime(config, host, {
      cache: resolves ? "user" : "none",
      audit: (refusal) => audited.push(refusal),
      logger,
    });
    try {
      logCaWarnings(config, host.env, logger);
      if (config.tlsCertsDir !== null && !config.insecure)
        await logTlsWarnings(config.tlsCertsDir, host.clock, logger);
      startup.isOver = true;
      const definition = await readDefinition(options, search);
      if (definition !== null) requireDefinition(definition);
      return await validateFiles(locations, {
        parts: {
          admission: runtime.admission,
          ceilings: inputCeilings(config),
          moduleDir: config.moduleDir,
          xr: await readObservedXr(options, definition, search),
          unknownXr: compositeFromJson(undefined),
          resolve: resolves ? { runtime, print: printToStderr } : null,
          logger: runtime.logger,
          takeAudited: () => audited.splice(0),
        },
        report,
        flagWarnings: startup.warnings,
        definition,
        search,
        functionName: options.functionName ?? null,
        recordings,
      });
    } finally {
      await runtime.close();
    }
  } catch (thrown) {
    return fail(thrown, report);
  }
}

/** Reads `--xr` and builds the observed XR that `render` would send. */
async function readObservedXr(
  { xr: file, xrName }: Options,
  definition: KubernetesObject | null,
  search: Search,
): Promise<ObservedXr | null> {
  if (file === undefined) {
    if (xrName === undefined) return null;
    throw new ConfigError("flag-invalid", "--xr-name needs --xr");
  }
  const diagnostics = createDiagnostics(printToStderr);
  const found = await withFlagPrefix("--xr", () =>
    readXr(file, xrName, {
      definition,
      observed: null,
      pool: { diagnostics },
      search,
    }),
  );
  const { apiVersion, kind } = found.xr;
  const object = observedXr({
    ...found,
    composition: null,
    observed: new Map(),
  });
  return { type: { apiVersion, kind }, resource: compositeFromJson(object) };
}

function reportFor({ output }: Options, { env }: RuntimeHost): Report {
  switch (output) {
    case "text":
      return textReport;
    case "json":
      return jsonReport;
    case "github":
      return githubReport(env["GITHUB_WORKSPACE"]);
  }
}

const printToStderr = stderrPrinter("validate");
