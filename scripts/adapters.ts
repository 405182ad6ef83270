// Records a change to an adapter in sdk/ or to package/schemas: `npx tsx scripts/adapters.ts`.
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { format } from "prettier";

import { adapters } from "../src/cli/module/init/adapter.js";
import { readAdapterFiles, updatedRecord } from "./lib/adapter-record.js";

const root = join(import.meta.dirname, "..");
const records = new Map(adapters);

for (const [language, previous] of adapters) {
  const files = await readAdapterFiles(root, language);
  const record = updatedRecord(previous, files);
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
