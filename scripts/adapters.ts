// Records a change to an adapter in sdk/ or to package/schemas. A clean-up keeps the version.
//
//   npx tsx scripts/adapters.ts [--clean-up]
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { format } from "prettier";

import { adapters } from "../src/cli/module/init/adapter.js";
import {
  newestRelease,
  readAdapterFiles,
  updatedRecord,
} from "./lib/adapter-record.js";

const root = join(import.meta.dirname, "..");
const { values } = parseArgs({
  options: { "clean-up": { type: "boolean", default: false } },
});
const change = {
  afterRelease: newestRelease(root),
  isCleanUp: values["clean-up"],
};
const records = new Map(adapters);

for (const [language, previous] of adapters) {
  const files = await readAdapterFiles(root, language);
  const record = updatedRecord(previous, files, change);
  records.set(language, record);
  const marker = `${language} ${record.version}`;
  writeFileSync(join(root, "sdk", language, "VERSION"), `${marker}\n`);
  console.log(record.version > previous.version ? `${marker} (new)` : marker);
}

const json = JSON.stringify(Object.fromEntries(records), null, 2);
writeFileSync(
  join(root, "src/cli/module/init/adapters.json"),
  await format(json, { parser: "json" }),
);
