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

/** Overrides the module manifest's name. Empty in the templates. */
const NAME_OVERRIDE = /(?<=^name=)(["']?)(?<name>[\w.-]*)\1(?: +#.*)?$/mu;
/** Scripts from before that setting have the name in each path. */
const LITERAL_OUTPUT = /\bout\/(?<name>[\w.-]+)\.wasm\b/gu;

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

/** The name that a script uses instead of the module manifest's, or null. */
export function nameInScript(script: string): string | null {
  const override = NAME_OVERRIDE.exec(script)?.groups?.["name"];
  if (override !== undefined) return override === "" ? null : override;
  // The first match is in a comment.
  return [...script.matchAll(LITERAL_OUTPUT)].at(-1)?.groups?.["name"] ?? null;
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
  const name = nameInScript(script) ?? "";
  return [NAME_OVERRIDE, ...SETTINGS].reduce(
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
