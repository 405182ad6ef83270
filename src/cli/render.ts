import { type Command, InvalidArgumentError, Option } from "commander";

import { addFlags, type Environment } from "../config/config.js";
import { errorText } from "../common/errors.js";
import { parseTimeoutMs } from "../config/flag-values.js";
import { commandFlags } from "../config/flag-groups.js";
import type { Clock } from "../common/ports.js";
import type { RuntimeHost } from "../runtime/create.js";
import { RenderError, type RenderErrorCode } from "./render/error.js";
import {
  createFunctionClient,
  type FunctionClient,
} from "./render/function-client.js";
import { parseTarget } from "./render/functions.js";
import { type InputLocations, readInputs } from "./render/inputs.js";
import {
  formatOutput,
  formatResults,
  formatStream,
  type OutputOptions,
} from "./render/output.js";
import { runPipeline } from "./render/pipeline.js";
import { sayOnce } from "./render/requirements.js";
import { idleXr } from "./render/stored-xr.js";
import { declare } from "./outline.js";
import { append, appendPair, type Pair } from "./common/options.js";

/** What `render` prints, and its exit code: 0 rendered, 1 the pipeline failed, 2 anything else. */
interface RenderOutcome {
  readonly exitCode: 0 | 1 | 2;
  readonly stdout: string;
  /** One line, or empty. */
  readonly stderr: string;
}

/** What `render` was asked to do. */
interface RenderRequest {
  readonly locations: InputLocations;
  readonly output: OutputOptions;
  readonly timeout: { readonly ms: number; readonly text: string };
}

/** The outside world, as far as rendering needs it. */
export interface RenderHost {
  readonly env: Environment;
  readonly clock: Clock;
  /** What running modules here takes: it is slow to load. */
  readonly openLocalHost: () => Promise<RuntimeHost>;
}

/**
 * Adds `render`, which runs a Composition's pipeline and prints what Crossplane would apply: against
 * functions that already run, or with modules that run here. Sets `process.exitCode`.
 */
export function addRenderCommand(program: Command, host: RenderHost): void {
  const command = declare(program, "render")
    .argument(
      "<xr>",
      "YAML file of the composite resource, or of an Operation, CronOperation or WatchOperation",
    )
    .argument(
      "<composition>",
      "YAML file of the Composition, mode Pipeline; an Operation has none: leave it out",
    )
    .argument(
      "[functions]",
      "YAML file or directory of the Functions; not needed for steps of this function alone, nor with --target",
    )
    .option(
      "--xr-name <name>",
      "which of several in the file of the composite resource: its name, or namespace/name",
    )
    .option(
      "-o, --observed-resources <path>",
      "YAML file or directory of composed resources that exist already",
    )
    .option(
      "-w, --watched-resource <file>",
      "YAML file of the resource whose change a WatchOperation is for",
    )
    .option(
      "-e, --required-resources <path>",
      "YAML file or directory of resources that functions may require; repeatable",
      append,
    )
    .option(
      "--extra-resources <path>",
      "the same, by its former name; repeatable",
      append,
    )
    .option(
      "-s, --required-schemas <path>",
      "directory of the OpenAPI documents with the schemas that functions may require, in JSON, as kubectl get --raw /openapi/v3/<group-version> writes them",
    )
    .option(
      "--xrd <file>",
      "YAML file of the CompositeResourceDefinition, whose defaults the composite resource gets",
    )
    .option(
      "--context-values <key=value>",
      "a value of the context, in YAML or JSON; repeatable",
      appendPair,
    )
    .option(
      "--context-files <key=file>",
      "a value of the context from a file; repeatable",
      appendPair,
    )
    .option(
      "--function-credentials <path>",
      "YAML file or directory of the Secrets that steps refer to",
    )
    .option(
      "-a, --function-annotations <key=value>",
      "an annotation that every Function gets, whatever its file says; repeatable",
      appendPairs,
    )
    .option(
      "--target <host:port>",
      "where every function listens, whatever the Functions say",
      target,
    )
    .option("-r, --include-function-results", "print what functions say")
    .option(
      "-x, --include-full-xr",
      "print the whole composite resource or Operation",
    )
    .option("-c, --include-context", "print the context")
    .addOption(
      new Option(
        "--timeout <duration>",
        "how long the whole pipeline may take, of functions that already run",
      )
        .argParser(timeout)
        .default(timeout("1m"), "1m"),
    );
  addFlags(command, commandFlags.render)
    .addHelpText("after", HELP)
    .action(
      async (
        xr: string,
        composition: string,
        functions: string | undefined,
        options: Options,
      ) => {
        const files = { xr, composition, functions: functions ?? null };
        const request = toRequest(files, options);
        const { exitCode, stdout, stderr } = await render(
          request,
          command,
          host,
        );
        process.stdout.write(stdout);
        if (stderr !== "") process.stderr.write(`${stderr}\n`);
        process.exitCode = exitCode;
      },
    );
}

const HELP = `
Without a file of Functions and without --target, every step must be one of this function, which then
runs its modules here, with the flags below that serve has. Their machine code is kept in
$XDG_CACHE_HOME/function-wasm. Other functions have to run already, without TLS: serve --insecure.

Exit code: 0 it is rendered, 1 the pipeline failed, or what it returned cannot be
applied, 2 a file or flag cannot be used, or a function cannot be reached or does
not answer as one.`;

/** Runs a Composition's pipeline and formats what came of it. Does not throw. */
async function render(
  { locations, output, timeout }: RenderRequest,
  command: Command,
  host: RenderHost,
): Promise<RenderOutcome> {
  let stdout = "";
  try {
    const inputs = await readInputs(
      locations,
      sayOnce((line) => process.stderr.write(`render: ${line}\n`)),
    );
    const idle = inputs.isOperation ? null : idleXr(inputs);
    if (idle !== null) {
      const stderr = `render: ${idle.reason}: Crossplane runs no pipeline for it`;
      return { exitCode: 0, stdout: formatStream([idle.object]), stderr };
    }
    const client =
      inputs.targets === null
        ? await runHere(command, host)
        : createFunctionClient(
            inputs.targets,
            new Date(host.clock.nowMs() + timeout.ms),
            timeout.text,
          );
    try {
      const outcome = await runPipeline(inputs, client);
      if (outcome.failure === null) {
        stdout = formatOutput(inputs, outcome, output);
      } else {
        stdout = formatResults(outcome.results, output);
        throw outcome.failure;
      }
    } finally {
      await client.close();
    }
    return { exitCode: 0, stdout, stderr: "" };
  } catch (thrown) {
    const exitCode = thrown instanceof RenderError ? EXIT[thrown.code] : 2;
    return { exitCode, stdout, stderr: `render: ${errorText(thrown)}` };
  }
}

/** Loads what it needs only now: most of it would make a quick command slow. */
async function runHere(
  command: Command,
  { openLocalHost }: RenderHost,
): Promise<FunctionClient> {
  const { openLocalClient } = await import("./render/local-client.js");
  return await openLocalClient(command, await openLocalHost());
}

const EXIT = {
  "answer-invalid": 2,
  "desired-invalid": 1,
  "function-failed": 2,
  "pipeline-fatal": 1,
  "pipeline-unstable": 1,
} as const satisfies Record<RenderErrorCode, 1 | 2>;

interface Options {
  readonly xrName?: string;
  readonly observedResources?: string;
  readonly watchedResource?: string;
  readonly requiredResources?: readonly string[];
  readonly extraResources?: readonly string[];
  readonly requiredSchemas?: string;
  readonly xrd?: string;
  readonly functionAnnotations?: readonly Pair[];
  readonly contextValues?: readonly Pair[];
  readonly contextFiles?: readonly Pair[];
  readonly functionCredentials?: string;
  readonly target?: string;
  readonly includeFunctionResults?: true;
  readonly includeFullXr?: true;
  readonly includeContext?: true;
  readonly timeout: RenderRequest["timeout"];
}

function toRequest(
  files: Pick<InputLocations, "xr" | "composition" | "functions">,
  options: Options,
): RenderRequest {
  return {
    locations: {
      ...files,
      xrName: options.xrName ?? null,
      target: options.target ?? null,
      observedResources: options.observedResources ?? null,
      watchedResource: options.watchedResource ?? null,
      requiredResources: [
        ...(options.extraResources ?? []),
        ...(options.requiredResources ?? []),
      ],
      requiredSchemas: options.requiredSchemas ?? null,
      definition: options.xrd ?? null,
      functionAnnotations: options.functionAnnotations ?? [],
      functionCredentials: options.functionCredentials ?? null,
      contextValues: options.contextValues ?? [],
      contextFiles: options.contextFiles ?? [],
    },
    output: {
      includeFunctionResults: options.includeFunctionResults ?? false,
      includeFullXr: options.includeFullXr ?? false,
      includeContext: options.includeContext ?? false,
    },
    timeout: options.timeout,
  };
}

/** Commas may part them, as for `crossplane render`. */
function appendPairs(text: string, previous: readonly Pair[] = []): Pair[] {
  return text
    .split(",")
    .reduce<Pair[]>((pairs, pair) => appendPair(pair, pairs), [...previous]);
}

function target(text: string): string {
  const parsed = parseTarget(text);
  if (parsed !== null) return parsed;
  throw new InvalidArgumentError("expected host:port or dns:///host:port");
}

function timeout(text: string): RenderRequest["timeout"] {
  const parsed = parseTimeoutMs(text);
  if (parsed.kind === "ok") return parsed.value;
  throw new InvalidArgumentError(`expected ${parsed.expected}`);
}
