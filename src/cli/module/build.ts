import { stat } from "node:fs/promises";
import { relative } from "node:path";

import { type Command, Option } from "commander";

import { failureText } from "../common/error-text.js";
import { type ExitCode, stderrPrinter } from "../common/exit-code.js";
import { FileError } from "../files/error.js";
import { createAdapterCache } from "./build/adapter-cache.js";
import { buildFunction, type BuildSession } from "./build/build-function.js";
import { lacksHome, withCachesIn } from "./build/container-user.js";
import { defaultOutputDirs, outputDirsIn } from "./build/output-dir.js";
import { functionPaths, mustHaveFunction } from "./build/paths.js";
import { BuilderFailure } from "./build/run-builder.js";
import { NoFunctionError } from "./init/conversion.js";
import LANGUAGES from "./init/languages.json" with { type: "json" };
import { shownPath } from "./shared/project-files.js";
import { shellWord } from "./shared/shell-word.js";

type BuildHost = Pick<BuildSession, "clock" | "env">;

interface BuildOptions {
  readonly lang?: string;
  readonly outputDir?: string;
}

interface Result {
  readonly path: string;
  readonly status: "built" | "failed" | "skipped";
  readonly message: string;
  readonly exitCode: ExitCode;
}

const PROGRESS_INTERVAL_MS = 30_000;

/** Adds `module build`, which builds modules from unchanged functions. */
export function addBuildCommand(group: Command, host: BuildHost): void {
  group
    .command("build")
    .summary("build functions as modules, without changing their projects")
    .description(
      "Build Go, Python or TypeScript functions, or projects of `module init`, to <path>/out/<name>.wasm.",
    )
    .argument(
      "[path...]",
      "directory of a function or a Crossplane project, or Go packages such as ./cmd/... (default: .)",
    )
    .addOption(
      new Option(
        "--lang <language>",
        "language, if a directory has project files of several",
      ).choices(LANGUAGES),
    )
    .option(
      "--output-dir <dir>",
      "write to <dir> instead of <path>/out; with several functions, to <dir>/<name>",
    )
    .addHelpText("after", HELP)
    .action(async (args: string[], { lang, outputDir }: BuildOptions) => {
      const cache = createAdapterCache(host.env, host.clock, print);
      try {
        if (outputDir === "")
          throw new FileError(
            "file-invalid",
            '--output-dir: expected a directory, got ""',
          );
        const env = lacksHome(host.env)
          ? withCachesIn(await cache.toolchainsDir(), host.env)
          : host.env;
        const paths = await functionPaths(args, env);
        const withOutputDir =
          outputDir === undefined
            ? defaultOutputDirs(print)
            : outputDirsIn(outputDir, paths.length > 1, print);
        const session = { ...host, cache, env, lang, print, withOutputDir };
        const results = await buildAll(paths, session);
        if (results.length > 1) printSummary(results, outputDir);
        process.exitCode = exitCodeOf(results);
      } catch (thrown) {
        print(failureText(thrown));
        process.exitCode = 2;
      } finally {
        await cache.close();
      }
    });
}

const HELP = `
The command prints the path of each module to stdout. Of several paths, it skips those without a
function. In a directory with the adapter and ./build of "module init", it runs that script.

Optional files beside the function:
  wasmfn.yaml                       the module manifest
  warmup.json                       Go, TypeScript: a typical request, which makes calls faster
  module.go, module.py, module.mjs  the entry point, with its arguments

Examples:
  function-wasm module build .
  function-wasm module build cmd/network cmd/storage
  function-wasm module build functions/*

Exit codes:
  0  success
  1  a build failed
  2  any other error, such as a missing toolchain`;

const print = stderrPrinter("module build");

/** Builds one function at a time, because a compiler uses every core. A failure does not stop the others. */
async function buildAll(
  paths: readonly string[],
  session: BuildSession,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const [index, path] of paths.entries()) {
    if (paths.length > 1)
      print(`[${index + 1}/${paths.length}] ${shownPath(path)}`);
    results.push(await buildOne(path, session));
  }
  return results;
}

function exitCodeOf(results: readonly Result[]): ExitCode {
  if (results.every(({ status }) => status === "skipped")) return 2;
  return Math.max(...results.map(({ exitCode }) => exitCode)) as ExitCode;
}

async function buildOne(path: string, session: BuildSession): Promise<Result> {
  const startMs = session.clock.monotonicMs();
  const elapsed = (): string =>
    `${Math.round((session.clock.monotonicMs() - startMs) / 1000)} s`;
  const progress = setInterval(() => {
    print(`still building after ${elapsed()}; a first build can take minutes`);
  }, PROGRESS_INTERVAL_MS);
  try {
    const module = relative("", await buildFunction(path, session));
    const sizeMiB = (await stat(module)).size / 1024 ** 2;
    const message = `${shownPath(module)} (${sizeMiB.toFixed(1)} MiB) in ${elapsed()}`;
    print(`built ${message}`);
    process.stdout.write(`${module}\n`);
    return { path, status: "built", message, exitCode: 0 };
  } catch (thrown) {
    // The builder has printed the cause, which must remain the last output.
    if (thrown instanceof BuilderFailure) {
      const { message, exitCode } = thrown;
      return { path, status: "failed", message, exitCode };
    }
    const message = failureText(thrown);
    print(message);
    return thrown instanceof NoFunctionError && !mustHaveFunction(path)
      ? { path, status: "skipped", message: "no function", exitCode: 0 }
      : { path, status: "failed", message, exitCode: 2 };
  } finally {
    clearInterval(progress);
  }
}

/** Repeats each result, with the failures last. */
function printSummary(
  results: readonly Result[],
  outputDir: string | undefined,
): void {
  const withStatus = (wanted: Result["status"]): Result[] =>
    results.filter(({ status }) => status === wanted);
  const built = withStatus("built");
  const skipped = withStatus("skipped");
  const failed = withStatus("failed");
  print(
    `${built.length} built, ${skipped.length} skipped, ${failed.length} failed`,
  );
  for (const { path, status, message } of [...built, ...skipped, ...failed]) {
    const subject = status === "built" ? "" : `${shownPath(path)}: `;
    const indented = message.replaceAll("\n", "\n           ");
    process.stderr.write(`  ${status.padEnd(7)}  ${subject}${indented}\n`);
  }
  // With fewer paths, --output-dir could get another layout.
  if (failed.length === 0 || outputDir !== undefined) return;
  const paths = failed.map(({ path }) => shownPath(shellWord(path))).join(" ");
  print(`after the fix, run: function-wasm module build ${paths}`);
}
