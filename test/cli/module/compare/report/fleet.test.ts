import { describe, expect, it } from "vitest";

import { differencesOf } from "../../../../../src/cli/module/compare/diff/responses.js";
import { REPORTS } from "../../../../../src/cli/module/compare/report/report.js";

const VERSION = { name: "a.wasm", found: { module: {} } };
const ODD = 287;

const nameOf = (at) => `store-${at}`;
const hashOf = (at) => (Math.imul(at + 1, 0x9e3779b1) >>> 0).toString(16);

/** The differences in the fields of a Bucket. */
function changes(old, next, name = "bucket") {
  const response = (fields) => ({
    desired: {
      resources: { [name]: { resource: { kind: "Bucket", ...fields } } },
    },
  });
  return {
    verdict: "changed",
    differences: differencesOf(response(old), response(next)),
  };
}

const deletes = (name, kind, object = "") => ({
  verdict: "changed",
  effects: [{ action: "delete", name, kind, object, detail: "" }],
});
const fails = (reason) => ({ verdict: "fails", reason });

describe.each(["text", "markdown"])("the %s report of a fleet", (format) => {
  function report(findingOf, count = 300, fields = {}) {
    const findings = Array.from({ length: count }, (_, at) => ({
      name: `Store/team-${Math.floor(at / 30)}/${nameOf(at)}`,
      verdict: "same",
      reason: null,
      resources: 1,
      differences: [],
      notes: [],
      ...findingOf(at),
    }));
    const versions = { old: VERSION, new: VERSION };
    const text = REPORTS[format]({
      versions,
      findings,
      notes: [],
      isInFull: false,
      ...fields,
    });
    const lines = text.trimEnd().split("\n");
    if (!fields.isInFull) expect(lines.length).toBeLessThanOrEqual(50);
    return format === "text" ? lines.slice(0, -1) : lines.slice(4);
  }
  const containing = (...texts) =>
    texts.map((text) => expect.stringContaining(text));

  it("only counts the unchanged XRs", () => {
    expect(report(() => ({}), 3_000)).toEqual([]);
  });

  it("has the failures, then the deletions, and then the changes from the rarest to the commonest", () => {
    const special = new Map([
      [10, changes({ size: 1, version: 1 }, { size: 2, version: 2 })],
      [20, deletes("archive", "Bucket")],
      [21, deletes("archive", "Bucket")],
      [30, fails("no way")],
      [40, { verdict: "unknown", reason: "no data" }],
    ]);

    const lines = report(
      (at) => special.get(at) ?? changes({ version: 1 }, { version: 2 }),
    );

    expect(lines).toEqual(
      containing("no way", "in 2 XRs", "no data", "size: 1 → 2", "in 296 XRs"),
    );
  });

  it.each([
    [
      "a value from the XR's name",
      (at) => changes({ v: "a" }, { v: `${nameOf(at)}-logs` }),
    ],
    [
      "a value from its namespace",
      (at) => changes({ v: "a" }, { v: `team-${Math.floor(at / 30)}` }),
    ],
    ["an unrelated value", (at) => changes({ v: "a" }, { v: hashOf(at) })],
    ["a key from its name", (at) => changes({}, { [nameOf(at)]: 1 })],
    [
      "a list index",
      (at) =>
        changes(
          { v: Array(at % 40).fill(0) },
          { v: [...Array(at % 40).fill(0), 1] },
        ),
    ],
    ["a resource's name", (at) => changes({ v: 1 }, { v: 2 }, hashOf(at))],
    ["a deleted resource's name", (at) => deletes(hashOf(at), "Bucket")],
    [
      "a failure's quoted value",
      (at) => fails(`the name "a ${hashOf(at)}" is invalid`),
    ],
    [
      "a failure's unquoted value",
      (at) => fails(`unknown tier ${hashOf(at % 50)}`),
    ],
    ["a note's value", (at) => ({ notes: [`compared without ${hashOf(at)}`] })],
  ])("has one line if %s differs for every XR", (_name, findingOf) => {
    for (const count of [300, 3_000])
      expect(report(findingOf, count)).toEqual(containing(`in ${count} XRs`));
  });

  it.each([
    ["a common value", () => changes({ v: "a" }, { v: "b" })],
    [
      "a common value that replaces different ones",
      (at) => changes({ v: hashOf(at) }, { v: "b" }),
    ],
    ["values from their names", (at) => changes({ v: "a" }, { v: nameOf(at) })],
    [
      "twenty common values",
      (at) => changes({ v: "a" }, { v: hashOf(at % 20) }),
    ],
    [
      "a common value, and many others",
      (at) => changes({ v: "a" }, { v: at < 200 ? "b" : hashOf(at % 29) }),
    ],
  ])("shows the value of one XR among hundreds with %s", (_name, findingOf) => {
    const [first] = report((at) =>
      at === ODD ? changes({ v: "a" }, { v: "odd" }) : findingOf(at),
    );

    expect(first).toMatch(/v: a → odd +in Store\/team-9\/store-287/u);
  });

  it("shows the one XR that loses a field, although every XR's value differs", () => {
    const [first] = report((at) =>
      changes({ v: "a" }, at === ODD ? {} : { v: hashOf(at) }),
    );

    expect(first).toMatch(/v: a → \(none\) +in Store\/team-9\/store-287/u);
  });

  it.each([
    [
      "old value",
      changes({ v: "odd" }, { v: "b" }),
      () => changes({ v: "a" }, { v: "b" }),
    ],
    [
      "deletion",
      deletes("odd", "Bucket", "a"),
      (at) => deletes("tmp", "Bucket", hashOf(at)),
    ],
    [
      "failure",
      fails("the odd is invalid"),
      (at) => fails(`name ${hashOf(at)} is invalid`),
    ],
  ])(
    "shows the %s of one XR among hundreds of similar ones",
    (_name, odd, findingOf) => {
      const lines = report((at) => (at === ODD ? odd : findingOf(at)));

      expect(lines).toEqual(containing("odd", "in 299 XRs"));
    },
  );

  it.each([
    [
      "old values that vary",
      (at) => [{ v: at % 40 }, { v: at === ODD ? "odd" : "b" }],
    ],
    [
      "old values of which many are rare",
      (at) => [{ v: at < 20 ? at : "a" }, { v: at === ODD ? "odd" : "b" }],
    ],
    [
      "another item for every XR",
      (at) => [{ v: [0, 0] }, { v: [hashOf(at), at === ODD ? "odd" : "b"] }],
    ],
  ])("shows the value of one XR beside %s", (_name, versionsOf) => {
    const [first] = report((at) => changes(...versionsOf(at)));

    expect(first).toMatch(/→ odd +in Store\/team-9\/store-287/u);
  });

  it("keeps the different changes of every XR apart while there is room", () => {
    const adding = (length) => () =>
      changes({ v: [] }, { v: Array.from({ length }, (_, at) => hashOf(at)) });

    expect(report(adding(12))).toHaveLength(12);
    expect(report(adding(60))).toEqual(containing("and 59 similar"));
  });

  it("merges the values of failures that would not fit", () => {
    const causes = ["quota", "denied", "taken", "unknown", "full", "slow"];

    const lines = report((at) =>
      fails(`${causes[at % 6]} in region-${Math.floor(at / 30)}`),
    );

    expect(lines.map((line) => /(\w+) in region/u.exec(line)[1])).toEqual(
      expect.arrayContaining(causes),
    );
  });

  it("cuts the commonest changes, and no failure or deletion", () => {
    const fields = (length) =>
      Object.fromEntries(Array.from({ length }, (_, at) => [`field${at}`, 1]));

    const lines = report((at) => {
      if (at < 100) return changes({}, fields(at + 1));
      return at < 200 ? fails("no way") : deletes("a", `Kind${at % 5}`);
    });

    expect(lines.slice(0, 7)).toEqual(
      containing("no way", ...Array(5).fill("removed"), "field99"),
    );
    expect(lines.join()).not.toContain("field0:");
    expect(lines.at(-1)).toContain("61 more lines");
  });

  it("groups the XRs that the rollout does not reach, and the notes about each XR", () => {
    const names = Array.from({ length: 300 }, (_, at) => nameOf(at));
    const unaffected = names.map((name) => ({ name, reason: "paused" }));
    const notes = names.map((name) => `the pipeline requires ${name}`);

    expect(report(() => ({}), 1, { notes, unaffected })).toEqual(
      containing("in 300 XRs", "and 299 similar"),
    );
  });

  it("lists a few XRs by name, and any number with --only", () => {
    const findingOf = () => changes({ v: 1 }, { v: 2 });

    expect(report(findingOf, 10)).toHaveLength(20);
    expect(report(findingOf, 11)).toHaveLength(1);
    expect(report(findingOf, 40, { isInFull: true })).toHaveLength(80);
  });

  it.each([
    ["values", ["a", "b", "c"], ["c", "a", "b"], "v"],
    ["objects", [{ a: 1, b: 2 }, { a: 3 }], [{ a: 3 }, { b: 2, a: 1 }], "v"],
    ["repeated values", [1, 1, 2], [2, 1, 1], "v"],
    ["values in an item", [{ a: [1, 2] }], [{ a: [2, 1] }], "v[0].a"],
    [
      "items and their values",
      [{ a: [1, 2] }, { a: [3] }],
      [{ a: [3] }, { a: [2, 1] }],
      "v",
    ],
  ])("says that only the order of %s differs", (_name, old, next, list) => {
    const lines = report(() => changes({ v: old }, { v: next }), 1);

    expect(lines).toEqual(
      containing("changes", `${list}: the same items in another order: sort`),
    );
  });

  it("does not say so if an item has changed too", () => {
    const lines = report(() => changes({ v: [1, 1, 2] }, { v: [2, 2, 1] }), 1);

    expect(lines.join()).not.toContain("order");
  });
});
