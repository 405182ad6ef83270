import { randomBytes } from "node:crypto";
import { copyFile, mkdtemp, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { startDockerRegistry } from "../../test/support/harness/registry/docker-registry.js";
import type { Bench, Case } from "../bench.js";
import { coldStartUs, pushModule, requireSuccess } from "../cold-start.js";
import { connectFunction } from "../../test/support/harness/client.js";
import { ascending, percentile } from "../percentile.js";
import {
  type ServerProcess,
  snapshotTaken,
  startFunction,
} from "../../test/support/harness/server.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";
import { buildTemplate } from "../templates.js";

interface Template {
  readonly language: string;
  /** See {@link buildTemplate}. */
  readonly overlay?: string;
}

interface Module {
  readonly name: string;
  readonly request: Uint8Array;
  /** The latency of the first replica's first call, which compiles the module. */
  readonly compiledUs: number;
}

/** A replacement pod with an empty cache, which copies compiled code from a running replica. */
export const restarts: readonly Case[] = [
  {
    name: "restarts:templates",
    run: (bench) =>
      measure(
        bench,
        ["go", "typescript", "python"].map((language) => ({ language })),
      ),
  },
  {
    name: "restarts:go-large",
    async run(bench) {
      const template = { language: "go", overlay: "go-large" };
      const rows = await measure(bench, [template]);
      const us = await coldStartUs(bench, fileOf(template));
      const measurement = "go-large: cold start with precompiled code";
      const blank = { baseline: "", comparison: "", target: "" };
      return [...rows, { measurement, result: formatUs(us), ...blank }];
    },
  },
];

function fileOf({ language, overlay }: Template): string {
  return `template-${overlay ?? language}.wasm`;
}

async function measure(
  bench: Bench,
  templates: readonly Template[],
): Promise<Row[]> {
  const { moduleDir } = bench;
  const dir = await mkdtemp(join(bench.workDir, "restarts-"));
  const keyFile = join(dir, "artifact.key");
  await writeFile(keyFile, randomBytes(32));
  const start = (name: string, ...flags: string[]) =>
    startFunction({
      moduleDir,
      cacheDir: join(dir, name),
      flags: ["--artifact-key-file", keyFile, ...flags],
    });
  const registry = await startDockerRegistry();
  const servers: ServerProcess[] = [];
  try {
    const old = await start("old", "--peer-address", ":0");
    servers.push(old);
    const modules: Module[] = [];
    for (const template of templates)
      modules.push(await compile(bench, template, old, registry.authority));
    const peer = String((await old.logged("listening"))["peerAddress"]);

    // Each sample is the time until ready, followed by each module's first call.
    const samples: number[][] = [];
    for (let run = 0; run < 3; run++) {
      const startedAtMs = performance.now();
      const server = await start(`new-${run}`, "--peers", peer);
      servers.push(server);
      await server.logged("ready");
      const sample = [(performance.now() - startedAtMs) * 1000];
      for (const { request } of modules)
        sample.push(await callUs(server, request));
      await server.stop();
      if (server.count("compiled") > 0) throw new Error("a new pod compiled");
      samples.push(sample);
    }
    const median = (at: number) =>
      percentile(ascending(samples.map((sample) => sample[at] ?? NaN)), 50);
    const allUs = modules.reduce((sum, one) => sum + one.compiledUs, 0);
    const names = modules.map(({ name }) => name).join(", ");
    return [
      row(`replacement pod with ${names}: ready`, median(0), allUs, 10),
      ...modules.map(({ compiledUs, name }, index) =>
        row(`${name}: its first call`, median(index + 1), compiledUs, 2),
      ),
    ];
  } finally {
    for (const server of servers) await server.stop();
    await registry.stop();
  }
}

async function compile(
  bench: Bench,
  template: Template,
  server: ServerProcess,
  registry: string,
): Promise<Module> {
  const { language, overlay } = template;
  const name = overlay ?? language;
  bench.progress(`  building and compiling ${name}`);
  const file = join(bench.moduleDir, fileOf(template));
  const built = await buildTemplate(language, overlay);
  await copyFile(join(built, "out/greeter.wasm"), file);
  const request = await pushModule(file, `${registry}/${name}:v1`);
  const compiledUs = await callUs(server, request);
  if (language === "go") await snapshotTaken(server);
  const megabytes = Math.round((await stat(file)).size / 1e6);
  return { name: `${name} (${megabytes} MB)`, request, compiledUs };
}

async function callUs(
  { address }: ServerProcess,
  request: Uint8Array,
): Promise<number> {
  const client = connectFunction(address);
  const startedAtMs = performance.now();
  try {
    requireSuccess(await client.call(request));
    return (performance.now() - startedAtMs) * 1000;
  } finally {
    client.close();
  }
}

function row(
  measurement: string,
  us: number,
  coldUs: number,
  limit: number,
): Row {
  return {
    measurement,
    result: formatUs(us),
    baseline: `compiling ${formatUs(coldUs)}`,
    comparison: formatRatio(us / coldUs),
    target: checkTarget(us / 1e6, { kind: "at-most", limit, unit: "s" }),
  };
}
