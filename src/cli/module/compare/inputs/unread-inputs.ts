/** Finds the input files that were not read or were empty, so that the comparison cannot pass. */
import { basename } from "node:path";

import type { Command } from "commander";

import { GAP_FILE } from "../../../../function/recording/index.js";
import {
  excluder,
  noteSkipped,
  type Search,
} from "../../../files/directories/input-files.js";
import { listFiles } from "../../../files/directories/list-files.js";
import {
  OBJECTS,
  REQUESTS,
  type Wanted,
} from "../../../files/directories/wanted.js";
import { fileLabel } from "../../../files/stdin.js";
import { regularFileSize } from "../../../files/text.js";
import type { Unusable } from "../samples.js";

const SINGLE_PATH_OPTIONS = [
  "composition",
  "new-composition",
  "functions",
  "required-schemas",
];

export const EMPTY_EXPORT = "is empty: export it again, or remove it";

/** Returns a list that receives each path that a repeated option replaces while `command` is parsed. */
export function trackReplacedPaths(command: Command): readonly Unusable[] {
  const replaced: Unusable[] = [];
  for (const name of SINGLE_PATH_OPTIONS) {
    let previous: string | undefined;
    command.on(`option:${name}`, (path: string) => {
      if (previous !== undefined && previous !== path)
        replaced.push(
          unusableFile(
            previous,
            `was not read: --${name} takes one path, and a later one replaced it`,
          ),
        );
      previous = path;
    });
  }
  return replaced;
}

/** @param xrPaths the paths of `--live-xrs`, which may share a directory with the requests */
export async function reportUnreadRequests(
  requests: readonly string[],
  xrPaths: readonly string[],
  search: Search,
): Promise<void> {
  for (const file of await filesOf(requests, REQUESTS, search))
    if (isEmptyExport(file)) search.onUnread?.(file, EMPTY_EXPORT);
  // The reader of `--live-xrs` reports its errors.
  const xrFiles = await filesOf(xrPaths, OBJECTS, search).catch(() => []);
  await noteSkipped(requests, REQUESTS, {
    ...search,
    others: [...(search.others ?? []), ...xrFiles],
  });
}

async function filesOf(
  paths: readonly string[],
  { extensions }: Wanted,
  { exclude = [] }: Search,
): Promise<string[]> {
  return (
    await Promise.all(
      paths.map((path) => listFiles(path, extensions, excluder(path, exclude))),
    )
  ).flat();
}

function isEmptyExport(file: string): boolean {
  return regularFileSize(file) === 0 && !GAP_FILE.test(basename(file));
}

export function unusableFile(file: string, why: string): Unusable {
  return { name: fileLabel(file), reason: `the file ${why}` };
}
