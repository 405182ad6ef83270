/** Parses the optional module manifest before the build, so that an invalid one fails fast, and no builder parses it. */
import { join } from "node:path";

import type { ModuleManifest } from "../../../admission/manifest/index.js";
import { quoted } from "../../../common/errors.js";
import type { Environment } from "../../../config/config.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists, MANIFEST_NAME, shownPath } from "../shared/project-files.js";
import type { BuildPlan } from "./plan.js";

export interface BuildManifest {
  /** The name of the module's file, without its extension. */
  readonly name: string;
  readonly text: string;
  readonly isGenerated: boolean;
  /** The fields that the builders use; see sdk/shared/manifest.sh. */
  readonly variables: Environment;
}

/** @throws FileError */
export async function manifestFor(
  folder: string,
  { abi, name: defaultName }: Pick<BuildPlan, "abi" | "name">,
): Promise<BuildManifest> {
  const text = await readManifestText(folder);
  if (text === null)
    return {
      name: defaultName,
      text: `abi: ${abi}\nname: "${defaultName}"\n`,
      isGenerated: true,
      variables: variablesOf(defaultName, null),
    };
  const { toManifestLayer } =
    await import("../../../admission/manifest/index.js");
  const layer = toManifestLayer(Buffer.from(text));
  if (layer.kind === "error") {
    const advice = /\babi\b/u.test(text) ? "" : `; add the line "abi: ${abi}"`;
    throw invalid(folder, layer.message + advice);
  }
  const { manifest } = layer.value;
  if (manifest.abi !== abi)
    throw invalid(
      folder,
      `abi: expected ${abi} in this language, got ${manifest.abi}`,
    );
  const name = requireFileName(folder, manifest.name ?? defaultName);
  const variables = variablesOf(name, manifest);
  return { name, text, isGenerated: false, variables };
}

/**
 * For a project's own build script, which accepts every manifest that the runtime does.
 * @param scriptName the name that the script sets, which takes precedence
 * @throws FileError
 */
export async function manifestForScript(
  folder: string,
  scriptName: string | null,
): Promise<Pick<BuildManifest, "name" | "variables">> {
  const text = await readManifestText(folder);
  const { readModuleManifest } =
    await import("../../../admission/manifest/index.js");
  const read =
    text === null ? null : readModuleManifest("file", Buffer.from(text));
  if (read?.kind === "error") throw invalid(folder, read.message);
  const manifest = read?.value ?? null;
  const name = requireFileName(folder, scriptName ?? manifest?.name ?? "");
  return { name, variables: variablesOf(name, manifest) };
}

async function readManifestText(folder: string): Promise<string | null> {
  const file = join(folder, MANIFEST_NAME);
  if (!(await exists(file))) return null;
  return (await readFileText(file)).replaceAll(/\r\n?/gu, "\n");
}

function requireFileName(folder: string, name: string): string {
  if (/^[\w.-]+$/u.test(name)) return name;
  throw invalid(
    folder,
    `name: expected only letters, digits and . _ - for the module's file, got ${name === "" ? "no name" : quoted(name)}`,
  );
}

function variablesOf(
  name: string,
  manifest: ModuleManifest | null,
): Environment {
  const requested = manifest?.requires.env.map((binding) => binding.name);
  return {
    WASMFN_MANIFEST_NAME: name,
    WASMFN_MANIFEST_FALLBACKS: manifest?.fallbacks.join(" ") ?? "",
    WASMFN_MANIFEST_ENV: requested?.join(" ") ?? "",
    WASMFN_MANIFEST_PRIVATE_TMP: manifest?.requires.privateTmp ? "true" : "",
  };
}

function invalid(folder: string, problem: string): FileError {
  const file = shownPath(join(folder, MANIFEST_NAME));
  return new FileError("file-invalid", `${file}: ${problem}`);
}
