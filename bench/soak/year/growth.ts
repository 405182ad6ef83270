/** Samples the resources that could grow with a pod's age. */
import { lstatSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { renderCells } from "../../table.js";
import type { Pod } from "./pod.js";

/** Formatted figures by name. */
export type Sample = ReadonlyMap<string, string>;

export async function samplePod(pod: Pod): Promise<Sample> {
  const directories = readdirSync(join(pod.dir, "cache"), {
    withFileTypes: true,
  })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => `cache/${name}`);
  const sample = new Map([
    ["heap after GC, MiB", mebibytes(await pod.heapBytes())],
    ["metric series", String(await pod.seriesCount())],
  ]);
  for (const name of [...directories, "tmp"])
    sample.set(`${name}, MiB (files)`, diskUsage(join(pod.dir, name)));
  return sample;
}

/** Renders a column for each day. */
export function renderGrowth(byDay: ReadonlyMap<number, Sample>): string {
  const samples = [...byDay.values()];
  const names = new Set(samples.flatMap((sample) => [...sample.keys()]));
  return renderCells(
    ["day", ...Array.from(byDay.keys(), String)],
    [...names].map((name) => [
      name,
      ...samples.map((sample) => sample.get(name) ?? ""),
    ]),
  );
}

/** Counts allocated blocks, as the kubelet does. A sweep may remove files meanwhile. */
function diskUsage(dir: string): string {
  const blocks = readdirSync(dir, { recursive: true, encoding: "utf8" })
    .map((name) => lstatSync(join(dir, name), { throwIfNoEntry: false }))
    .flatMap((stats) => (stats?.isFile() === true ? [stats.blocks] : []));
  const bytes = 512 * blocks.reduce((sum, count) => sum + count, 0);
  return `${mebibytes(bytes)} (${blocks.length})`;
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(1);
}
