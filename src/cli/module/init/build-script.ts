/** Separates a project's settings from the rest of its build script, so that an upgrade keeps them. */
import { join } from "node:path";

import { FileError } from "../../files/error.js";
import { shownPath } from "../shared/project-files.js";

/** The script's path in a project. */
export const BUILD_SCRIPT = "build";

/** Text that every released script of a language contains. */
const SIGNATURES: Readonly<Record<string, RegExp>> = {
  go: /wasmfn\/build\.go|GOOS=wasip1 GOARCH=wasm go build/u,
  python: /wasmfn\.builder/u,
  rust: /wasm32-wasip1/u,
  typescript: /wasmfn\/build\.js/u,
};

/** Overrides the module manifest's name. Empty in the templates. */
const NAME_OVERRIDE = /(?<=^name=)(["']?)(?<name>[\w.-]*)\1(?: +#.*)?$/mu;
/** Also matches an edited setting, such as `name=$APP`. */
const NAME_SETTING = /(?<![\w-])name=/u;

/** The other values that `module init` sets for each project. */
const SETTINGS = [
  // Go: the main package.
  /(?<=^package=).+$/mu,
  // Python: the environment, and the package name of an embedded function.
  /(?<= --venv )[\w./-]+(?: --package \w+)?/u,
  // Rust: the crate.
  /(?<=cargo clean --quiet --package )[\w-]+/u,
];

/** Whether a script derives from the template's, instead of being the project's own. */
export function isTemplateScript(language: string, script: string): boolean {
  return SIGNATURES[language]?.test(script) ?? false;
}

/**
 * The name that a template's script uses instead of the module manifest's, or null.
 * @throws FileError file-invalid if the script lacks the setting, because its output file is then unknown
 */
export function nameInScript(folder: string, script: string): string | null {
  if (!NAME_SETTING.test(script))
    throw new FileError(
      "file-invalid",
      `${shownPath(join(folder, BUILD_SCRIPT))} has no line \`name=\`, so its output file is unknown: rename the script, delete out/*.wasm, and run \`function-wasm module init .\` there, which adds a script that names the module after wasmfn.yaml`,
    );
  const override = NAME_OVERRIDE.exec(script)?.groups?.["name"] ?? "";
  return override === "" ? null : override;
}

/** Makes a template's script write `out/<name>.wasm`, whatever the module manifest specifies. */
export function withNameOverride(script: string, name: string): string {
  return script.replace(NAME_OVERRIDE, name);
}

/** Explains a name that `module init` has set with {@link withNameOverride}. */
export function overrideWarning(name: string): string {
  return `${BUILD_SCRIPT} writes out/${name}.wasm, and wasmfn.yaml has no line \`name: ${name}\`; to take the name from wasmfn.yaml, set it there, and remove the value of \`name=\` in ${BUILD_SCRIPT}`;
}

/** Removes everything that differs between the unmodified scripts of two projects. */
export function withoutSettings(script: string): string {
  return [NAME_OVERRIDE, ...SETTINGS].reduce(
    (text, setting) => text.replace(setting, ""),
    script,
  );
}

/** Copies the settings of a project's script into a new script. */
export function withSettingsOf(existing: string, script: string): string {
  return SETTINGS.reduce(
    (text, setting) =>
      text.replace(setting, (value) => setting.exec(existing)?.[0] ?? value),
    script,
  );
}
