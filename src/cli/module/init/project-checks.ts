/** Finds the checks of a project that a copy of the adapter fails, although it is marked as generated. */
import { join } from "node:path";

import { exists } from "../shared/project-files.js";
import { shellWord } from "../shared/shell-word.js";
import { readContent } from "./changes.js";

const ESLINT = /(?<=^|[\s;&|])eslint(?=\s|$)/gu;
const ESLINT_IGNORES =
  "--ignore-pattern wasmfn --ignore-pattern out --ignore-pattern module.mjs";

/** Returns the command that makes the project's checks pass again, or null if they need none. */
export async function fixForChecks(
  folder: string,
  language: string,
): Promise<string | null> {
  if (language === "go") {
    // The adapter's imports turn some indirect requirements into direct ones.
    const hasVendor = await exists(join(folder, "vendor/modules.txt"));
    return hasVendor ? "go mod tidy && go mod vendor" : "go mod tidy";
  }
  if (language !== "typescript") return null;
  // No comment makes typescript-eslint skip a file that is outside the project's tsconfig.json.
  const settings = (await readScripts(folder))
    .filter(([, script]) => script.match(ESLINT) && !script.includes("wasmfn"))
    .map(([name, script]) => {
      const fixed = script.replaceAll(ESLINT, `eslint ${ESLINT_IGNORES}`);
      return shellWord(`scripts[${name}]=${fixed}`);
    });
  return settings.length === 0 ? null : `npm pkg set ${settings.join(" ")}`;
}

async function readScripts(folder: string): Promise<[string, string][]> {
  const content = await readContent(folder, "package.json");
  try {
    const text = new TextDecoder().decode(content?.bytes);
    const { scripts = {} } = JSON.parse(text) as { scripts?: object };
    return Object.entries(scripts).map(([name, text]) => [name, String(text)]);
  } catch {
    // The conversion has reported it.
    return [];
  }
}
