import { readdir } from "node:fs/promises";
import { join } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/manifest-file.js";
import type { Additions, Conversion } from "./conversion.js";
import { missingInGoFunction } from "./go-function.js";
import { pythonFunction } from "./python-function.js";
import { typeScriptConversion } from "./typescript-function.js";

const CONVERSIONS: Readonly<Record<string, Conversion>> = {
  go: { markers: ["go.mod"], additions: missingInGoFunction },
  python: pythonFunction,
  typescript: typeScriptConversion,
};

const ATTRIBUTES = ".gitattributes";
const LINE_ENDINGS = "/build text eol=lf";

/**
 * Returns the files that turn the function in an existing folder into a module.
 * @param shown the folder's name in errors
 * @param lang by default, the language of the project in the folder
 * @throws FileError
 */
export async function convert(
  folder: string,
  shown: string,
  lang: string | undefined,
): Promise<Additions> {
  const found = await languagesIn(folder);
  const [language = "", ...others] = found.filter(
    (one) => lang === undefined || one === lang,
  );
  if (others.length > 0)
    throw new FileError(
      "file-invalid",
      `${shown} has project files of ${found.join(" and ")}: choose one with --lang`,
    );
  const conversion = CONVERSIONS[language];
  if (conversion === undefined)
    throw new FileError(
      "file-invalid",
      `${shown} ${await whyNotConvertible(folder, found)}`,
    );
  return await withLineEndings(await conversion.additions(folder), folder);
}

async function languagesIn(folder: string): Promise<string[]> {
  const files = await entriesOf(folder);
  return Object.entries(CONVERSIONS)
    .filter(([, { markers }]) => markers.some((file) => files.includes(file)))
    .map(([language]) => language);
}

async function whyNotConvertible(
  folder: string,
  found: readonly string[],
): Promise<string> {
  if (found.length > 0)
    return `already exists, and has a ${found.join(" and ")} project: omit --lang to convert it, or choose another name`;
  const markers = Object.values(CONVERSIONS).flatMap((one) => one.markers);
  const reason = `has no Go, Python or TypeScript function to convert: expected one of ${markers.join(", ")}`;
  const embedded: string[] = [];
  for (const name of await entriesOf(join(folder, "functions"))) {
    const path = join(folder, "functions", name);
    const languages = await languagesIn(path);
    if (languages.length > 0)
      embedded.push(`functions/${escaped(name)} (${languages.join(", ")})`);
  }
  return embedded.length > 0
    ? `${reason}; run the command in ${embedded.join(" or ")}`
    : `${reason}; for a new project, name a directory that does not exist yet`;
}

/** Stops Git on Windows from converting the build script to CRLF, which bash cannot run. */
async function withLineEndings(
  additions: Additions,
  folder: string,
): Promise<Additions> {
  const { files, notes = [] } = additions;
  const path = join(folder, ATTRIBUTES);
  if (!(await exists(path))) {
    const added = { path: ATTRIBUTES, text: `${LINE_ENDINGS}\n`, mode: 0o644 };
    return { ...additions, files: [...files, added] };
  }
  if (/^(?:\*|\/?build)\s.*\beol=lf/mu.test(await readFileText(path)))
    return additions;
  const note = `add \`${LINE_ENDINGS}\` to ${ATTRIBUTES}, so that ./build works in clones on Windows`;
  return { ...additions, notes: [...notes, note] };
}

/** Empty if the path is not a readable folder. */
function entriesOf(folder: string): Promise<string[]> {
  return readdir(folder).catch(() => []);
}
