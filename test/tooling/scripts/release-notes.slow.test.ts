import { writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";

import { releaseNotes } from "../../../scripts/lib/release-notes.mjs";
import { tempDir } from "../../support/harness/workspace.js";

const CHANGELOG = `# Changelog

## [Unreleased]

## [1.2.0] - 2026-12-24

### Added

- This.

## [1.1.0] - 2026-11-01

- That.
`;

let root: string;

beforeEach(() => {
  root = tempDir();
  writeFileSync(path.join(root, "package.json"), '{"version":"1.2.0"}');
  writeFileSync(path.join(root, "CHANGELOG.md"), CHANGELOG);
});

describe("scripts/release-notes", () => {
  it("lists the changes, the package reference and the file hashes", () => {
    const file = path.join(root, "a.tgz");
    writeFileSync(file, "abc");

    const notes = releaseNotes(root, "v1.2.0", ["r.test/f@sha256:12"], [file]);

    expect(notes).toBe(`### Added

- This.

Crossplane package: \`r.test/f@sha256:12\`

SHA-256 of the files:

    ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad  a.tgz
`);
  });

  it.each([
    {
      name: "a tag of another version",
      tag: "v1.1.0",
      want: "--tag: expected v1.2.0, which package.json has, found v1.1.0",
    },
    {
      name: "a changelog without the version",
      tag: "v1.2.0",
      arrange: () =>
        writeFileSync(path.join(root, "CHANGELOG.md"), "## [Unreleased]\n"),
      want: 'CHANGELOG.md: expected a section "## [1.2.0]", found none: put the version over what is Unreleased',
    },
  ])("refuses $name", ({ tag, arrange, want }) => {
    arrange?.();

    expect(() => releaseNotes(root, tag, [], [])).toThrow(want);
  });
});
