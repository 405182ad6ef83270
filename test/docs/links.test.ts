import { existsSync } from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";

import { committedFiles, root, textOf } from "../support/committed-files.js";

describe("docs/links", () => {
  it("derives heading anchors as GitHub does", () => {
    const markdown =
      "# The `a.b` (c): d, [e](f.md)\n## Same\n```sh\n# not one\n```\n## Same\n";

    expect([...anchorsOf(markdown)]).toEqual([
      "the-ab-c-d-e",
      "same",
      "same-1",
    ]);
  });

  it("has no broken relative link or anchor in any Markdown file", () => {
    const links = committedFiles()
      .filter((file) => file.endsWith(".md"))
      .flatMap((file) => linksOf(file));

    expect(links.length).toBeGreaterThan(100);
    expect(links.filter(isBroken).map(({ text }) => text)).toEqual([]);
  });

  it("has no broken link in an error message or a comment", () => {
    const links = committedFiles()
      .filter((file) => /^(?:sdk|src)\/.*\.(?:go|js|py|rs|ts)$/.test(file))
      .flatMap((file) => pagesNamedIn(file));

    expect(links.length).toBeGreaterThan(10);
    expect(links.filter(isBroken).map(({ text }) => text)).toEqual([]);
  });

  it("links to each page from the index or from CONTRIBUTING.md", () => {
    const listed = ["docs/README.md", "CONTRIBUTING.md"]
      .flatMap(linksOf)
      .map(({ target }) => target);
    const pages = committedFiles().filter((file) =>
      /^docs\/(?!README|decisions|upgrading\/).*\.md$/u.test(file),
    );

    expect(pages.filter((page) => !listed.includes(page))).toEqual([]);
  });

  it("links to the older upgrade steps only from the upgrade page, and where a module needs one", () => {
    const older = "docs/upgrading/older-builds.md";
    const linking = committedFiles()
      .filter((file) => file.endsWith(".md") && file !== older)
      .filter((file) => linksOf(file).some(({ target }) => target === older));

    expect(linking).toEqual(["docs/sandbox.md", "docs/upgrading.md"]);
  });
});

interface Link {
  /** Identifies the link in a failure. */
  readonly text: string;
  /** Relative to the root. */
  readonly target: string;
  /** Empty for a link to the whole file. */
  readonly anchor: string;
}

function linksOf(file: string): Link[] {
  const links = withoutCode(textOf(file)).matchAll(
    /\]\((?!\w+:)(?<to>[^)#\s]*)(?:#(?<anchor>[^)\s]*))?\)/g,
  );
  return Array.from(links, ({ groups }) => {
    const { to = "", anchor = "" } = groups ?? {};
    const target = to === "" ? file : path.join(path.dirname(file), to);
    return { text: `${file}: ${to}#${anchor}`, target, anchor };
  });
}

function pagesNamedIn(file: string): Link[] {
  // A URL may name a page of another project.
  const text = textOf(file).replace(/https?:\/\/\S+/g, "");
  const links = text.matchAll(/(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g);
  return Array.from(links, ([link, target, anchor = ""]) => ({
    text: `${file}: ${link}`,
    target,
    anchor,
  }));
}

function isBroken({ target, anchor }: Link): boolean {
  if (!existsSync(path.join(root, target))) return true;
  if (anchor === "" || !target.endsWith(".md")) return false;
  return !anchorsOf(textOf(target)).has(anchor);
}

function anchorsOf(markdown: string): Set<string> {
  const anchors = new Set<string>();
  const headings = withoutCode(markdown).matchAll(/^#{1,6} (.+)$/gm);
  for (const [, heading = ""] of headings) {
    const name = heading
      .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-");
    let anchor = name;
    for (let n = 1; anchors.has(anchor); n++) anchor = `${name}-${n}`;
    anchors.add(anchor);
  }
  return anchors;
}

function withoutCode(markdown: string): string {
  return markdown.replace(/^```.*?^```$/gms, "");
}
