/** A project that has a copy of the adapter is built with it, because its code may import or edit that copy. */
import { join } from "node:path";

import type { Environment } from "../../../config/config.js";
import { adapterOf, parseMarker, versionFileOf } from "../init/adapter.js";
import {
  BUILD_SCRIPT,
  isTemplateScript,
  nameInManifest,
  nameInScript,
} from "../init/build-script.js";
import { readContent } from "../init/changes.js";
import { hasAdapter } from "../init/upgrade.js";
import { MANIFEST_NAME } from "../shared/project-files.js";
import { runBuilder } from "./run-builder.js";

/** The first Python and TypeScript templates had these instead of Crossplane's SDKs. */
const PRIVATE_SDKS: Readonly<Record<string, string>> = {
  python: "wasmfn.py",
  typescript: "src/wasmfn.ts",
};

export interface OwnAdapter {
  readonly description: string;
  /** Runs the project's build script, and returns the path of the module. */
  readonly build: (env: Environment) => Promise<string>;
}

/** Returns null unless the project has both an adapter and a template's build script. */
export async function findOwnAdapter(
  folder: string,
  language: string,
): Promise<OwnAdapter | null> {
  const read = async (path: string): Promise<string> =>
    (await readContent(folder, path))?.bytes.toString() ?? "";
  const script = await read(BUILD_SCRIPT);

  async function build(env: Environment): Promise<string> {
    // A clone on Windows may have CRLF line endings, and no executable bit.
    const text = script.replaceAll("\r\n", "\n");
    await runBuilder(["bash", "-c", text, "./build"], {
      cwd: folder,
      env,
      ifMissing: "the project's build script needs bash",
    });
    const name =
      nameInScript(text) ?? nameInManifest(await read(MANIFEST_NAME));
    return join(folder, "out", `${name ?? ""}.wasm`);
  }

  const privateSdk = PRIVATE_SDKS[language];
  if (privateSdk && script.includes(".wasm") && (await read(privateSdk)))
    return { description: `the project's own adapter, ${privateSdk}`, build };
  if (!isTemplateScript(language, script)) return null;
  if (!(await hasAdapter(folder, language))) return null;
  const marker = parseMarker((await read(versionFileOf(language))).trim());
  return { description: describe(language, marker?.version), build };
}

function describe(language: string, version: number | undefined): string {
  const shown = version === undefined ? "unversioned" : `version ${version}`;
  const copy = `the project's own ${language} adapter (${shown})`;
  const current = adapterOf(language).version;
  return (version ?? 0) < current
    ? `${copy}; \`function-wasm module init\` upgrades it to version ${current}`
    : copy;
}
