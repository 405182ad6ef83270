/**
 * The fields of a compiler diagnostic that the filter reads.
 *
 * @typedef {object} Diagnostic
 * @property {string} level
 * @property {string} rendered
 * @property {Span[]} spans
 *
 * @typedef {object} Span
 * @property {string} file_name relative to the workspace, or absolute for a dependency
 * @property {boolean} is_primary
 * @property {{ span: Span } | null} expansion the macro call that produced this code
 */

/**
 * @param {string[]} files every file of the Cargo workspace, relative to it
 * @param {string} exemptList one path per line
 * @returns {Set<string>} the Rust files that must pass Clippy
 */
export function filesToLint(files, exemptList) {
  const exempt = new Set(exemptList.split("\n"));
  return new Set(
    files.filter((file) => file.endsWith(".rs") && !exempt.has(file)),
  );
}

/**
 * Selects the diagnostics that fail the check: warnings in `files`, and compile errors anywhere.
 * Lints must be capped at `warn`, so that only compile errors have the level `error`.
 *
 * @param {string} output of `cargo clippy --message-format=json`
 * @param {ReadonlySet<string>} files
 * @returns {string[]} rendered diagnostics, without the duplicates from a crate's test target
 */
export function findings(output, files) {
  const rendered = output
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .flatMap((line) => {
      /** @type {{ reason: string, message: Diagnostic }} */
      const { reason, message } = JSON.parse(line);
      return reason === "compiler-message" ? [message] : [];
    })
    .filter(
      ({ level, spans }) =>
        level === "error" ||
        spans.some((span) => span.is_primary && isIn(span, files)),
    )
    .map((diagnostic) => diagnostic.rendered);
  return [...new Set(rendered)];
}

/**
 * @param {Span} span
 * @param {ReadonlySet<string>} files
 * @returns {boolean} whether the code, or a macro call that produced it, is in one of the files
 */
function isIn({ file_name, expansion }, files) {
  return (
    files.has(file_name) || (expansion !== null && isIn(expansion.span, files))
  );
}
