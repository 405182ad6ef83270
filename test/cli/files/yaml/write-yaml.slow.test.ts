import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { writeYaml } from "../../../../src/cli/files/yaml/write-yaml.js";
import { missingTool } from "../../../support/tools.js";
import { project } from "../../../support/harness/workspace.js";

const numberLike = fc
  .tuple(
    fc.constantFrom("", "-", "+", "."),
    fc.constantFrom("", "0", "1", "0x", "0X", "0o", "0O", "0b", "0B", "0_"),
    fc.string({ unit: fc.constantFrom(..."00117_9eEfFbp.+-:"), maxLength: 5 }),
  )
  .map((parts) => parts.join(""));
const word = fc.mixedCase(
  fc.constantFrom(
    "y",
    "no",
    "on",
    "off",
    "null",
    "~",
    ".inf",
    ".nan",
    "2001-1-2",
    "2001-01-02t3:4:5z",
  ),
);
const layout = fc.string({ unit: fc.constantFrom(..." \n\t#:-?a'\"|.") });
const text = fc.oneof(
  numberLike,
  numberLike,
  word,
  layout,
  fc.string(),
  fc.string({ unit: "grapheme" }),
);
const scalar = fc.oneof(
  { arbitrary: text, weight: 9 },
  fc.double({ noNaN: true, noDefaultInfinity: true }).filter(Boolean),
  fc.constantFrom(true, null, 0),
);

// Helm's fromYaml and kubectl both use sigs.k8s.io/yaml.
describe.skipIf(missingTool("helm"))("printed YAML", () => {
  it("keeps its keys, values and types in Kubernetes' parser", async () => {
    const { numRuns = 100 } = fc.readConfigureGlobal();
    const items = (
      await fc.sample(fc.tuple(text, scalar), Math.min(100 * numRuns, 100_000))
    ).map(([key, value]) => ({ [key]: value }));
    const { run } = project({
      "Chart.yaml": { apiVersion: "v2", name: "c", version: "1.0.0" },
      "printed.yaml": writeYaml({ items }),
      "templates/t.yaml":
        'json: {{ .Files.Get "printed.yaml" | fromYaml | toJson | b64enc }}',
    });

    const [, json] = /json: (\S+)/u.exec(await run("helm template ."));

    const parsed = JSON.parse(Buffer.from(json, "base64").toString());
    expect(parsed.Error).toBeUndefined();
    for (const [index, item] of items.entries())
      expect(parsed.items[index]).toEqual(item);
  });
});
