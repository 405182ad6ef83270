import { toBinary } from "@bufbuild/protobuf";
import type { Command } from "commander";

import { addFlags } from "../../config/config.js";
import { escaped, listed } from "../../common/errors.js";
import { RunFunctionRequestSchema } from "../../gen/run_function_pb.js";
import { isRecordedRequest } from "../../function/recording/index.js";
import {
  byXrAndModule,
  currentOf,
} from "../files/requests/current-requests.js";
import { createDiagnostics } from "../common/diagnostics.js";
import { FileError } from "../files/error.js";
import {
  filterByModule,
  filterByStep,
  filterByXr,
  readRecordings,
  type Recording,
  requestOf,
} from "../files/requests/recorded-requests.js";
import { readRecordingBytes, readStreamText } from "../files/text.js";
import { jsonLine } from "../common/json-line.js";
import { commandFlags } from "../../config/flag-groups.js";
import type { RuntimeHost } from "../../runtime/create.js";
import { outputOption } from "../common/options.js";
import { replay } from "../../runtime/replay.js";
import { readSettings, requireModuleDir } from "../../runtime/settings.js";
import { openRunRuntime } from "../common/open-runtime.js";
import { TOOL_FAILURES } from "../validate/validation-errors.js";
import { type Explained, explainedText } from "./explain/report.js";
import {
  runCommandWithExitCode,
  type ExitCode,
  type Print,
} from "../common/exit-code.js";
import { withProgress } from "../common/guest-log.js";
import { plainRequest, requestIn } from "../files/requests/request-file.js";
import { noteSkipped } from "../files/directories/input-files.js";
import { REQUESTS } from "../files/directories/wanted.js";
import { fileLabel } from "../files/stdin.js";

/** Adds `module explain`, which prints the trace of one request through the runtime. */
export function addExplainCommand(group: Command, host: RuntimeHost): void {
  const command = group
    .command("explain")
    .summary("trace one request through the runtime")
    .description(
      "Replay one request and print its trace: module source, policy checks, cache use, grants and their rules, limits and timings.",
    )
    .argument(
      "<request>",
      "file or directory of recorded requests, or a YAML or JSON file of a RunFunctionRequest or a Pipeline Inspector line",
    )
    .option(
      "--only <kind/namespace/name>",
      "XR to explain, if several are recorded",
    )
    .option(
      "--module <location>",
      "module to explain, if several are recorded, such as ghcr.io/acme/greeter",
    )
    .option(
      "--step <id>",
      "step to explain, if several run the module: the `step` field of a recorded request",
    )
    .addOption(outputOption("output format; json prints one object"));
  addFlags(command, commandFlags["module explain"])
    .addHelpText("after", HELP)
    .action(async (location: string, options: Options) => {
      process.exitCode = await runCommandWithExitCode(
        "module explain",
        (print) => explain(location, options, command, host, print),
      );
    });
}

const HELP = `
The request runs locally with the module in its Input, so pass the same flags as the server.
The module is pulled with the local Docker config and has no network access.
The default cache directory is $XDG_CACHE_HOME/function-wasm.
A server logs the same trace for an XR annotated with wasm.fn.crossplane.io/explain: "true".

Examples:
  function-wasm module explain recorded.jsonl --only XBucket/team-a/invoices
  function-wasm module explain request.yaml --sandbox-policy-file policy.cedar

Exit codes:
  0  success
  1  the request was refused, or the response has a fatal result
  2  any other error`;

interface Options {
  readonly only?: string;
  readonly module?: string;
  readonly step?: string;
  readonly output: "text" | "json";
}

async function explain(
  location: string,
  options: Options,
  command: Command,
  host: RuntimeHost,
  print: Print,
): Promise<ExitCode> {
  const settings = readSettings(command, host.env);
  requireModuleDir(settings);
  const { recording, request } = await findRequest(location, options, print);
  const local = await openRunRuntime(settings, host, print);
  try {
    const atUnixMs = recording
      ? Date.parse(recording.time)
      : host.clock.nowMs();
    const bytes = toBinary(RunFunctionRequestSchema, request);
    const { calls, explanation, usage } = await withProgress(
      print,
      replay(bytes, { atUnixMs, seed: 0 }, local),
    );
    const explained: Explained = {
      xr: recording?.name ?? null,
      ...explanation,
      calls,
      usage,
      recorded: recording && {
        time: new Date(atUnixMs).toISOString(),
        digest: recording.module.digest,
        outcome: recording.outcome,
        leftOut: recording.leftOut,
      },
    };
    process.stdout.write(
      options.output === "json"
        ? jsonLine(explained)
        : explainedText(explained),
    );
    if (TOOL_FAILURES.has(explanation.code ?? "")) return 2;
    return explanation.reason === null ? 0 : 1;
  } finally {
    await local.close();
  }
}

async function findRequest(location: string, options: Options, print: Print) {
  const where = fileLabel(location);
  // Keep the file's content, because a pipe cannot be read again.
  let content: Buffer = Buffer.alloc(0);
  const readBytes = async (file: string): Promise<Buffer> => {
    const bytes = await readRecordingBytes(file);
    if (file === location) content = bytes;
    return bytes;
  };
  await noteSkipped([location], REQUESTS, { note: print });
  const found = await readRecordings([location], { readBytes }).catch(
    async (thrown: unknown) => {
      // The file may hold a hand-written request instead of a recording.
      const bare = await readStreamText([content], location)
        .then((text) => requestIn(text, location))
        .catch(() => null);
      if (bare === null || isRecordedRequest(bare)) throw thrown;
      if ("input" in bare || "payload" in bare)
        return plainRequest(bare, where, createDiagnostics(print));
      throw new FileError(
        "file-invalid",
        `${where}: expected recorded requests or a RunFunctionRequest, got an object without input`,
      );
    },
  );
  if (!("requests" in found)) return { recording: null, request: found };
  for (const one of found.unreadable)
    print(`skipped ${one.where}: ${one.reason}`);
  const recording = choose(found.requests, where, options);
  return { recording, request: requestOf(recording.request, recording.where) };
}

function choose(
  all: readonly Recording[],
  where: string,
  { module, only, step }: Options,
): Recording {
  const found = filterByStep(
    currentOf(
      filterByXr(
        module === undefined ? all : filterByModule(all, module),
        only === undefined ? [] : [only],
      ),
      byXrAndModule,
    ),
    step,
  );
  const [first] = found;
  if (first && found.length === 1) return first;
  const choices = [
    ["--only", found.map(({ name }) => name)],
    ["--module", found.map((one) => escaped(one.module.location, 1_000))],
    ["--step", found.map((one) => escaped(one.step ?? ""))],
  ] as const;
  const [flag, several] =
    choices.find(([, names]) => new Set(names).size > 1) ?? choices[0];
  throw new FileError(
    "file-invalid",
    `${where}: expected one request, got those of ${listed(several)}: choose one with ${flag}`,
  );
}
