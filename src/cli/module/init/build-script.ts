/** Separates a project's settings from the rest of its build script, so that an upgrade keeps them. */

/** The script's path in a project. */
export const BUILD_SCRIPT = "build";

/** Text that every released script of a language contains. */
const SIGNATURES: Readonly<Record<string, RegExp>> = {
  go: /wasmfn\/build\.go|GOOS=wasip1 GOARCH=wasm go build/u,
  python: /wasmfn\.builder/u,
  rust: /wasm32-wasip1/u,
  typescript: /wasmfn\/build\.js/u,
};

/** The values that `module init` sets for each project, apart from the module's name. */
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

/** The name of the module that a script builds, or null if it cannot be found. */
export function moduleNameIn(script: string): string | null {
  const outputs = [...script.matchAll(/\bout\/(?<name>[\w.-]+)\.wasm\b/gu)];
  // The first match is in a comment.
  return outputs.at(-1)?.groups?.["name"] ?? null;
}

/** Removes everything that differs between the unmodified scripts of two projects. */
export function withoutSettings(script: string): string {
  const name = moduleNameIn(script) ?? "";
  return SETTINGS.reduce(
    (text, setting) => text.replace(setting, ""),
    script
      .replaceAll(`out/${name}.wasm`, "out/.wasm")
      .replace(`"${name} is built with Go`, '" is built with Go')
      .replace(`"${name} needs Go`, '" needs Go'),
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
