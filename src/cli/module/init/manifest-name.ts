import { asUtf8 } from "../../../util/formats/utf8.js";
import { MANIFEST_NAME } from "../shared/project-files.js";
import { readContent } from "./changes.js";
import type { Additions } from "./conversion.js";

export interface ManifestName {
  readonly name: string;
  /** Whether it is in a plain `name:` line, which a build script can read without the CLI. */
  readonly isPlain: boolean;
}

/**
 * The name in the project's module manifest, which may be among the files to add. Returns null unless
 * it is valid for a file. Errors in other fields must not block an upgrade.
 * @throws FileError file-unreadable
 */
export async function manifestNameOf(
  { files }: Additions,
  folder: string,
): Promise<ManifestName | null> {
  const added = files.find(({ path }) => path === MANIFEST_NAME);
  const existing = await readContent(folder, MANIFEST_NAME);
  const saved = existing
    ? new TextDecoder().decode(asUtf8(existing.bytes))
    : "";
  const text = (added?.text ?? saved).replaceAll(/\r\n?/gu, "\n");

  const { default: yaml } = await import("yaml");
  const { contents } = yaml.parseDocument(text);
  if (!yaml.isMap(contents)) return null;
  const name: unknown = contents.get("name");
  const lines = text.match(/^name:.*/gmu) ?? [];
  if (typeof name !== "string" || !/^[\w.-]+$/u.test(name) || lines.length > 1)
    return null;
  const written = /^name:\s*["']?(?<name>[\w.-]+)/u.exec(lines[0] ?? "")?.[1];
  return { name, isPlain: !contents.flow && written === name };
}
