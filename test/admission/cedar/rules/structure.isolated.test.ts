import type { PolicyJson } from "@cedar-policy/cedar-wasm";
import { beforeAll, describe, expect, it } from "vitest";

import {
  type Cedar,
  loadCedar,
} from "../../../../src/admission/cedar/cedar.js";
import {
  inTextOrder,
  readStructure,
} from "../../../../src/admission/cedar/rules/structure.js";

let cedar: Cedar;
beforeAll(async () => {
  ({ cedar } = await loadCedar());
});

describe("admission/cedar/structure", () => {
  describe("scopedActions", () => {
    it.each([
      {
        name: "lists an action scoped with ==",
        text: 'permit (principal, action == Action::"setEnv", resource);',
        want: ["setEnv"],
      },
      {
        name: 'lists an action scoped with "in"',
        text: 'permit (principal, action in Action::"setEnv", resource);',
        want: ["setEnv"],
      },
      {
        name: "lists the actions of a set in schema order",
        text: 'forbid (principal, action in [Action::"setEnv", Action::"pullModule"], resource);',
        want: ["pullModule", "setEnv"],
      },
      {
        name: "is empty for an empty set",
        text: "permit (principal, action in [], resource);",
        want: [],
      },
      {
        name: "is empty for an unconstrained action",
        text: "permit (principal, action, resource);",
        want: [],
      },
      {
        name: "ignores an action in a condition",
        text: 'permit (principal, action, resource) when { action == Action::"setEnv" };',
        want: [],
      },
      {
        name: "ignores actions in comments, annotations and strings",
        text: `// action == Action::"pullModule"
          @id("action == Action::\\"usePrivateTmp\\"")
          permit (principal, action == Action::"setEnv", resource)
          when { principal.namespace == "action in [Action::\\"pullModule\\"]" };`,
        want: ["setEnv"],
      },
      {
        name: "recognizes an action spelled with escapes",
        text: 'permit (principal, action == Action::"set\\u{45}nv", resource);',
        want: ["setEnv"],
      },
      {
        name: "lists the actions of all rules without duplicates",
        text: `permit (principal, action == Action::"setEnv", resource);
          forbid (principal, action == Action::"setEnv", resource);
          permit (principal, action == Action::"dialAddress", resource);`,
        want: ["setEnv", "dialAddress"],
      },
    ])("$name", ({ text, want }) => {
      expect(readStructure(policiesOf(text)).scopedActions).toEqual(want);
    });
  });

  describe("rules", () => {
    it("report their effect (permit or forbid) and are listed in text order", () => {
      const { rules } = readStructure(
        policiesOf(`permit (principal, action, resource);
          forbid (principal, action, resource);`),
      );

      expect(rules).toEqual([
        { id: "policy0", effect: "permit" },
        { id: "policy1", effect: "forbid" },
      ]);
    });

    it("stay in text order when there are more than ten", () => {
      const positions = Array.from({ length: 123 }, (_, i) => i);
      const text = positions
        .map((i) => `@id("r${i}") permit (principal, action, resource);`)
        .join("\n");

      const { rules } = readStructure(policiesOf(text));

      expect(rules.map(({ id }) => id)).toEqual(positions.map((i) => `r${i}`));
    });

    it.each([
      { name: "the @id", annotations: '@id("a b")', want: "a b" },
      {
        name: "the @id among other annotations",
        annotations: '@x("y") @id("a")',
        want: "a",
      },
      {
        name: "the position if there is no @id",
        annotations: '@ID("a")',
        want: "policy0",
      },
      {
        name: "the position if @id has no value",
        annotations: "@id",
        want: "policy0",
      },
      {
        name: "the position if @id is empty",
        annotations: '@id("")',
        want: "policy0",
      },
      {
        name: "the @id with control characters escaped",
        annotations: '@id("a\\nlevel=info \\u{202e}\\"")',
        want: 'a\\u000alevel=info \\u202e\\"',
      },
      {
        name: "the first 120 characters of a long @id",
        annotations: `@id("${"x".repeat(121)}")`,
        want: `${"x".repeat(120)}…`,
      },
    ])("are identified by $name", ({ annotations, want }) => {
      const text = `${annotations} permit (principal, action, resource);`;

      expect(readStructure(policiesOf(text)).rules[0]?.id).toBe(want);
    });

    it("may share an @id", () => {
      const text = '@id("a") permit (principal, action, resource);'.repeat(2);

      expect(readStructure(policiesOf(text)).rules).toEqual([
        { id: "a", effect: "permit" },
        { id: "a", effect: "permit" },
      ]);
    });
  });
});

function policiesOf(text: string): PolicyJson[] {
  const parts = cedar.policySetTextToParts(text);
  if (parts.type === "failure") throw new Error(JSON.stringify(parts.errors));
  return inTextOrder(parts.policies).map((part) => {
    const result = cedar.policyToJson(part);
    if (result.type === "failure") throw new Error(JSON.stringify(result));
    return result.json;
  });
}
