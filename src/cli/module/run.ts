import { dirname, join, relative, resolve } from "node:path";

import { type JsonObject, toBinary } from "@bufbuild/protobuf";
import { type Command, Option } from "commander";

import {
  AdmissionError,
  UndeclaredCredentialError,
} from "../../admission/index.js";
import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import {
  RunFunctionRequestSchema,
  type RunFunctionResponse,
} from "../../gen/run_function_pb.js";
import { callFunction } from "../../runtime/call.js";
import type { RuntimeHost } from "../../runtime/create.js";
import {
  callUntilStable,
  unmetRequirements,
} from "../pipeline/requirements.js";
import {
  addRequestOptions,
  REQUEST_CONTENT_OPTIONS,
  requestFiles,
} from "../pipeline/request-options.js";
import type { OutputFile } from "../files/output-file.js";
import { refuseStdin } from "../files/stdin.js";
import { envOption } from "../common/env-option.js";
import { looksSecret } from "../common/likely-secrets.js";
import { outputOption } from "../common/options.js";
import { readSettings } from "../../runtime/settings.js";
import { withSubstitutedModule } from "../../runtime/substitute-module.js";
import { openRunRuntime } from "../common/open-runtime.js";
import { refuseOptionWithNegation } from "../common/exclusive-options.js";
import { requireModuleFile } from "./shared/local-module.js";
import { type ManifestOption } from "./shared/manifest-file.js";
import { exists, MANIFEST_NAME } from "./shared/project-files.js";
import { findManifestMismatch } from "./shared/stale-manifest.js";
import {
  withExitCode,
  type ExitCode,
  type Print,
} from "../common/exit-code.js";
import {
  type LoggedLine,
  logPrinter,
  moduleLogger,
  withProgress,
  escapeForTerminal,
} from "../common/guest-log.js";
import {
  isInline,
  readRequest,
  type RunRequestOptions,
} from "./run/request.js";
import {
  discardedWarmUpText,
  requestOutput,
  saveWarmUpRequest,
} from "../pipeline/save-request.js";
import { reportModulePreview, type Round } from "./run/preview.js";
import { createDiagnostics, warningText } from "../common/diagnostics.js";
import {
  addPreviewOptions,
  enforceFailOnWarning,
  type PreviewOptions,
  requireObserved,
} from "../pipeline/preview.js";
import { runOnChange } from "./run/watch.js";
import { type NotingEngine, withRunNotes } from "./run/run-notes.js";
import {
  createOutputRedactor,
  type OutputRedactor,
} from "../pipeline/output-redactor.js";
import { redactFor } from "../pipeline/pipeline.js";
import { fatalMessage, jsonReport, textReport } from "./run/report.js";

/** Adds `module run`, which runs a module once and prints its response. */
export function addRunCommand(group: Command, host: RuntimeHost): void {
  const command = group.command("run");
  command
    .summary("run a module locally and print its response")
    .description(
      "Run a module once, as the server would, and print its response. Needs no server or cluster.",
    )
    .argument("[wasm]", "module file; omit it with --native")
    .addOption(
      new Option(
        "--native <command>",
        "run the function's own gRPC server instead of a module, outside the sandbox; the shell command gets --insecure and --address",
      ).conflicts("watch"),
    )
    .option(
      "--xr <file>",
      "YAML file of the composite resource (default: a placeholder XR with no spec)",
    )
    .option(
      "--config <file>",
      "YAML file of the step's config, or inline YAML that starts with {",
    )
    .addOption(
      envOption(
        command,
        "literal variable for the step's env, which replaces any env in --request",
      ),
    );
  addRequestOptions(command)
    .addOption(
      new Option(
        "--request <file>",
        "YAML or JSON file of a RunFunctionRequest, a recorded request or a Pipeline Inspector line; <wasm> replaces the module in its Input",
      ).conflicts(["xr", "config", ...REQUEST_CONTENT_OPTIONS]),
    )
    .option(
      "--manifest <file>",
      "module manifest (default: wasmfn.yaml next to the module, or in the working directory with --native, if present)",
    )
    .option("--no-manifest", "run without a module manifest")
    .addOption(
      new Option(
        "--profile <profile>",
        "run with the Input's profile, as a tenant hook would",
      ).choices(["restricted"]),
    )
    .option(
      "--name-prefix <prefix>",
      "the Input's namePrefix, for --profile (default: hook-)",
    )
    .option(
      "--composition-policy <file>",
      "Cedar file of the step's compositionPolicy (default with --profile: permit only adding resources)",
    )
    .option(
      "--save-request <file>",
      "after a successful run, write the request as JSON, such as for a module's warmup.json. Removes or redacts secrets and the fields that look secret, and lists them",
    );
  addPreviewOptions(command)
    .option("--watch", "rerun when the module or an input file changes")
    .addOption(
      outputOption(
        "output format; text prints a YAML stream, json prints one object",
      ),
    );
  refuseOptionWithNegation(command, "manifest");
  addFlags(command, commandFlags["module run"])
    .addHelpText("after", HELP)
    .action(async (wasmFile: string | undefined, options: Options) => {
      process.exitCode = await runCommand(wasmFile, options, command, host);
    });
}

const HELP = `
The request is built as for render. Each Secret in --function-credentials becomes the step
credential of the same name.
Module logs, the run's time and memory, and render's warnings go to stderr, and so does a plan if
the request has observed resources. Warnings and the plan assume that the module is the last step.
The output is the whole response, except the values of connection details and, with
--fail-on-delete, other secrets. A last document of kind Response has the conditions, readiness,
output and TTL.
For scripts, --output json prints fatal (null if the pipeline continues), results, composite,
resources, requirements, context and log. If the response has them, it also prints connectionDetails
(only the keys), conditions, ready, output and ttl.
--native appends --insecure --address 127.0.0.1:<port>, which the servers of Crossplane's function
templates accept, and stops the command after the response. The runtime still validates the config,
passes only the granted credentials, sets the variables of --env, resolves required resources, and
applies the step's policy and profile to the response.
Compiled code is cached in $XDG_CACHE_HOME/function-wasm.

Examples:
  function-wasm module run out/greeter.wasm --xr xr.yaml --config '{greeting: hello}'
  function-wasm module run out/greeter.wasm --request request.json --watch
  function-wasm module run --native 'go run .' --xr xr.yaml
  function-wasm module run out/hook.wasm --xr xr.yaml --profile restricted

Exit codes:
  0  success
  1  the module was refused, the response has a fatal result, --fail-on-delete found a deletion, or
     --fail-on-warning found a warning
  2  --fail-on-delete cannot tell, or any other error`;

interface Options extends RunRequestOptions, PreviewOptions {
  readonly native?: string;
  readonly manifest?: ManifestOption;
  readonly saveRequest?: string;
  readonly watch?: true;
  readonly output: "text" | "json";
}

/** Sends RunFunctionRequest bytes to the module or the native function. */
type Call = (request: Uint8Array) => Promise<RunFunctionResponse>;

async function runCommand(
  wasmArgument: string | undefined,
  options: Options,
  command: Command,
  host: RuntimeHost,
): Promise<ExitCode> {
  const last = { hasEndedPipeline: false };
  const redactor = createOutputRedactor(
    options,
    options.env?.filter(looksSecret),
  );
  const work = async (print: Print): Promise<void> => {
    const { native } = options;
    const wasmFile = chooseModuleFile(wasmArgument, native);
    if (options.request === undefined) requireObserved(options);
    const settings = readSettings(command, host.env);
    const log: LoggedLine[] = [];
    const printLog = logPrinter(print, settings);
    const logger = moduleLogger((line) => {
      log.push(line);
      if (options.output === "text") printLog(line);
    });
    const found = await findFiles(wasmFile, options.manifest);
    if (native === undefined)
      await requireModuleFile(wasmFile, settings.maxModuleBytes);
    if (options.manifest === undefined) {
      const mismatch = await findManifestMismatch(wasmFile);
      if (mismatch !== null) print(warningText(mismatch.message));
    }
    const inputs = inputFiles(wasmFile, options);
    if (options.watch) refuseStdin("--watch", inputs);
    const saved =
      options.saveRequest === undefined
        ? null
        : await requestOutput(options.saveRequest, inputs);
    const runtime = await openRunRuntime(
      { ...settings, moduleDir: found.moduleDir },
      host,
      print,
      { logger },
    );
    const admission = withSubstitutedModule(
      runtime.admission,
      found.module,
      options.profile !== undefined,
    );
    let failure: unknown;
    const onFailure = (thrown: unknown): void => {
      failure = thrown;
    };
    const once = async (
      call: Call,
      engine: NotingEngine | null,
      describeWait?: () => string,
    ): Promise<void> => {
      log.length = 0;
      failure = undefined;
      const round = await withProgress(
        print,
        run(found.module, options, call, redactor, print),
        describeWait,
      );
      last.hasEndedPipeline = fatalMessage(round.response) !== null;
      await report(
        round,
        { engine, failure, log, options, redactor, saved },
        print,
      );
    };
    try {
      if (native !== undefined) {
        print(NATIVE_NOTICE);
        const { openNativeFunction } = await import("./run/native.js");
        const server = await openNativeFunction(
          native,
          found.manifest,
          { ...runtime, admission },
          host.env,
          onFailure,
          options.failOnDelete ? { redact: redactor.text } : {},
        );
        await once(
          (request) => server.call(request),
          null,
          server.describeWait,
        ).finally(() => server.close());
        return;
      }
      const engine = withRunNotes(runtime.engine(), print);
      // Create a new function instance for each run, because an instance logs each warning only
      // once.
      const next = (): Promise<void> => {
        const local = runtime.createFunction({ admission, engine, onFailure });
        return once((request) => callFunction(local, request), engine);
      };
      await (options.watch ? runOnChange(inputs, next, print) : next());
    } finally {
      await runtime.close();
    }
  };
  const code = await withExitCode("module run", work, redactor.text);
  return code === 0 && last.hasEndedPipeline ? 1 : code;
}

const NATIVE_NOTICE =
  "--native is not the sandbox: the function has your files and network, and no limits. Run the module before you publish it";

/**
 * With `--native`, returns a placeholder in the working directory, which is never read.
 * @throws ConfigError flag-invalid
 */
function chooseModuleFile(
  wasmFile: string | undefined,
  native: string | undefined,
): string {
  if (native === undefined && wasmFile !== undefined) return wasmFile;
  if (native !== undefined && native.trim() !== "" && wasmFile === undefined)
    return "native.wasm";
  throw new ConfigError(
    "flag-invalid",
    `expected either a module file or --native with a command, got ${wasmFile === undefined ? "neither" : "both"}`,
  );
}

interface ReportContext {
  /** Null with `--native`. */
  readonly engine: NotingEngine | null;
  /** The runtime's error, if it refused or failed the request. */
  readonly failure: unknown;
  readonly log: readonly LoggedLine[];
  readonly options: Options;
  readonly redactor: OutputRedactor;
  /** The file of `--save-request`. */
  readonly saved: OutputFile | null;
}

/** Prints the response, and then either its fatal result, or its warnings and plan. */
async function report(
  round: Round,
  { engine, failure, log, options, redactor, saved }: ReportContext,
  print: Print,
): Promise<void> {
  const { pool, request, response } = round;
  process.stdout.write(
    options.output === "json"
      ? jsonReport(response, log, redactor)
      : textReport(response, redactor),
  );
  const fatal = fatalMessage(response);
  if (fatal === null) {
    if (saved !== null) {
      const bytes = await saveWarmUpRequest(request, saved, print);
      const reason = await engine?.whyNoWarmUp(bytes);
      if (reason) print(warningText(discardedWarmUpText(reason)));
    }
    reportModulePreview(round, options, print);
    enforceFailOnWarning(pool.diagnostics, options);
    return;
  }
  print(escapeForTerminal(redactFor(request, fatal)));
  if (failure instanceof UndeclaredCredentialError)
    print("pass a Secret with the credential's name in --function-credentials");
  if (
    failure instanceof AdmissionError &&
    failure.code === "credential-withheld"
  )
    print(
      "the step's credentials are those of --request and every Secret in --function-credentials; the module manifest is --manifest, or wasmfn.yaml next to the module",
    );
  if (saved !== null)
    print(
      "--save-request: nothing was saved, because the run failed; render --save-request saves a failing step's request",
    );
}

/** Returns the last round, whose request has the resources that the module requires. */
async function run(
  module: JsonObject,
  options: Options,
  call: Call,
  redactor: OutputRedactor,
  print: Print,
): Promise<Round> {
  const read = await readRequest(module, options, createDiagnostics(print));
  const first = { ...read.request };
  const response = await callUntilStable(
    (next) => {
      const bytes = toBinary(RunFunctionRequestSchema, next);
      redactor.addRequest(bytes);
      return call(bytes);
    },
    read.request,
    read.pool,
  );
  const unmet = unmetRequirements(first, response, read.request);
  return { ...read, response, unmet };
}

/**
 * Returns the module's manifest file, a directory that contains both files, and the Input's `module`
 * field for them.
 */
async function findFiles(
  wasmFile: string,
  option: ManifestOption,
): Promise<{ manifest: string | null; moduleDir: string; module: JsonObject }> {
  if (typeof option === "string") refuseStdin("--manifest", [option]);
  const module = resolve(wasmFile);
  const beside = join(dirname(module), MANIFEST_NAME);
  const manifest =
    typeof option === "string"
      ? resolve(option)
      : option !== false && (await exists(beside))
        ? beside
        : null;
  let moduleDir = dirname(module);
  while (manifest !== null && relative(moduleDir, manifest).startsWith(".."))
    moduleDir = dirname(moduleDir);
  return {
    manifest,
    moduleDir,
    module: {
      type: "Path",
      path: relative(moduleDir, module),
      ...(manifest !== null && { manifestPath: relative(moduleDir, manifest) }),
    },
  };
}

function inputFiles(wasmFile: string, options: Options): readonly string[] {
  const { manifest = join(dirname(wasmFile), MANIFEST_NAME) } = options;
  return [
    wasmFile,
    options.xr,
    options.config,
    options.request,
    options.compositionPolicy,
    ...requestFiles(options),
    ...(options.crds ?? []),
    manifest === false ? undefined : manifest,
  ]
    .filter((file) => file !== undefined)
    .filter((file) => !isInline(file));
}
