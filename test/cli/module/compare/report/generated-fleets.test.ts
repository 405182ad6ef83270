/** The text report accounts for each changed field of the JSON report, whatever the fleet and release. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  changedResources,
  fleetReport,
  hashOf,
  linesOf,
  nameOf,
} from "./findings.js";

const PARENTS = [
  ["spec", "forProvider"],
  ["spec", "forProvider", "tags"],
  ["metadata", "labels"],
  ["data"],
];
const KEYS = [
  () => "size",
  () => "app.kubernetes.io/version",
  (at) => nameOf(at),
  (at) => `${hashOf(at % 40)}.example.org`,
  (at) => `field${at % 15}`,
];
const VALUES = [
  () => undefined,
  () => "a",
  (at) => at % 3,
  (at) => `${nameOf(at)}-logs`,
  (at) => (at === 7 ? "odd" : "b"),
  (at) => Array.from({ length: at % 4 }, (_, index) => hashOf(at + index)),
  (at) => [{ port: at % 12, name: "web" }],
  (at) => ({ [nameOf(at)]: { enabled: at % 2 === 0 } }),
];

const edit = fc.record({
  resource: fc.constantFrom(
    () => "bucket",
    () => "queue",
    (at) => `role-${hashOf(at)}`,
  ),
  parent: fc.constantFrom(...PARENTS),
  key: fc.constantFrom(...KEYS),
  old: fc.constantFrom(...VALUES),
  new: fc.constantFrom(...VALUES),
  /** The edit reaches every XR whose index is a multiple of this. */
  period: fc.constantFrom(1, 2, 7, 1_000),
});

function resourcesOf(edits, side, at) {
  const resources = {};
  for (const one of edits.filter(({ period }) => at % period === 0)) {
    const name = one.resource(at);
    const object = one.parent.reduce(
      (parent, key) => (parent[key] ??= {}),
      (resources[name] ??= { kind: name.slice(0, 4) }),
    );
    const value = one[side](at);
    if (value !== undefined) object[one.key(at)] = value;
  }
  return resources;
}

/** Reads a line as its reader would: `[*]` is any index, and `*` one of the keys that it names or counts. */
function parseLine(line) {
  const [, field, xrs] = /^(\S+): .* of (?:all )?(\d+(?= XRs)|Store)/u.exec(
    line,
  );
  const keys = /where \* is (.*?) +in /u.exec(line)?.[1] ?? "";
  const source = field
    .replace(/[.[\]]/gu, "\\$&")
    .replaceAll("\\[*\\]", "\\[\\d+\\]")
    .replaceAll("\\.*", '(?:\\.([^.[]+)|\\["([^"]+)"\\])');
  function covers(path) {
    const match = new RegExp(`^${source}$`, "u").exec(path);
    const key = match?.slice(1).filter(Boolean).join(".");
    return (
      key !== undefined &&
      (keys.includes(" other key") || keys.split(" | ").includes(key))
    );
  }
  return { covers, xrs: Number(xrs) || 1 };
}

describe("the report of a generated fleet", () => {
  it("has lines for each changed field, which count at least its XRs", async () => {
    await fc.assert(
      fc.property(
        fc.array(edit, { minLength: 1, maxLength: 6 }),
        fc.integer({ min: 11, max: 120 }),
        (edits, count) => {
          const findingOf = (at) =>
            changedResources(
              resourcesOf(edits, "old", at),
              resourcesOf(edits, "new", at),
            );
          const text = fleetReport("text", findingOf, count);
          const { requests } = JSON.parse(
            fleetReport("json", findingOf, count),
          );

          const lines = linesOf("text", text).map(parseLine);
          const fieldsByXr = requests.map(({ differences }) =>
            differences.map(
              ({ field, reorderedList }) => reorderedList ?? field,
            ),
          );
          for (const field of new Set(fieldsByXr.flat())) {
            const counted = lines
              .filter(({ covers }) => covers(field))
              .reduce((sum, { xrs }) => sum + xrs, 0);
            const changed = fieldsByXr.filter((one) => one.includes(field));
            expect(counted, `${field}\n${text}`).toBeGreaterThanOrEqual(
              changed.length,
            );
          }
        },
      ),
    );
  });
});
