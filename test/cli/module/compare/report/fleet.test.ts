import { describe, expect, it } from "vitest";

import { codeBlock } from "../../../../support/code-blocks.js";
import {
  changedResources,
  changes,
  effect,
  fails,
  fleetReport,
  hashOf,
  linesOf,
  nameOf,
} from "./findings.js";

const ODD = 287;
const KINDS = Array.from({ length: 24 }, (_, at) => `Kind${at}`);

const deletes = (name, kind, object = "") =>
  effect("delete", name, kind, { object });
const labels = (values) => ({ metadata: { labels: values } });
const forProvider = (values) => ({ spec: { forProvider: values } });
const ofEachKind = (fieldsOf) =>
  Object.fromEntries(
    KINDS.map((kind) => {
      const name = kind.toLowerCase();
      return [name, { kind, ...fieldsOf(name) }];
    }),
  );
const numbered = (prefix, length, value = 1) =>
  Object.fromEntries(
    Array.from({ length }, (_, at) => [`${prefix}${at}`, value]),
  );

describe.each(["text", "markdown"])("the %s report of a fleet", (format) => {
  const report = (...args) => linesOf(format, fleetReport(format, ...args));
  const containing = (...texts) =>
    texts.map((text) => expect.stringContaining(text));

  it("only counts the unchanged XRs", () => {
    expect(report(() => ({}), 3_000)).toEqual([]);
  });

  it("groups three XRs too if they do not fit on a screen", () => {
    const finding = () =>
      changedResources(
        ofEachKind(() => forProvider({ size: 1 })),
        ofEachKind(() => forProvider({ size: 2 })),
      );

    expect(report(finding, 3)).toEqual(
      containing("spec.forProvider.size: 1 → 2"),
    );
  });

  it("lists failures, losses, additions and other fields before labels, annotations and tags", () => {
    const special = new Map([
      [5, changes({}, forProvider({ tags: { Tier: "a" } }))],
      [10, effect("create", "alarm")],
      [15, effect("delete", "job", "Job", { accepted: true })],
      [20, deletes("archive", "Bucket")],
      [30, fails("no way")],
      [40, { verdict: "unknown", reason: "no data" }],
      [50, changes(labels({ version: 1 }), labels({ version: 2 }))],
    ]);

    const lines = report(
      (at) => special.get(at) ?? changes({ zone: 1 }, { zone: 2 }),
    );

    expect(lines).toEqual(
      containing(
        "no way",
        "archive (Bucket): removed",
        "job (Job): removed, accepted",
        "no data",
        "alarm (Bucket): added",
        "zone: 1 → 2",
        "version: 1 → 2",
        "Tier",
      ),
    );
  });

  it("has one line for a field of many kinds, and names no XR if all have it", () => {
    const release = (version, cidr, more = {}) => ({
      ...ofEachKind(() => labels({ version, ...more })),
      ingress: { kind: "IngressRule", ...forProvider({ cidr }) },
    });

    const lines = report(
      () =>
        changedResources(
          release("a", "10.0.0.0/8"),
          release("b", "0.0.0.0/0", { owner: "platform" }),
        ),
      20,
    );

    expect(lines).toEqual([
      expect.stringMatching(
        /cidr: 10\.0\.0\.0\/8 → 0\.0\.0\.0\/0 +in ingress \(IngressRule\) of all 20 XRs$/u,
      ),
      expect.stringMatching(/owner: .* in 480 resources of all 20 XRs$/u),
      expect.stringMatching(/version: a → b +in 480 resources of all 20 XRs$/u),
    ]);
  });

  it("has one line for a value that derives from each resource's name", () => {
    const tagged = (at) =>
      ofEachKind((name) => ({ tags: { Name: `${nameOf(at)}-${name}` } }));

    const lines = report((at) =>
      changedResources(
        ofEachKind(() => ({ tags: {} })),
        tagged(at),
      ),
    );

    expect(lines).toEqual(containing("tags.Name: (none) → store-0-kind0 (and"));
  });

  it("does not replace an XR's name in a field's path", () => {
    const lines = report((at) => ({
      ...changes({ spec: { backup: 1 } }, { spec: { backup: 2 } }),
      name: at === 0 ? "Store/spec/backup" : `Store/a/${nameOf(at)}`,
    }));

    expect(lines).toEqual(containing("spec.backup: 1 → 2"));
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
    [
      "a value from its name, which also contains some XRs' namespace",
      (at) => changes({ v: "a" }, { v: `${nameOf(at)}-team-3` }),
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
    [
      "a failure's ordinary word",
      (at) =>
        fails(
          `user ${hashOf(at).replace(/\d/gu, (digit) => "ghijklmnop"[digit])} has no role`,
        ),
    ],
    ["a note's value", (at) => ({ notes: [`compared without key${at}`] })],
  ])("has one line if %s differs for every XR", (_name, findingOf) => {
    for (const count of [300, 3_000])
      expect(report(findingOf, count)).toEqual(containing(`all ${count} XRs`));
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

    expect(first).toMatch(/v: a → odd +in .*Store\/team-9\/store-287/u);
  });

  it("shows the one XR that loses a field, although every XR's value differs", () => {
    const [first] = report((at) =>
      changes({ v: "a" }, at === ODD ? {} : { v: hashOf(at) }),
    );

    expect(first).toMatch(/v: a → \(none\) +in .*Store\/team-9\/store-287/u);
  });

  it.each([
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

    expect(first).toMatch(/→ odd +in .*Store\/team-9\/store-287/u);
  });

  it("shows the old value of one XR among hundreds", () => {
    const lines = report((at) =>
      changes({ v: at === ODD ? "odd" : "a" }, { v: "b" }),
    );

    expect(lines).toEqual(containing("v: a | odd → b"));
  });

  it("names each of forty exceptions to a common value, on one line", () => {
    const lines = report((at) =>
      changes({ v: 7 }, { v: at < 40 ? at + 20 : 14 }),
    );

    const all = Array.from({ length: 40 }, (_, at) => at + 20);
    expect(lines).toEqual(containing(all.join(" | "), "260 XRs"));
  });

  it.each([
    [
      "a value",
      () => changes({ v: "a" }, { v: "odd" }),
      (at) => changes({ v: "a" }, { v: hashOf(at) }),
    ],
    [
      "a value beside values of two XRs each",
      () => changes({ v: "a" }, { v: "odd" }),
      (at) => changes({ v: "a" }, { v: hashOf(at % 200) }),
    ],
    [
      "a key",
      () => changes({ data: {} }, { data: { odd: 1 } }),
      (at) => changes({ data: {} }, { data: { [nameOf(at)]: 1 } }),
    ],
    [
      "a deletion",
      () => deletes("odd", "Bucket"),
      (at) => deletes(hashOf(at), "Bucket"),
    ],
    [
      "a failure",
      () => fails('cannot find "odd"'),
      (at) => fails(`cannot find "${hashOf(at)}"`),
    ],
    [
      "a resource",
      () => changes({ v: 1 }, { v: 2 }, "odd"),
      () => changes({ v: 1 }, { v: 2 }),
    ],
  ])(
    "shows %s that twenty XRs share, among hundreds of others",
    (_name, odd, usual) => {
      const lines = report((at) => (at >= 280 ? odd() : usual(at)));

      expect(lines.join()).toContain("odd");
      expect(lines.length).toBeLessThanOrEqual(3);
    },
  );

  it.each([
    ["value", (text) => changes({ v: "a" }, { v: text })],
    ["key", (text) => changes({ data: {} }, { data: { [text]: 1 } })],
    ["deletion", (text) => deletes(text, "Bucket")],
  ])(
    "shows the %s of five XRs beside those of thirty teams",
    (_name, findingOf) => {
      const lines = report((at) =>
        findingOf(at < 295 ? `shared-by-group-${at % 30}` : "odd"),
      );

      expect(lines).toEqual(containing("| odd"));
    },
  );

  it("names twelve long exceptions to a common value", () => {
    const policy = (name) => `arn:aws:iam::aws:policy/${name}`;

    const [first] = report((at) =>
      changes({ v: "a" }, { v: policy(at < 12 ? hashOf(at) : "ReadOnly") }),
    );

    expect(first).toContain(policy(hashOf(11)));
  });

  it("does not take a wildcard for an XR's name", () => {
    const lines = report((at) =>
      changes({ v: "a" }, { v: `${at === ODD ? "*" : nameOf(at)}.org` }),
    );

    expect(lines).toEqual(containing("→ *.org", "299 XRs"));
  });

  it("shows the one loss with another consequence, and marks details that differ", () => {
    const lines = report((at) =>
      effect("delete", "cache", "Cache", {
        detail: `with Disk ${nameOf(at)}${at === ODD ? ", Instance odd" : ""}`,
      }),
    );

    expect(lines).toEqual(
      containing("Instance odd", "store-0 (and 298 similar)"),
    );
  });

  it("names each old value, so that a downgrade is visible", () => {
    const lines = report((at) =>
      changes({ v: at === ODD ? 17 : 10 + (at % 5) }, { v: 16 }),
    );

    expect(lines).toEqual(containing("| 17 → 16"));
  });

  it("names the keys of rarely changed settings", () => {
    const keys = Array.from({ length: 12 }, (_, at) => `SETTING_${at}`);
    const data = (at, value) => ({ data: { [keys[at % 12]]: value } });

    const lines = report((at) =>
      at < 24 ? changes(data(at, 1), data(at, 0)) : {},
    );

    expect(lines).toEqual(
      containing(`data.*: 1 → 0 where * is ${keys.join(" | ")}`),
    );
  });

  it("has few lines for a label with many values", () => {
    const lines = report(
      (at) => changes(labels({}), labels({ center: `cc-${at % 32}` })),
      40,
    );

    expect(lines).toHaveLength(2);
  });

  it("names every item that is added to a list of all XRs, on one line", () => {
    const items = Array.from({ length: 60 }, (_, at) => `10.${at}.0.0/16`);

    const lines = report(() => changes({ v: [] }, { v: items }));

    expect(lines).toEqual(containing(`v[*]: (none) → ${items.join(" | ")}`));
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

  it("cuts none of a hundred fields, however few XRs change each", () => {
    const lines = report((at) =>
      changes(forProvider({}), forProvider({ [`field${at % 100}`]: 1 })),
    );

    expect(lines).toHaveLength(100);
  });

  it("groups the XRs that the rollout does not reach, and the notes about each XR", () => {
    const names = Array.from({ length: 300 }, (_, at) => nameOf(at));
    const unaffected = names.map((name) => ({ name, reason: "paused" }));
    const notes = names.map((name) => `the pipeline requires ${name}`);

    expect(report(() => ({}), 1, { notes, unaffected })).toEqual(
      containing("300 XRs", "and 299 similar"),
    );
  });

  it("lists a few XRs by name, and any number with --only", () => {
    const findingOf = () => changes({ v: 1 }, { v: 2 });

    expect(report(findingOf, 10)).toHaveLength(20);
    expect(report(findingOf, 11)).toHaveLength(1);
    expect(report(findingOf, 40, { isInFull: true })).toHaveLength(80);
  });

  it("lists a label of many resources once for a listed XR, and every other field", () => {
    const release = (version, fields) => ({
      ...ofEachKind(() => labels({ version })),
      bucket: { kind: "Bucket", ...forProvider(fields) },
    });

    const lines = report(
      () => changedResources(release(1, {}), release(2, numbered("f", 30))),
      1,
    );

    expect(lines).toHaveLength(32);
    expect(lines.at(-1)).toMatch(/24 resources +metadata.labels.version/u);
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

describe("the text report of a fleet", () => {
  it("fits a field, both values and their location into 120 columns", () => {
    const field = (value) =>
      forProvider({
        serverSideEncryptionConfiguration: [{ kmsMasterKeyId: value }],
      });
    const key = (id) => `arn:aws:kms:eu-west-1:111122223333:key/${id}`;

    const text = fleetReport("text", (at) =>
      at < 3 ? changes(field(key("old")), field(key("new"))) : {},
    );

    expect(text).toContain(key("old"));
    expect(text).toContain(key("new"));
    for (const row of text.split("\n"))
      expect(row.length, row).toBeLessThanOrEqual(120);
  });
});

describe("a Markdown report that exceeds the limit of a comment", () => {
  const value = "x".repeat(80);
  const release = (labelCount, fieldCount) =>
    changes(
      { ...labels({}), ...forProvider({}) },
      {
        ...labels(numbered("label", labelCount, value)),
        ...forProvider(numbered("field", fieldCount, value)),
      },
    );

  it("cuts only labels if that is enough, and says so at the top", () => {
    const comment = fleetReport("markdown", () => release(300, 300), 11);

    expect(comment.length).toBeLessThanOrEqual(60_000);
    expect(comment.split("\n")[2]).toMatch(
      /lacks \d+ lines of labels, annotations and tags\./u,
    );
    expect(comment.match(/\.field\d+:/gu)).toHaveLength(300);
  });

  it("shortens failures and losses, and keeps them all", () => {
    const detail = "y".repeat(1_000);

    const comment = fleetReport(
      "markdown",
      (at) =>
        at < 200
          ? effect("delete", "data", `Kind${at}`, { detail })
          : fails("no way"),
      201,
    );

    expect(comment).toMatch(/lacks text beyond \d+ characters/u);
    expect(comment.length).toBeLessThanOrEqual(60_000);
    expect(comment).toContain("no way");
    expect(comment.match(/: removed/gu)).toHaveLength(200);
  });

  it("refers to the text output if even the shortened losses do not fit", () => {
    const comment = fleetReport(
      "markdown",
      (at) => deletes("a", `Kind${at}`),
      1_500,
    );

    expect(comment).toContain("too many for a comment");
    expect(comment.length).toBeLessThanOrEqual(60_000);
  });
});

it("the manual's example is the report of a fleet", () => {
  const special = new Map([
    [30, fails("spec.region is required")],
    [64, deletes("archive", "Bucket", "team-2/store-64-archive")],
  ]);
  const release = changes(
    { ...forProvider({ versioning: false }), ...labels({ version: "v1" }) },
    { ...forProvider({ versioning: true }), ...labels({ version: "v2" }) },
  );
  const updated = { ...effect("update", "bucket"), ...release };

  expect(fleetReport("text", (at) => special.get(at) ?? updated)).toBe(
    codeBlock("docs/module-compare.md", "text", "of 300"),
  );
});
