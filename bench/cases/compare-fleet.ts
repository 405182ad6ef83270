import { execFile } from "node:child_process";
import { cp, mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { PROGRAM } from "../../test/support/harness/command.js";
import type { Case } from "../bench.js";
import { formatUs, ratioRow } from "../table.js";
import { buildTemplate } from "../templates.js";

const TYPE = { apiVersion: "example.org/v1", kind: "Greeting" };
const COMPARE =
  "module compare greeter.wasm greeter.wasm --xrs xrs.json --observed-resources observed.json --composition old.json --new-composition new.json --allow-changes";
const PRINT_USAGE =
  "data:text/javascript,process.on('exit', () => console.error(JSON.stringify(process.resourceUsage())))";

/** The cost of `module compare` for a release that changes a label of every XR's resource. */
export const compareFleet: Case = {
  name: "compare-fleet",
  async run({ workDir }) {
    const dir = join(workDir, "compare-fleet");
    await mkdir(dir);
    await cp(join(await buildTemplate("go"), "out"), dir, { recursive: true });
    await writeFile(join(dir, "old.json"), composition("1"));
    await writeFile(join(dir, "new.json"), composition("2"));
    // The first comparison compiles the module.
    await compare(dir, 1);
    const few = await compare(dir, 300);
    const many = await compare(dir, 3_000);
    const row = (
      figure: "cpuUs" | "peakMb",
      name: string,
      format: (one: number) => string,
    ) =>
      ratioRow(
        `module compare of 3,000 XRs: ${name}`,
        [many[figure], few[figure]],
        format,
        "300 XRs",
        12,
      );
    return [
      row("cpuUs", "CPU", formatUs),
      row("peakMb", "peak memory", (mb) => `${mb.toFixed(0)} MiB`),
    ];
  },
};

async function compare(dir: string, count: number) {
  const names = Array.from({ length: count }, (_, index) => `shop-${index}`);
  const listOf = (items: object[]) =>
    JSON.stringify({ apiVersion: "v1", kind: "List", items });
  await writeFile(join(dir, "xrs.json"), listOf(names.map(xr)));
  await writeFile(join(dir, "observed.json"), listOf(names.map(configMap)));
  const { stderr, stdout } = await promisify(execFile)(
    process.execPath,
    ["--import", PRINT_USAGE, PROGRAM, ...COMPARE.split(" ")],
    { cwd: dir, env: { XDG_CACHE_HOME: join(dir, "cache") } },
  );
  if (!stdout.includes(`${count} changed. Resources: update ${count}`))
    throw new Error(`expected ${count} updates, got: ${stdout}`);
  const usage = JSON.parse(
    stderr.trimEnd().split("\n").at(-1) ?? "",
  ) as NodeJS.ResourceUsage;
  return {
    cpuUs: usage.userCPUTime + usage.systemCPUTime,
    peakMb: usage.maxRSS / 1024,
  };
}

function composition(version: string): string {
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "Path", path: "greeter.wasm" },
    config: { labels: { "app.kubernetes.io/version": version } },
  };
  return JSON.stringify({
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "greeting" },
    spec: {
      compositeTypeRef: TYPE,
      pipeline: [
        { step: "greet", functionRef: { name: "function-wasm" }, input },
      ],
    },
  });
}

function xr(name: string): object {
  const resourceRefs = [{ apiVersion: "v1", kind: "ConfigMap", name }];
  return {
    ...TYPE,
    metadata: { name, namespace: "team-a", uid: `uid-${name}` },
    spec: { crossplane: { resourceRefs } },
  };
}

function configMap(name: string): object {
  return {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: {
      name,
      namespace: "team-a",
      annotations: { "crossplane.io/composition-resource-name": "greeting" },
      ownerReferences: [
        { ...TYPE, name, uid: `uid-${name}`, controller: true },
      ],
    },
    data: { greeting: `hello, ${name}` },
  };
}
