import { describe, expect, it } from "vitest";

import { WARNING_CODES } from "../../src/cli/common/diagnostics.js";
import { textOf } from "../support/committed-files.js";

describe("docs/render.md", () => {
  it("lists every warning code", () => {
    const [, section] = textOf("docs/render.md").split("\n## Warnings\n");
    const rows = section.split("\n## ")[0].matchAll(/^\| `([a-z-]+)` /gmu);

    expect([...rows].map(([, code]) => code)).toEqual(WARNING_CODES);
  });
});
