/** Computes the entries of `src/cli/module/init/adapters.json` from the templates. */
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
import { sha256 } from "./content.mjs";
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

/**
 * Adds the files to an adapter's history, and increases its version if they have changed. The schemas
 * do not count, because they do not affect a module.
 */
export function updatedRecord(
  previous: AdapterRecord,
  files: ReadonlyMap<string, string>,
): AdapterRecord {
  const history = new Map(Object.entries(previous.files));
  const versioned: string[] = [];
  for (const [path, text] of files) {
    const hash = fingerprint(path, text);
    history.set(path, [...new Set(history.get(path)).add(hash)]);
    if (!path.startsWith(PROJECT_SCHEMAS)) versioned.push(`${path} ${hash}`);
  }
  const digest = sha256(versioned.sort().join("\n"));
  return {
    version: previous.version + (digest === previous.digest ? 0 : 1),
    digest,
    files: Object.fromEntries(
      [...history].sort(([a], [b]) => (a < b ? -1 : 1)),
    ),
  };
}
