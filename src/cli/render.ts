import { type Command, Option } from "commander";

import { errorText, quoted } from "../common/errors.js";
import type { Clock } from "../common/ports.js";
import { addFlags, type Environment } from "../config/config.js";
import { commandFlags } from "../config/flag-groups.js";
import type { RuntimeHost } from "../runtime/create.js";
import { createDiagnostics, type Diagnostics } from "./common/diagnostics.js";
import { type Print, stderrPrinter } from "./common/exit-code.js";
import { sentResources } from "./crossplane/composed-resource.js";
import { RenderError, type RenderErrorCode } from "./crossplane/error.js";
import { idleXr } from "./crossplane/xr/stored-xr.js";
import { FileError } from "./files/error.js";
import { fieldList } from "./files/objects/fields.js";
import { declare } from "./outline.js";
import {
  checkFunctionModules,
  checkTargets,
  findRoutes,
  type Route,
} from "./pipeline/functions.js";
import { encodeSorted } from "./pipeline/key-order.js";
import {
  createOutputRedactor,
  type OutputRedactor,
} from "./pipeline/output-redactor.js";
import { addPipelineOptions } from "./pipeline/pipeline-options.js";
import { type PipelineOutcome, runPipeline } from "./pipeline/pipeline.js";
import {
  addPreviewOptions,
  enforceFailOnWarning,
  reportPreview,
} from "./pipeline/preview.js";
import { addRequestOptions, requestFiles } from "./pipeline/request-options.js";
import { createRoutedClient } from "./pipeline/routed-client.js";
import { requestOutput, saveStepRequest } from "./pipeline/save-request.js";
import type { LocalClient } from "./render/local-client.js";
import {
  formatOutput,
  formatResults,
  formatStream,
  type OutputOptions,
  withComment,
} from "./render/output.js";
import {
  readRender,
  type RenderArguments,
  type RenderFileOptions,
  type RenderFiles,
} from "./render/read-render.js";

/** The process dependencies of `render`. */
export interface RenderHost {
  readonly env: Environment;
  readonly clock: Clock;
  /** Loads the dependencies for running modules in this process. They are slow to import. */
  readonly openLocalHost: () => Promise<RuntimeHost>;
}

/**
 * Adds `render`, which runs a Composition's pipeline and prints the resources that Crossplane would
 * apply. Functions run as external servers or as modules in this process. Sets `process.exitCode`.
 */
export function addRenderCommand(program: Command, host: RenderHost): void {
  const command = declare(program, "render")
    .argument(
      "<xr>",
      "YAML file of the composite resource, or of an Operation, CronOperation or WatchOperation",
    )
    .argument(
      "[composition]",
      "YAML file of a Composition in Pipeline mode; omit it for an Operation",
    )
    .argument(
      "[functions]",
      "YAML file or directory of the Functions; needed only for functions that run as servers",
    );
  addRequestOptions(command).option(
    "-w, --watched-resource <file>",
    "YAML file of the resource that triggered a WatchOperation",
  );
  addPreviewOptions(command).option(
    "--save-request <file>",
    "write the request of the failing step, or else of the last step, as JSON with its secrets redacted, for module run --request",
  );
  addPipelineOptions(command)
    .option(
      "-r, --include-function-results",
      "print the results that functions return",
    )
    .option(
      "-x, --include-full-xr",
      "print the whole composite resource or Operation",
    )
    .option("-c, --include-context", "print the pipeline context")
    .option("-q, --quiet", "print nothing on stderr except a fatal error");
  command.addOption(
    new Option("--include-full-operation")
      .implies({ includeFullXr: true })
      .hideHelp(),
  );
  for (const flags of IGNORED_FLAGS)
    command.addOption(new Option(flags).hideHelp());
  addFlags(command, commandFlags.render)
    .addHelpText("after", HELP)
    .action(
      async (
        xr: string,
        composition: string | undefined,
        functions: string | undefined,
        options: Options,
      ) => {
        const redactor = createOutputRedactor(options);
        const printError = stderrPrinter("render", redactor.text);
        try {
          const print: Print = options.quiet ? () => undefined : printError;
          const diagnostics = createDiagnostics(print);
          const context = {
            command,
            diagnostics,
            host,
            options,
            print,
            redactor,
          };
          await render([xr, composition, functions], context);
          enforceFailOnWarning(diagnostics, options);
          process.exitCode = 0;
        } catch (thrown) {
          printError(errorText(thrown));
          process.exitCode =
            thrown instanceof RenderError ? EXIT[thrown.code] : 2;
        }
      },
    );
}

/** Flags of `crossplane render` that configure its own logging, engine and builds. */
const IGNORED_FLAGS = [
  "--verbose",
  "--crossplane-version <version>",
  "--crossplane-image <image>",
  "--crossplane-binary <path>",
  "--crossplane-docker-network <name>",
  "--max-concurrency <count>",
];

const HELP = `
function-wasm steps run in this process with the serve flags above, unless the Functions file or
--target sets a development target. Compiled code is cached in $XDG_CACHE_HOME/function-wasm.
Any other function needs --skip-function or --function-module, or must be running with --insecure.
With --observed-resources, a plan on stderr shows what Crossplane would create, keep and delete.
The output has the data of Secrets, unless you pass --fail-on-delete.
Nested XRs are not rendered. One file may be - for stdin.
Directories are searched recursively, except those of resources and credentials.
crossplane render's --verbose, --max-concurrency and --crossplane-* flags are accepted and ignored.

Examples:
  # Render an XR with modules from a local directory
  function-wasm render xr.yaml composition.yaml --module-dir out

  # Apply XRD defaults, supply observed resources and print function results
  function-wasm render xr.yaml composition.yaml --xrd xrd.yaml -o observed/ -r

  # In CI: check the resources against their CRDs, and fail on a deletion or a warning
  function-wasm render xr.yaml composition.yaml -o observed/ --crds crds/ --fail-on-delete \\
    --fail-on-warning --skip-function function-auto-ready --allow-warning output-partial

  # Render an Operation
  function-wasm render operation.yaml --module-dir out

Exit codes:
  0  success
  1  the pipeline failed, its output cannot be applied, --fail-on-delete found a deletion, or
     --fail-on-warning found a warning
  2  invalid file or flag, a function is unreachable or returned an invalid response, or
     --fail-on-delete cannot tell`;

interface RenderContext {
  readonly options: Options;
  readonly command: Command;
  readonly host: RenderHost;
  readonly diagnostics: Diagnostics;
  /** Prints progress, module logs and the plan. */
  readonly print: Print;
  readonly redactor: OutputRedactor;
}

/** Runs the pipeline and prints its output. */
async function render(
  files: RenderArguments,
  context: RenderContext,
): Promise<void> {
  const { diagnostics, host, options, print, redactor } = context;
  const saved =
    options.saveRequest === undefined
      ? null
      : await requestOutput(options.saveRequest, [
          ...files,
          ...requestFiles(options),
          options.watchedResource,
          ...(options.crds ?? []),
        ]);
  const read = await readRender(files, options, diagnostics);
  const { functions, inputs } = read;
  checkFunctionModules(inputs.steps, options.functionModule);
  checkTargets(inputs.steps, options);
  const routes = findRoutes(inputs.steps, { ...options, functions }, print);
  for (const route of routes.values())
    if (route.kind === "unavailable")
      throw new FileError("file-invalid", route.reason);
  const idle = inputs.isOperation ? null : idleXr(inputs);
  if (idle !== null) {
    process.stdout.write(formatStream([idle.object], redactor));
    print(`${idle.reason}: Crossplane runs no pipeline for it`);
    return;
  }
  const local = await openLocal(routes, context);
  const client = createRoutedClient(routes, local, options.timeout, host.clock);
  try {
    const steps = inputs.steps.map((step) => local?.convert(step) ?? step);
    const outcome = await runPipeline(inputs, steps, (step, request) => {
      const bytes = encodeSorted(request);
      redactor.addRequest(bytes);
      return client.call(step.functionName, bytes);
    });
    const last = outcome.requests.at(-1);
    if (saved !== null && last !== undefined)
      await saveStepRequest(last, saved, print);
    if (read.partialNotice !== null)
      diagnostics.warn({ code: "output-partial", message: read.partialNotice });
    if (outcome.failure !== null) {
      process.stdout.write(
        formatResults(inputs, outcome.results, options, redactor),
      );
      throw outcome.failure;
    }
    for (const [at, { request }] of outcome.requests.entries())
      if (steps[at]) await local?.checkUnmatched(steps[at], request);
    report(read, outcome, context);
  } finally {
    await client.close();
  }
}

/** Prints a completed pipeline's output, its warnings and its plan. */
function report(
  { inputs, kinds, partialNotice }: RenderFiles,
  outcome: PipelineOutcome,
  { diagnostics, options, print, redactor }: RenderContext,
): void {
  const sent = sentResources(inputs, outcome.desired);
  const stream = formatOutput(inputs, outcome, sent, options, redactor);
  process.stdout.write(
    partialNotice === null ? stream : withComment(stream, partialNotice),
  );
  const keys = Object.keys(outcome.desired.composite?.connectionDetails ?? {});
  if (keys.length > 0 && inputs.isLegacy)
    print(
      `the XR's connection details are not printed; their keys are ${fieldList(keys.sort())}`,
    );
  const proviso = partialNotice === null ? "" : ", unless a skipped step would";
  const whyDeleted = (name: string): string =>
    droppedBy(name, outcome) + proviso;
  reportPreview(
    {
      kinds,
      output: outcome,
      reconcile: inputs,
      sent,
      unmet: outcome.unmet,
      whyDeleted,
    },
    options,
    diagnostics,
    print,
  );
}

/** Names the step that omits a resource. */
function droppedBy(name: string, { responses }: PipelineOutcome): string {
  const last = responses.findLastIndex(({ response }) =>
    Object.hasOwn(response.desired?.resources ?? {}, name),
  );
  const dropping = last === -1 ? undefined : responses[last + 1];
  return dropping === undefined
    ? "no step returns it"
    : `the step ${quoted(dropping.step)} does not return it`;
}

/**
 * Opens the in-process client, or returns null when every function is remote. The runtime is slow
 * to load, so it is imported only here.
 */
async function openLocal(
  routes: ReadonlyMap<string, Route>,
  { command, diagnostics, host, options, print }: RenderContext,
): Promise<LocalClient | null> {
  if ([...routes.values()].every(({ kind }) => kind === "remote")) return null;
  const { openLocalClient } = await import("./render/local-client.js");
  return await openLocalClient(
    routes,
    options.functionModule ?? [],
    command,
    await host.openLocalHost(),
    print,
    diagnostics,
  );
}

const EXIT = {
  "answer-invalid": 2,
  "desired-invalid": 1,
  "function-failed": 2,
  "pipeline-fatal": 1,
  "pipeline-unstable": 1,
  "resource-deleted": 1,
  "warning-found": 1,
} as const satisfies Record<RenderErrorCode, 1 | 2>;

interface Options extends RenderFileOptions, OutputOptions {
  readonly saveRequest?: string;
  readonly quiet?: true;
}
