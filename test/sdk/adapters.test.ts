import { describe, expect, it } from "vitest";

import {
  readAdapterFiles,
  updatedRecord,
} from "../../scripts/lib/adapter-record.js";
import { adapters } from "../../src/cli/module/init/adapter.js";
import LANGUAGES from "../../src/cli/module/init/languages.json" with { type: "json" };
import { root, textOf } from "../support/committed-files.js";

const REMEDY = "run `npx tsx scripts/adapters.ts`";

describe("sdk/adapters", () => {
  it.each(LANGUAGES)("records the current %s adapter", async (language) => {
    const record = adapters.get(language);
    const files = await readAdapterFiles(root, language);

    expect(record, REMEDY).toEqual(updatedRecord(record, files));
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
      const before = updatedRecord(adapters.get("go"), files);
      if (text === undefined) files.delete(path);
      else files.set(path, text);

      const after = updatedRecord(before, files);

      expect(after).not.toEqual(before);
      expect(after.version).toBe(before.version + increase);
      expect(after.files[path]).toEqual(
        expect.arrayContaining(before.files[path] ?? []),
      );
    },
  );
});
