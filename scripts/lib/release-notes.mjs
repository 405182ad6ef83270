import { readFileSync } from "node:fs";
import path from "node:path";

import { sha256 } from "./content.mjs";
import { attempt } from "./xpkg/attempt.mjs";
import { XpkgError } from "./xpkg/xpkg-error.mjs";

/**
 * Returns the release notes: the changes, the Crossplane package's reference and the digests of the
 * release's files.
 *
 * @param {string} root the clone
 * @param {string} tag as in `v0.1.0`
 * @param {readonly string[]} references of packages in registries
 * @param {readonly string[]} files
 * @returns {string} Markdown
 * @throws {XpkgError} if the tag does not match package.json and the changelog
 */
export function releaseNotes(root, tag, references, files) {
  const { version } = /** @type {{ version: string }} */ (
    JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"))
  );
  if (tag !== `v${version}`) {
    throw new XpkgError(
      `--tag: expected v${version}, which package.json has, found ${tag}`,
    );
  }
  const sums = files.map((file) => {
    const bytes = attempt("read", file, () => readFileSync(file));
    return `    ${sha256(bytes)}  ${path.basename(file)}`;
  });
  const parts = [
    changesOf(root, version),
    ...references.map((reference) => `Crossplane package: \`${reference}\``),
    ...(sums.length === 0 ? [] : ["SHA-256 of the files:", sums.join("\n")]),
  ];
  return `${parts.join("\n\n")}\n`;
}

/**
 * @param {string} root
 * @param {string} version
 * @returns {string} its section of the changelog, without the heading
 */
function changesOf(root, version) {
  const text = readFileSync(path.join(root, "CHANGELOG.md"), "utf8");
  const section = text
    .split(/^## /m)
    .find((each) => each.startsWith(`[${version}]`));
  if (section === undefined) {
    throw new XpkgError(
      `CHANGELOG.md: expected a section "## [${version}]", found none: put the version over what is Unreleased`,
    );
  }
  return section.slice(section.indexOf("\n")).trim();
}
