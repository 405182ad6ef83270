/** Plans the changes that give a project this CLI's adapter, whether or not it already has one. */
import { join } from "node:path";

import { escaped, quoted } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { exists } from "../shared/project-files.js";
import {
  adapterOf,
  fingerprint,
  isAdapterSource,
  parseMarker,
  versionFileOf,
} from "./adapter.js";
import {
  BUILD_SCRIPT,
  isTemplateScript,
  nameInScript,
  overrideWarning,
  withNameOverride,
  withSettingsOf,
} from "./build-script.js";
import { addition, type Change, type Content, readContent } from "./changes.js";
import { type NewFile, readSchemas, readTemplate } from "./template.js";

/** Go, Cargo, tsc and the Python build all ignore a hidden folder. */
const BACKUP_FOLDER = ".wasmfn-backup";

/** Every released adapter has these. There are two, because a user may delete one to restore it. */
const IDENTIFYING_FILES: Readonly<Record<string, readonly string[]>> = {
  go: ["wasmfn/wasmfn.go", "wasmfn/host_wasip1.go"],
  python: ["wasmfn/builder/component.py", "wasmfn/guest/wasmfn_app.py"],
  rust: ["src/wasmfn/abi.rs", "src/wasmfn/unknown.rs"],
  typescript: ["wasmfn/component.js", "wasmfn/codec.js"],
};

/** The changes to a project's adapter. */
export interface Upgrade {
  /** In a safe order: a backup precedes its file's change, and the version file is last. */
  readonly changes: readonly Change[];
  readonly warnings: readonly string[];
  /** The adapter's version after the changes. */
  readonly version: number;
  /** The name that the project's build script had; null = it reads the module manifest. */
  readonly name: string | null;
}

/** Whether the folder has an adapter for this language, of any version. */
export async function hasAdapter(
  folder: string,
  language: string,
): Promise<boolean> {
  for (const path of IDENTIFYING_FILES[language] ?? [])
    if ((await readContent(folder, path)) !== null) return true;
  return false;
}

/**
 * Compares a project's files with the adapter's history. Files that no adapter has had are ignored.
 * An edited file is kept if the project already has this version, and is otherwise backed up and
 * replaced, so that the recorded version never covers older code.
 * @param manifestName the name in the module manifest. A script with another name keeps its own
 * @throws FileError, also if the project's adapter is newer
 */
export async function planUpgrade(
  folder: string,
  language: string,
  manifestName: string | null,
): Promise<Upgrade> {
  const { files: history, version } = adapterOf(language);
  const isCurrent = await hasVersion(folder, language, version);
  const script = await readTemplateScript(folder, language);
  const name = script === null ? null : nameInScript(folder, script);
  const override = name === manifestName ? null : name;
  const wanted = await wantedFiles(folder, language, override, script);

  const changes: Change[] = [];
  const warnings: string[] = [];
  const paths = Object.keys(history).filter(
    (path) => wanted.has(path) || isAdapterSource(path),
  );
  const versionFile = versionFileOf(language);
  for (const path of [...paths, versionFile]) {
    const before = await readContent(folder, path);
    const file = wanted.get(path);
    if (isUpToDate(before, file)) continue;
    const isEdited =
      before !== null &&
      path !== versionFile &&
      !history[path]?.includes(fingerprint(path, before.bytes.toString()));
    if (isEdited && isCurrent) {
      warnings.push(
        `${path} differs from adapter version ${version}, and was kept; to restore it, delete it and repeat this command`,
      );
      continue;
    }
    if (isEdited) {
      const backup = await backupPath(folder, path);
      changes.push({ path: backup, before: null, after: before });
      warnings.push(
        `${path} had edits, which the build no longer uses; your copy is ${backup}`,
      );
    }
    changes.push({ path, before, after: file ? addition(file).after : null });
  }
  if (!isCurrent && script === null && (await hasOwnScript(folder, language)))
    warnings.push(
      `${BUILD_SCRIPT} is not the template's script, so it was not upgraded; to get the current one, rename it and repeat this command`,
    );
  if (!isCurrent && override !== null) warnings.push(overrideWarning(override));
  return { changes, warnings, version, name };
}

/** @throws FileError file-invalid unless the project's adapter is this version or older */
async function hasVersion(
  folder: string,
  language: string,
  version: number,
): Promise<boolean> {
  const path = versionFileOf(language);
  const marker = (await readContent(folder, path))?.bytes.toString().trim();
  if (marker === undefined) return false;
  const file = escaped(join(folder, path), 1000);
  const found = parseMarker(marker);
  if (found?.language !== language)
    throw new FileError(
      "file-invalid",
      `${file}: expected "${language} <version>", got ${quoted(marker)}: restore it, or delete it to install version ${version}`,
    );
  if (found.version > version)
    throw new FileError(
      "file-invalid",
      `${file}: the project has adapter version ${found.version}, which is newer than this CLI's version ${version}: upgrade function-wasm`,
    );
  return found.version === version;
}

/** Returns null if the project has no build script, or one of its own. */
async function readTemplateScript(
  folder: string,
  language: string,
): Promise<string | null> {
  const script = (await readContent(folder, BUILD_SCRIPT))?.bytes.toString();
  return script !== undefined && isTemplateScript(language, script)
    ? script
    : null;
}

async function hasOwnScript(
  folder: string,
  language: string,
): Promise<boolean> {
  return (
    (await readContent(folder, BUILD_SCRIPT)) !== null &&
    (await hasAdapter(folder, language))
  );
}

/** The adapter's files, by path. The build script and schemas are only upgraded, never added. */
async function wantedFiles(
  folder: string,
  language: string,
  nameOverride: string | null,
  script: string | null,
): Promise<Map<string, NewFile>> {
  const wanted = new Map<string, NewFile>();
  for (const file of await readTemplate(language)) {
    const { path, text } = file;
    if (isAdapterSource(path)) wanted.set(path, file);
    if (path === BUILD_SCRIPT && script !== null) {
      const named = withNameOverride(text, nameOverride ?? "");
      wanted.set(path, { ...file, text: withSettingsOf(script, named) });
    }
  }
  const schemas = await readSchemas();
  for (const { path } of schemas)
    if ((await readContent(folder, path)) !== null)
      for (const schema of schemas) wanted.set(schema.path, schema);
  return wanted;
}

/** Converted line endings are left alone, except in a shell script, which cannot run with them. */
function isUpToDate(
  content: Content | null,
  file: NewFile | undefined,
): boolean {
  if (content === null || file === undefined)
    return content === null && file === undefined;
  const { path, text } = file;
  const found = content.bytes.toString();
  return path === BUILD_SCRIPT || path.endsWith(".sh")
    ? found === text
    : fingerprint(path, found) === fingerprint(path, text);
}

/** Never returns the path of an earlier backup. */
async function backupPath(folder: string, path: string): Promise<string> {
  const first = `${BACKUP_FOLDER}/${path}`;
  let backup = first;
  for (let number = 2; await exists(join(folder, backup)); number++)
    backup = `${first}.${number}`;
  return backup;
}
