/** Reads the optional module manifest before the build, so that an invalid one fails fast. */
import { join } from "node:path";

import { quoted } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists, MANIFEST_NAME, shownPath } from "../shared/project-files.js";
import type { BuildPlan } from "./plan.js";

export interface BuildManifest {
  /** The name of the module's file, without its extension. */
  readonly name: string;
  readonly text: string;
  readonly isGenerated: boolean;
}

/** @throws FileError */
export async function manifestFor(
  folder: string,
  { abi, name: defaultName }: BuildPlan,
): Promise<BuildManifest> {
  const file = join(folder, MANIFEST_NAME);
  if (!(await exists(file))) {
    const text = `abi: ${abi}\nname: "${defaultName}"\n`;
    return { name: defaultName, text, isGenerated: true };
  }
  const invalid = (problem: string): FileError =>
    new FileError("file-invalid", `${shownPath(file)}: ${problem}`);

  const text = (await readFileText(file)).replaceAll(/\r\n?/gu, "\n");
  const { toManifestLayer } =
    await import("../../../admission/manifest/index.js");
  const layer = toManifestLayer(Buffer.from(text));
  if (layer.kind === "error") {
    const advice = /\babi\b/u.test(text) ? "" : `; add the line "abi: ${abi}"`;
    throw invalid(layer.message + advice);
  }
  const { manifest } = layer.value;
  if (manifest.abi !== abi)
    throw invalid(`abi: expected ${abi} in this language, got ${manifest.abi}`);
  const name = manifest.name ?? defaultName;
  if (!/^[\w.-]+$/u.test(name))
    throw invalid(
      `name: expected only letters, digits and . _ - for the module's file, got ${quoted(name)}`,
    );
  return { name, text, isGenerated: false };
}
