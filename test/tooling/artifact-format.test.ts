/** Precompiled code stays in use until `FORMAT` increases, so a change to what it contains needs a decision. */
import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { root, textOf } from "../support/committed-files.js";

const RECORD = { format: 6, sources: "a00437150be6e8f2" };

/** The code that rewrites a module, takes its snapshot, or lays out its artifact. */
const SOURCES = {
  "native/engine/src": /^(?:artifact|inner|link|snapshot|split)\b.*\.rs$/u,
  "native/wasmtime-compile/src":
    /^(?:artifact|branch_hints|jump_threading|large_functions)\b.*\.rs$/u,
};

const QUESTION = `Must code that the last release compiled be rebuilt, for example because it lacks this fix?
If so, increase FORMAT in native/engine/src/config.rs. In either case, update RECORD`;

it("records a decision on FORMAT for the code that produces artifacts", () => {
  const hash = createHash("sha256");
  for (const [dir, pattern] of Object.entries(SOURCES))
    for (const file of readdirSync(join(root, dir), { recursive: true })
      .map(String)
      .sort())
      if (pattern.test(file) && !file.endsWith("tests.rs"))
        hash.update(textOf(`${dir}/${file}`));
  const config = textOf("native/engine/src/config.rs");

  expect(
    {
      format: Number(/^const FORMAT: u32 = (\d+);$/mu.exec(config)[1]),
      sources: hash.digest("hex").slice(0, 16),
    },
    QUESTION,
  ).toEqual(RECORD);
});
