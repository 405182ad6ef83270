import { readdir } from "node:fs/promises";
import { join } from "node:path";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/project-files.js";
import {
  BUILD_SCRIPT,
  overrideWarning,
  withNameOverride,
} from "./build-script.js";
import {
  type Additions,
  BUILD_ADVICE,
  type Conversion,
  IncompleteEntryError,
} from "./conversion.js";
import { missingInGoFunction } from "./go-function.js";
import { manifestNameOf } from "./manifest-name.js";
import { pythonFunction } from "./python-function.js";
import { rustProject } from "./rust-project.js";
import { typeScriptConversion } from "./typescript-function.js";
import { hasAdapter } from "./upgrade.js";
import { warningText } from "../../common/diagnostics.js";

const CONVERSIONS: Readonly<Record<string, Conversion>> = {
  go: { markers: ["go.mod"], additions: missingInGoFunction },
  python: pythonFunction,
  rust: rustProject,
  typescript: typeScriptConversion,
};

/** A function's folder has one of these files. */
export const MARKERS = Object.values(CONVERSIONS).flatMap((one) => one.markers);

const ATTRIBUTES = ".gitattributes";
const LINE_ENDINGS = "/build text eol=lf";

/**
 * Returns the language of the project in an existing folder.
 * @param shown the folder's name in errors
 * @param lang the value of `--lang`
 * @throws FileError
 */
export async function detectLanguage(
  folder: string,
  shown: string,
  lang: string | undefined,
): Promise<string> {
  const found = await languagesIn(folder);
  const [language, ...others] = found.filter(
    (one) => lang === undefined || one === lang,
  );
  if (others.length > 0)
    throw new FileError(
      "file-invalid",
      `${shown} has project files of ${found.join(" and ")}: choose one with --lang`,
    );
  if (language === undefined)
    throw new FileError(
      "file-invalid",
      `${shown} ${await whyNotConvertible(folder, found)}`,
    );
  return language;
}

/**
 * Returns the missing files of the function in an existing folder. If the project already builds a
 * module, a failure is only a warning, because it must not block the adapter's upgrade.
 * @throws FileError
 */
export async function convert(
  folder: string,
  language: string,
): Promise<Additions> {
  const conversion = CONVERSIONS[language];
  if (conversion === undefined) throw new Error(`cannot convert ${language}`);
  try {
    const additions = await conversion.additions(folder);
    return await withLineEndings(await withName(additions, folder), folder);
  } catch (thrown) {
    // The project has no entry point, so its build would fail anyway.
    if (thrown instanceof IncompleteEntryError) throw thrown;
    const isConverted =
      (await hasAdapter(folder, language)) &&
      (await exists(join(folder, BUILD_SCRIPT)));
    if (!(thrown instanceof FileError) || !isConverted) throw thrown;
    return { name: "<name>", files: [], notes: [warningText(thrown.message)] };
  }
}

/** A new build script needs its own name if it cannot read one from the manifest. */
async function withName(
  additions: Additions,
  folder: string,
): Promise<Additions> {
  const { files, notes = [] } = additions;
  const script = files.find(({ path }) => path === BUILD_SCRIPT);
  const found = await manifestNameOf(additions, folder);
  if (!script || found?.isPlain) return additions;
  const name = found?.name ?? additions.name;
  const named = { ...script, text: withNameOverride(script.text, name) };
  return {
    name,
    files: files.map((file) => (file === script ? named : file)),
    notes: [...notes, warningText(overrideWarning(name))],
  };
}

/** An adapter decides the language, because a project may have files of other languages' tools. */
export async function languagesIn(folder: string): Promise<string[]> {
  const files = await entriesOf(folder);
  if (files.length === 0) return [];
  for (const language of Object.keys(CONVERSIONS))
    if (await hasAdapter(folder, language)) return [language];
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
  if ((await entriesOf(folder)).some((name) => name.endsWith(".go")))
    return `has Go files and no go.mod: ${BUILD_ADVICE}`;
  const reason = `has no Go, Python or TypeScript function to convert: expected one of ${MARKERS.join(", ")}`;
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
export function entriesOf(folder: string): Promise<string[]> {
  return readdir(folder).catch(() => []);
}
