/** The templates with their adapters, as the build assembles them from examples/ and sdk/. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { readTemplate } from "../../src/cli/module/init/template.js";
import { root } from "./committed-files.js";

/** The CLI's copy of a template. Do not write to it. */
export const templateDir = (language: string) =>
  join(root, "dist/init", language);

/** Writes a template as `module init` does, to a folder of any name. */
export async function writeTemplate(
  template: string,
  to: string,
  name?: string,
) {
  for (const { path, text, mode } of await readTemplate(template, name)) {
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), text, { mode });
  }
}
