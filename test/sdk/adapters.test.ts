import { describe, expect, it } from "vitest";

import {
  NEWEST_UNTAGGED_BUILD,
  newestRelease,
  readAdapterFiles,
  updatedRecord,
} from "../../scripts/lib/adapter-record.js";
import { adapters } from "../../src/cli/module/init/adapter.js";
import LANGUAGES from "../../src/cli/module/init/languages.json" with { type: "json" };
import { root, textOf } from "../support/committed-files.js";
import { dirOf } from "../support/harness/workspace.js";

const CHANGE = { afterRelease: "9.0.0", isCleanUp: false };
const REMEDY = "run `npx tsx scripts/adapters.ts`";

describe("sdk/adapters", () => {
  it.each(LANGUAGES)("records the current %s adapter", async (language) => {
    const record = adapters.get(language);
    const files = await readAdapterFiles(root, language);

    expect(record, REMEDY).toEqual(updatedRecord(record, files, CHANGE));
    expect(textOf(`sdk/${language}/VERSION`), REMEDY).toBe(
      `${language} ${record.version}\n`,
    );
  });

  it.each([
    { name: "an edited file", path: "wasmfn/http.go", text: "", increase: 1 },
    { name: "a new file", path: "wasmfn/new.go", text: "", increase: 1 },
    { name: "a removed file", path: "wasmfn/http.go", increase: 1 },
    { name: "an edited script", path: "build", text: "", increase: 1 },
    { name: "a schema", path: ".schemas/input.json", text: "", increase: 0 },
  ])(
    "increases the version by $increase for $name, and keeps the history",
    async ({ path, text, increase }) => {
      const files = await readAdapterFiles(root, "go");
      const before = updatedRecord(adapters.get("go"), files, CHANGE);
      if (text === undefined) files.delete(path);
      else files.set(path, text);

      const after = updatedRecord(before, files, CHANGE);

      expect(after).not.toEqual(before);
      expect(after.version).toBe(before.version + increase);
      expect(after.files[path]).toEqual(
        expect.arrayContaining(before.files[path] ?? []),
      );
    },
  );

  it("increases the version once per release, and never for a clean-up", () => {
    const changes = [
      { afterRelease: "9.0.0", isCleanUp: true },
      { afterRelease: "9.0.0", isCleanUp: false },
      { afterRelease: "9.0.0", isCleanUp: false },
      { afterRelease: "9.1.0", isCleanUp: true },
      { afterRelease: "9.1.0", isCleanUp: false },
    ];
    let record = { version: 1, raisedAfter: "8.0.0", digest: "", files: {} };

    const records = changes.map((change, index) => {
      record = updatedRecord(
        record,
        new Map([["wasmfn/a.go", `// ${index}`]]),
        change,
      );
      return record;
    });

    expect(records.map(({ version }) => version)).toEqual([1, 2, 2, 2, 3]);
    // The digest names the adapter's cache, and the history tells its files from a user's edits.
    expect(new Set(records.map(({ digest }) => digest)).size).toBe(5);
    expect(record.files["wasmfn/a.go"]).toHaveLength(5);
  });

  it.each([
    { changelog: "## [Unreleased]\n", want: NEWEST_UNTAGGED_BUILD },
    {
      changelog: "## [Unreleased]\n## [0.2.0] - date\n## [0.1.0]\n",
      want: "0.2.0",
    },
  ])("finds the newest release, $want", ({ changelog, want }) => {
    const dir = dirOf({ "CHANGELOG.md": changelog });

    expect(newestRelease(dir)).toBe(want);
  });

  it("finds a release in this repository", () => {
    expect(newestRelease(root)).toMatch(/^[\w.-]+$/u);
  });
});
