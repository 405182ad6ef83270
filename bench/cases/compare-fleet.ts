import { execFile } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import { cannedModule } from "../../test/support/canned-module.js";
import { PROGRAM } from "../../test/support/harness/command.js";
import { BASELINE_PROGRAM, type Case } from "../bench.js";
import { desiredResource, observedResource } from "../realistic-state.js";
import { formatUs, ratioRow, type Row } from "../table.js";

const TYPE = { apiVersion: "example.org/v1", kind: "XGreeting" };
const INDEXES = Array.from({ length: 21 }, (_, index) => index);
const FILES = "--xrs xrs.json -o observed.json -o secrets.json --allow-changes";
const ONE_MODULE = `stack-1.wasm stack-2.wasm ${FILES} --composition one.json`;
const TWO_MODULES = `${FILES} --composition two.json --new-composition edited.json`;
const PRINT_USAGE =
  "data:text/javascript,process.on('exit', () => console.error(JSON.stringify(process.resourceUsage())))";

interface Usage {
  readonly cpuUs: number;
  readonly peakMb: number;
}

/** The cost of `module compare` for a release that changes a label of each XR's 21 resources. */
export const compareFleet: Case = {
  name: "compare-fleet",
  async run({ workDir }) {
    const dir = join(workDir, "compare-fleet");
    await writeReleases(dir);
    await writeExport(dir, 300);
    const few = await compare(dir, ONE_MODULE);
    const pipeline = await compare(dir, TWO_MODULES);
    const rows: Row[] = [];
    if (BASELINE_PROGRAM !== undefined) {
      const baseline = await compare(dir, ONE_MODULE, BASELINE_PROGRAM);
      rows.push(cpuRow("300 XRs", [few, baseline], "BASELINE_PROGRAM", 0.6));
    }
    await writeExport(dir, 3_000);
    const many = await compare(dir, ONE_MODULE);
    return [
      ...rows,
      cpuRow(
        "300 XRs, a pipeline of two modules",
        [pipeline, few],
        "one module",
      ),
      cpuRow("3,000 XRs", [many, few], "300 XRs", 12),
      ratioRow(
        "module compare of 3,000 XRs: peak memory",
        [many.peakMb, few.peakMb],
        (mb) => `${mb.toFixed(0)} MiB`,
        "300 XRs",
        12,
      ),
    ];
  },
};

function cpuRow(
  name: string,
  usages: readonly Usage[],
  baseline: string,
  limit?: number,
): Row {
  const figures = usages.map(({ cpuUs }) => cpuUs);
  return ratioRow(
    `module compare of ${name}: CPU`,
    figures,
    formatUs,
    baseline,
    limit,
  );
}

async function compare(
  dir: string,
  args: string,
  program = PROGRAM,
): Promise<Usage> {
  const { stderr, stdout } = await promisify(execFile)(
    process.execPath,
    ["--import", PRINT_USAGE, program, "module", "compare", ...args.split(" ")],
    { cwd: dir, env: { XDG_CACHE_HOME: join(dir, "cache") } },
  );
  if (
    !/^0 of (\d+) the same, \1 changed\. Resources: update \d+$/mu.test(stdout)
  )
    throw new Error(`expected only updates, got: ${stdout}`);
  const usage = JSON.parse(
    stderr.trimEnd().split("\n").at(-1) ?? "",
  ) as NodeJS.ResourceUsage;
  return {
    cpuUs: usage.userCPUTime + usage.systemCPUTime,
    peakMb: usage.maxRSS / 1024,
  };
}

/** The modules have fixed responses, so that the figures are those of the command. */
async function writeReleases(dir: string): Promise<void> {
  await mkdir(dir);
  for (const version of ["1", "2"]) {
    const resources = INDEXES.map((index) => {
      const { metadata, ...rest } = desiredResource(index);
      const labels = {
        ...metadata.labels,
        "app.kubernetes.io/version": version,
      };
      const resource = { ...rest, metadata: { labels } } as JsonObject;
      return [`database-${index}`, { resource }] as const;
    });
    const wasm = await cannedModule({
      desired: { resources: Object.fromEntries(resources) },
    });
    await writeFile(join(dir, `stack-${version}.wasm`), wasm);
  }
  await writeFile(join(dir, "one.json"), composition(["stack-1.wasm"]));
  await writeFile(
    join(dir, "two.json"),
    composition(["stack-1.wasm", "stack-1.wasm"]),
  );
  await writeFile(
    join(dir, "edited.json"),
    composition(["stack-2.wasm", "stack-2.wasm"]),
  );
}

function composition(modules: readonly string[]): string {
  const pipeline = modules.map((path, index) => ({
    step: `step-${index}`,
    functionRef: { name: "function-wasm" },
    input: {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path },
    },
  }));
  return JSON.stringify({
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "greeting" },
    spec: { compositeTypeRef: TYPE, pipeline },
  });
}

/** Each XR has its own namespace. Only its first resource has a password. */
async function writeExport(dir: string, count: number): Promise<void> {
  const namespaces = Array.from(
    { length: count },
    (_, index) => `team-${index}`,
  );
  const resources = INDEXES.map(observedResource);
  const resourceRefs = resources.map(({ apiVersion, kind, metadata }) => ({
    apiVersion,
    kind,
    name: metadata.name,
  }));
  const uid = resources[0]?.metadata.uid;
  const files = {
    xrs: [
      {
        ...TYPE,
        metadata: { name: "greeting", uid },
        spec: { crossplane: { resourceRefs } },
      },
    ],
    observed: resources,
    secrets: resources.map(({ spec }, index) => ({
      apiVersion: "v1",
      kind: "Secret",
      type: "connection.crossplane.io/v1alpha1",
      metadata: spec.writeConnectionSecretToRef,
      stringData: index === 0 ? { password: "made-up-password" } : {},
    })),
  };
  for (const [name, objects] of Object.entries(files)) {
    const items = namespaces.flatMap((namespace) =>
      objects.map((one) => ({
        ...one,
        metadata: { ...one.metadata, namespace },
      })),
    );
    await writeFile(
      join(dir, `${name}.json`),
      JSON.stringify({ apiVersion: "v1", kind: "List", items }),
    );
  }
}
