/** Computes the entries of `src/cli/module/init/adapters.json` from the templates. */
import { join } from "node:path";

import {
  type AdapterRecord,
  fingerprint,
  isAdapterSource,
  versionFileOf,
} from "../../src/cli/module/init/adapter.js";
import { BUILD_SCRIPT } from "../../src/cli/module/init/build-script.js";
import {
  PROJECT_SCHEMAS,
  readSchemas,
} from "../../src/cli/module/init/template.js";
import { readText, sha256 } from "./content.mjs";
import { initFiles } from "./init-files.mjs";

/** Returns the text of an adapter's tracked files, except its version file, by path in a project. */
export async function readAdapterFiles(
  root: string,
  language: string,
): Promise<Map<string, string>> {
  const prefix = `${language}/`;
  const files = new Map<string, string>();
  for (const [file, { text }] of initFiles(root)) {
    const path = file.slice(prefix.length);
    if (!file.startsWith(prefix) || path === versionFileOf(language)) continue;
    if (isAdapterSource(path) || path === BUILD_SCRIPT) files.set(path, text);
  }
  for (const { path, text } of await readSchemas()) files.set(path, text);
  return files;
}

/** The newest build that users received before 0.1.0. See docs/contributing/releasing.md. */
export const NEWEST_UNTAGGED_BUILD = "31691932";

/** Returns the changelog's newest version or, before the first tag, the newest untagged build. */
export function newestRelease(root: string): string {
  const changelog = readText(join(root, "CHANGELOG.md")) ?? "";
  return /^## \[(\d.*?)\]/mu.exec(changelog)?.[1] ?? NEWEST_UNTAGGED_BUILD;
}

export interface Change {
  /** See {@link newestRelease}. */
  readonly afterRelease: string;
  /** Whether users gain nothing from an upgrade. */
  readonly isCleanUp: boolean;
}

/**
 * Adds the files to an adapter's history. The first change after a release increases the version,
 * unless it is a clean-up. The schemas are ignored, because they do not affect a module.
 */
export function updatedRecord(
  previous: AdapterRecord,
  files: ReadonlyMap<string, string>,
  { afterRelease, isCleanUp }: Change,
): AdapterRecord {
  const history = new Map(Object.entries(previous.files));
  const versioned: string[] = [];
  for (const [path, text] of files) {
    const hash = fingerprint(path, text);
    history.set(path, [...new Set(history.get(path)).add(hash)]);
    if (!path.startsWith(PROJECT_SCHEMAS)) versioned.push(`${path} ${hash}`);
  }
  const digest = sha256(versioned.sort().join("\n"));
  const needsVersion =
    digest !== previous.digest &&
    !isCleanUp &&
    previous.raisedAfter !== afterRelease;
  return {
    version: previous.version + (needsVersion ? 1 : 0),
    raisedAfter: needsVersion ? afterRelease : previous.raisedAfter,
    digest,
    files: Object.fromEntries(
      [...history].sort(([a], [b]) => (a < b ? -1 : 1)),
    ),
  };
}
