import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { stringify } from "yaml";

import { readObjects } from "../../src/cli/files/objects/kubernetes-object.js";
import { readCrds } from "../../src/cli/pipeline/crds.js";
import type { Case } from "../bench.js";
import { formatUs, ratioRow, type Row } from "../table.js";

const GROUP = "storage.example.org";
const FORMATS = {
  YAML: (list: object) => stringify(list, { indentSeq: false }),
  JSON: (list: object) => JSON.stringify(list, null, 4),
};

/** The cost of reading a cluster's export, and of finding a kind among a provider's CRDs. */
export const exportsCase: Case = {
  name: "exports",
  async run({ workDir }) {
    const dir = join(workDir, "exports");
    await mkdir(dir);
    const rows: Row[] = [];
    for (const [format, write] of Object.entries(FORMATS))
      rows.push(await listRow(join(dir, format), format, write));
    return [...rows, await crdRow(join(dir, "crds.yaml"))];
  },
};

async function listRow(
  file: string,
  format: string,
  write: (list: object) => string,
): Promise<Row> {
  const readUs = async (length: number) => {
    const items = Array.from({ length }, (_, index) => bucket(index));
    await writeFile(file, write({ apiVersion: "v1", items, kind: "List" }));
    return await cpuUsOf(() => readObjects(file));
  };
  // Warm up the parser.
  await readUs(1_000);
  const fewUs = await readUs(1_000);
  const manyUs = await readUs(10_000);
  return row(
    `${format} List of 10,000 resources: CPU to read`,
    manyUs,
    ["1,000 resources", fewUs],
    12,
  );
}

async function crdRow(file: string): Promise<Row> {
  const crds = Array.from({ length: 2_000 }, (_, index) => crd(index));
  await writeFile(file, crds.map((one) => stringify(one)).join("---\n"));
  const parseUs = await cpuUsOf(() => readObjects(file));
  const findUs = await cpuUsOf(async () => {
    const find = await readCrds([file]);
    find({ apiVersion: "v1", kind: "Namespace" });
    if (find({ apiVersion: `${GROUP}/v1`, kind: "Bucket1" }) === null)
      throw new Error("the CRD was not found");
  });
  return row(
    "2,000 CRDs: CPU to look up two kinds",
    findUs,
    ["parsing all", parseUs],
    0.1,
  );
}

function row(
  measurement: string,
  us: number,
  [baseline, baselineUs]: readonly [string, number],
  limit: number,
): Row {
  return ratioRow(measurement, [us, baselineUs], formatUs, baseline, limit);
}

async function cpuUsOf(work: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

function fields(valueOf: (index: number) => unknown): object {
  return Object.fromEntries(
    Array.from({ length: 60 }, (_, index) => [`field${index}`, valueOf(index)]),
  );
}

/** About 4 KB as YAML. */
function bucket(index: number): object {
  const values = () => fields((field) => `value-${index}-${field}`);
  return {
    apiVersion: `${GROUP}/v1`,
    kind: "Bucket",
    metadata: { name: `bucket-${index}` },
    spec: { forProvider: values() },
    status: { atProvider: values() },
  };
}

function crd(index: number): object {
  const properties = fields(() => ({
    description: "Namespace of the referenced object.",
    type: "string",
  }));
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    spec: {
      group: GROUP,
      names: { kind: `Bucket${index}` },
      versions: [{ name: "v1", schema: { openAPIV3Schema: { properties } } }],
    },
  };
}
