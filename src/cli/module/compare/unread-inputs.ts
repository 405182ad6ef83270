/** Finds the input files that were not read or were empty, so that the comparison cannot pass. */
import { basename } from "node:path";

import type { Command } from "commander";

import { escaped } from "../../../common/errors.js";
import { GAP_FILE } from "../../../function/recording/index.js";
import {
  readFileText,
  recordingFilesBelow,
  regularFileSize,
  yamlFilesBelow,
} from "../../files/text.js";
import { findUnreadFiles } from "../../files/unread-files.js";
import {
  requestFiles,
  type RequestOptions,
} from "../../pipeline/request-options.js";
import type { Unusable } from "./samples.js";

interface InputOptions extends RequestOptions {
  readonly requests?: readonly string[];
  readonly xrs?: readonly string[];
  readonly liveXrs?: readonly string[];
  readonly composition?: string;
}

const SINGLE_PATH_OPTIONS = [
  "composition",
  "new-composition",
  "functions",
  "xrd",
  "required-schemas",
];
const YAML_ONLY =
  "only the .yaml and .yml files of a directory are read, without linked directories; pass its own path";
const JSON_ONLY =
  "expected JSON in a .json or .jsonl file, outside linked directories";
const COMPOSITION_KIND = /\bkind["']?\s*:\s*["']?Composition\b/u;

/** Returns a list that receives each path that a repeated option replaces while `command` is parsed. */
export function trackReplacedPaths(command: Command): readonly Unusable[] {
  const replaced: Unusable[] = [];
  for (const name of SINGLE_PATH_OPTIONS) {
    let previous: string | undefined;
    command.on(`option:${name}`, (path: string) => {
      if (previous !== undefined && previous !== path)
        replaced.push(
          notRead(
            previous,
            `--${name} takes one path, and a later one replaced it`,
          ),
        );
      previous = path;
    });
  }
  return replaced;
}

export async function findUnreadInputs(
  options: InputOptions,
): Promise<Unusable[]> {
  const { composition, liveXrs = [], requests = [], xrs = [] } = options;
  const xrPaths = [...xrs, ...liveXrs];
  const compositionPaths = composition === undefined ? [] : [composition];
  const samples = [
    ...(await filesOf(xrPaths, yamlFilesBelow)),
    ...(await filesOf(requests, recordingFilesBelow)),
  ];
  const read = [
    ...samples,
    ...(await filesOf(compositionPaths, yamlFilesBelow)),
    ...requestFiles(options),
  ];

  const unread = samples.filter(isEmptyExport).map((file) => ({
    name: escaped(file, 4096),
    reason: "the file is empty: export it again, or remove it",
  }));
  for (const file of await findUnreadFiles(requests, read))
    unread.push(notRead(file, JSON_ONLY));
  for (const file of await findUnreadFiles(xrPaths, read))
    unread.push(notRead(file, YAML_ONLY));
  // A directory of Compositions is often a source tree, with many other data files.
  for (const file of await findUnreadFiles(compositionPaths, read))
    if (COMPOSITION_KIND.test(await readFileText(file).catch(() => "")))
      unread.push(notRead(file, YAML_ONLY));
  return unread;
}

async function filesOf(
  paths: readonly string[],
  list: (path: string) => Promise<string[]>,
): Promise<string[]> {
  return (await Promise.all(paths.map((path) => list(path)))).flat();
}

function isEmptyExport(file: string): boolean {
  return regularFileSize(file) === 0 && !GAP_FILE.test(basename(file));
}

function notRead(file: string, why: string): Unusable {
  return { name: escaped(file, 4096), reason: `the file was not read: ${why}` };
}
