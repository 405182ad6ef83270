/** A project that has a copy of the adapter is built with it, because its code may import or edit that copy. */
import { rename } from "node:fs/promises";
import { join } from "node:path";

import type { Environment } from "../../../config/config.js";
import { FileError } from "../../files/error.js";
import { adapterOf, parseMarker, versionFileOf } from "../init/adapter.js";
import {
  BUILD_SCRIPT,
  isTemplateScript,
  nameInScript,
} from "../init/build-script.js";
import { readContent } from "../init/changes.js";
import { hasAdapter } from "../init/upgrade.js";
import { exists, MANIFEST_NAME, shownPath } from "../shared/project-files.js";
import { manifestForScript } from "./manifest.js";
import type { OutputDir } from "./output-dir.js";
import { runBuilder } from "./run-builder.js";

/** Older scripts ignore this variable, and also those with the manifest's fields. */
const OUTPUT_VARIABLE = "WASMFN_OUTPUT_DIR";

export interface OwnAdapter {
  readonly description: string;
  /** The module's name. */
  readonly name: string;
  /** Runs the project's build script, and returns the path of the module. */
  readonly build: (env: Environment, out: OutputDir) => Promise<string>;
}

/**
 * Returns null unless the project has both an adapter and a template's build script.
 * @throws FileError
 */
export async function findOwnAdapter(
  folder: string,
  language: string,
): Promise<OwnAdapter | null> {
  // A clone on Windows may have CRLF line endings, and no executable bit.
  const script = (await read(folder, BUILD_SCRIPT)).replaceAll("\r\n", "\n");
  const description = await describeAdapter(folder, language, script);
  if (description === null) return null;
  const { name, variables } = await manifestForScript(
    folder,
    nameInScript(folder, script),
  );

  async function build(env: Environment, out: OutputDir): Promise<string> {
    const isDefault = out.path === join(folder, "out");
    if (!isDefault && !script.includes(OUTPUT_VARIABLE))
      throw new FileError(
        "file-invalid",
        `--output-dir: ${shownPath(join(folder, BUILD_SCRIPT))} can write only to out/: upgrade it with \`function-wasm module init .\``,
      );
    await runBuilder(["bash", "-c", script, "./build"], {
      cwd: folder,
      env: {
        ...env,
        ...variables,
        [OUTPUT_VARIABLE]: isDefault ? "" : out.privateDir,
      },
      ifMissing: "the project's build script needs bash",
    });
    const module = `${name}.wasm`;
    for (const file of isDefault ? [] : [MANIFEST_NAME, module]) {
      const built = join(out.privateDir, file);
      if (await exists(built)) await rename(built, join(out.path, file));
    }
    return join(out.path, module);
  }

  return { description, name, build };
}

async function read(folder: string, path: string): Promise<string> {
  return (await readContent(folder, path))?.bytes.toString() ?? "";
}

async function describeAdapter(
  folder: string,
  language: string,
  script: string,
): Promise<string | null> {
  if (!isTemplateScript(language, script)) return null;
  if (!(await hasAdapter(folder, language))) return null;
  const marker = await read(folder, versionFileOf(language));
  return describeVersion(language, parseMarker(marker.trim())?.version);
}

function describeVersion(
  language: string,
  version: number | undefined,
): string {
  const shown = version === undefined ? "unversioned" : `version ${version}`;
  const copy = `the project's own ${language} adapter (${shown})`;
  const current = adapterOf(language).version;
  return (version ?? 0) < current
    ? `${copy}; \`function-wasm module init .\` upgrades it to version ${current}`
    : copy;
}
