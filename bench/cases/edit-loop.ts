/** The CPU time from a one-line edit of a template to its result. */
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { fromJson, toBinary } from "@bufbuild/protobuf";

import { startNativeServer } from "../../src/cli/module/run/native-server.js";
import {
  callWithFallback,
  createGrpcClient,
} from "../../src/cli/pipeline/function-client.js";
import { RunFunctionRequestSchema } from "../../src/gen/run_function_pb.js";
import type { Bench, Case } from "../bench.js";
import { ascending, percentile } from "../percentile.js";
import { childCpuUs } from "../process-usage.js";
import { checkTarget, formatRatio, formatUs, type Row } from "../table.js";

const ROOT = join(import.meta.dirname, "../..");
/** Every template sets this label, so an edit of its key shows in the response. */
export const EDITED_TEXT = /app\.kubernetes\.io\/managed-by[\w-]*/u;
const run = promisify(execFile);

export interface Template {
  readonly language: string;
  readonly file: string;
  /** Serves the function natively, as the template's README says. */
  readonly native: string;
}

export const TEMPLATES: readonly Template[] = [
  { language: "go", file: "fn.go", native: "go run ." },
  {
    language: "typescript",
    file: "src/function.ts",
    native: "node wasmfn/serve.js",
  },
  {
    language: "python",
    file: "function/fn.py",
    native: ".venv/bin/python -m function.main",
  },
];

export const editLoop: readonly Case[] = TEMPLATES.map((template) => ({
  name: `edit-loop:${template.language}`,
  run: (bench) => measure(bench, template),
}));

async function measure(bench: Bench, template: Template): Promise<Row[]> {
  const { language, native } = template;
  bench.progress(`  editing the ${language} template`);
  const project = await createProject(bench, template);
  const rebuildUs = await project.cpuPerEdit(project.rebuildAndRun);
  const nativeLoopUs = await project.cpuPerEdit(() =>
    startAndCall(`cd "${project.dir}" && exec ${native}`),
  );
  const nativeRunUs = await project.cpuPerEdit(() =>
    project.moduleRun("--native", native),
  );
  return [
    {
      ...compared(
        `${language}, edit and module run --native, CPU`,
        nativeRunUs,
        "native loop",
        nativeLoopUs,
      ),
      target: checkTarget(nativeRunUs / nativeLoopUs, {
        kind: "at-most",
        limit: 2,
        unit: "× native",
      }),
    },
    compared(
      `${language}, edit, build and module run, CPU`,
      rebuildUs,
      "native loop",
      nativeLoopUs,
    ),
  ];
}

interface Project {
  readonly dir: string;
  /** Returns the command's stdout. */
  readonly moduleRun: (...args: string[]) => Promise<string>;
  readonly rebuildAndRun: () => Promise<string>;
  /**
   * Returns the median CPU time of `loop` after an edit. A first, unmeasured round fills the caches.
   * @param loop returns text that must show the edit
   */
  readonly cpuPerEdit: (loop: () => Promise<string>) => Promise<number>;
}

async function createProject(
  bench: Bench,
  { file, language }: Template,
): Promise<Project> {
  const parent = join(bench.workDir, `edit-loop-${language}`);
  const dir = join(parent, "greeter");
  const cli = [join(ROOT, "dist/main.js"), "module"];
  await run(process.execPath, [...cli, "init", dir, `--lang=${language}`]);
  const env = {
    ...process.env,
    XDG_CACHE_HOME: join(parent, "cache"),
    // Go would otherwise move its build cache too, and start without the compiled SDK.
    GOCACHE: language === "go" ? await goCache() : undefined,
  };
  let edits = 0;

  async function moduleRun(...args: string[]): Promise<string> {
    const { stdout } = await run(
      process.execPath,
      [...cli, "run", ...args, "--xr=xr.yaml"],
      { cwd: dir, env },
    );
    return stdout;
  }

  async function editAnd(loop: () => Promise<string>): Promise<number> {
    // Each edit is longer than the last, which moves the data that follows it.
    const text = `app.kubernetes.io/managed-by-${process.pid}-${"x".repeat(++edits)}`;
    const source = await readFile(join(dir, file), "utf8");
    await writeFile(join(dir, file), source.replace(EDITED_TEXT, text));
    const beforeUs = childCpuUs(process.pid);
    const output = await loop();
    if (!output.includes(text))
      throw new Error(`the ${language} result does not show the edit`);
    return childCpuUs(process.pid) - beforeUs;
  }

  return {
    dir,
    moduleRun,
    async rebuildAndRun() {
      await run(join(dir, "build"));
      return await moduleRun("out/greeter.wasm");
    },
    async cpuPerEdit(loop) {
      await editAnd(loop);
      const samples: number[] = [];
      while (samples.length < (bench.quick ? 1 : 3))
        samples.push(await editAnd(loop));
      return percentile(ascending(samples), 50);
    },
  };
}

async function goCache(): Promise<string> {
  return (await run("go", ["env", "GOCACHE"])).stdout.trim();
}

/** The native loop: compile, start and call. This process is the client, so the call costs nothing. */
async function startAndCall(command: string): Promise<string> {
  const resource = {
    apiVersion: "example.crossplane.io/v1",
    kind: "Greeting",
    metadata: { name: "world", namespace: "default" },
  };
  const request = fromJson(RunFunctionRequestSchema, {
    observed: { composite: { resource } },
  });
  const server = await startNativeServer(command, process.env);
  const client = createGrpcClient(server.address);
  const outcome = await callWithFallback(
    client,
    toBinary(RunFunctionRequestSchema, request),
    Infinity,
  );
  client.close();
  await server.stop();
  return outcome.kind === "ok" ? Buffer.from(outcome.response).toString() : "";
}

function compared(
  measurement: string,
  resultUs: number,
  baseline: string,
  baselineUs: number,
): Row {
  return {
    measurement,
    result: formatUs(resultUs),
    baseline: `${baseline} ${formatUs(baselineUs)}`,
    comparison: formatRatio(resultUs / baselineUs),
    target: "",
  };
}
