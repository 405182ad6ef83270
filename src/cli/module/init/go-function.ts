import { readdir } from "node:fs/promises";
import { join } from "node:path";

import { FileError } from "../../files/error.js";
import { readFileText } from "../../files/text.js";
import { exists } from "../shared/manifest-file.js";
import { type NewFile, readTemplate } from "./template.js";

/** What makes a function of Crossplane's Go SDK a module. */
const ADDED = /^(?:wasmfn\/|module\.go$|build$|wasmfn\.yaml$)/u;
/** As in the go.mod of the template. */
const TEMPLATE_PATH = /example\.com\/function-[a-z0-9-]+/gu;

/** The type that is the function, in a package's source. */
const FUNCTION =
  /^type (?<name>\w+) struct \{(?<fields>[^}]*\bUnimplementedFunctionRunnerServiceServer\b[^}]*)\}/mu;

/** Whether the folder has a function in Go that may become a module. */
export async function isGoFunction(folder: string): Promise<boolean> {
  return await exists(join(folder, "go.mod"));
}

/**
 * The files that the function in a folder lacks to be a module. Those that are there stay as they are.
 * @throws FileError file-unreadable, file-invalid
 */
export async function missingInGoFunction(folder: string): Promise<{
  readonly name: string;
  readonly files: readonly NewFile[];
}> {
  const file = join(folder, "go.mod");
  const path = /^module\s+"?([^\s"]+)/mu.exec(await readFileText(file))?.[1];
  if (path === undefined)
    throw new FileError("file-invalid", `${file} has no line with its module`);
  const name = nameOf(path);
  const value = await functionIn(folder);
  const files: NewFile[] = [];
  for (const added of await readTemplate("go", name)) {
    if (!ADDED.test(added.path) || (await exists(join(folder, added.path))))
      continue;
    const text =
      added.path === "wasmfn.yaml"
        ? // The schema is that of another config.
          `abi: 1\nname: "${name}"\nversion: 0.1.0\n`
        : added.text
            .replaceAll(TEMPLATE_PATH, () => path)
            .replace("&Function{log: wasmfn.Logger()}", () => value);
    files.push({ ...added, text });
  }
  return { name, files };
}

/**
 * The function as module.go names it.
 * @throws FileError file-unreadable, file-invalid where there is none
 */
async function functionIn(folder: string): Promise<string> {
  const sources = (await readdir(folder)).filter((file) =>
    /(?<!_test)\.go$/u.test(file),
  );
  for (const file of sources) {
    const text = await readFileText(join(folder, file));
    const { name, fields = "" } = FUNCTION.exec(text)?.groups ?? {};
    if (name === undefined) continue;
    const hasLog = /^\s*log\s+logging\.Logger\b/mu.test(fields);
    return `&${name}{${hasLog ? "log: wasmfn.Logger()" : ""}}`;
  }
  throw new FileError(
    "file-invalid",
    `${folder} has a go.mod and no function: expected a type there that embeds UnimplementedFunctionRunnerServiceServer of Crossplane's Go SDK`,
  );
}

/** The last part of a module path that says something: not the `v2` of a later version. */
function nameOf(path: string): string {
  const last =
    path
      .replace(/\/v\d+$/u, "")
      .split("/")
      .at(-1) ?? "";
  return (
    last
      .toLowerCase()
      .replaceAll(/[^a-z0-9]+/gu, "-")
      .replaceAll(/^[^a-z]+|-$/gu, "") || "function"
  );
}
