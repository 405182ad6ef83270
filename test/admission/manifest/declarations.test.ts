import { describe, expect, it } from "vitest";

import { readManifest } from "../../../src/admission/index.js";

const bytesOf = (document: object) =>
  new TextEncoder().encode(JSON.stringify({ abi: 1, ...document }));

const KIND = "policy/PodDisruptionBudget";

describe("admission/manifest/declarations", () => {
  it.each(["file", "layer"] as const)(
    "reads composes and requires.resources from a %s",
    (form) => {
      const bytes = bytesOf({
        composes: [{ kind: KIND, changes: ["modify", "add"] }, { kind: "a/B" }],
        requires: { resources: [{ kind: "core/ConfigMap", by: ["name"] }] },
      });

      expect(readManifest(form, bytes, "publish")).toMatchObject({
        kind: "ok",
        value: {
          declares: {
            composes: [
              { kind: KIND, changes: ["add", "modify"] },
              { kind: "a/B", changes: ["add", "modify", "remove"] },
            ],
            resources: [{ kind: "core/ConfigMap", by: ["name"] }],
          },
        },
      });
    },
  );

  it.each([
    {
      name: "a composes kind without a group",
      document: { composes: [{ kind: "Secret" }] },
      want: 'composes[0].kind: expected a group and a kind, such as "core/ConfigMap", got "Secret"',
    },
    {
      name: "an unknown change in composes",
      document: { composes: [{ kind: KIND, changes: ["delete"] }] },
      want: 'composes[0].changes[0]: expected one of add, modify, remove, got "delete"',
    },
    {
      name: "an empty list of changes in composes",
      document: { composes: [{ kind: KIND, changes: [] }] },
      want: "composes[0].changes: expected at least one",
    },
    {
      name: "a composes entry without a kind",
      document: { composes: [{ changes: ["add"] }] },
      want: "composes[0].kind is required",
    },
    {
      name: "an unknown selector type in requires.resources",
      document: { requires: { resources: [{ kind: KIND, by: ["uid"] }] } },
      want: 'requires.resources[0].by[0]: expected one of name, labels, got "uid"',
    },
    {
      name: "a requires.resources that is not a list",
      document: { requires: { resources: {} } },
      want: "requires.resources: expected a list, got an object",
    },
  ])(
    "refuses $name when publishing, but ignores it when running",
    ({ document, want }) => {
      const bytes = bytesOf(document);

      expect(readManifest("file", bytes, "publish")).toEqual({
        kind: "error",
        message: want,
      });
      // Declarations grant nothing, so a published module still runs.
      expect(readManifest("file", bytes, "run")).toMatchObject({
        kind: "ok",
        value: { declares: { composes: [], resources: [] } },
      });
    },
  );
});
