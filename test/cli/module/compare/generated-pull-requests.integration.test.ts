/** The gate passes no generated pull request that loses a resource, apart from the manual's assumptions. */
import { isDeepStrictEqual } from "node:util";

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { missingTool } from "../../../support/tools.js";
import {
  CONTAINERS,
  definitionOf,
  FIELDS,
  fileOf,
  LAST_APPLIED,
  MANUAL,
  MODULES,
  onRevision,
  selects,
  usePullRequests,
  uses,
} from "./pull-requests.js";

const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 150);
const SEED = Number(process.env["PROPERTY_SEED"] ?? 161);

/** The oracle: what each step composes for an XR. It shares no code with the gate. */
const COMPOSED = {
  full: ({ labels, spec }) => [
    "db",
    !spec.noBackup && "backup",
    spec.replica && "replica",
    labels.cached && "cache",
  ],
  always: ({ labels }) => ["db", "backup", "replica", labels.cached && "cache"],
  lean: () => ["db"],
  ready: () => [],
  template: ({ spec }) => [!spec.noExtra && "extra"],
  patches: () => ["queue"],
};
const resourcesOf = (steps, xr) =>
  steps.flatMap((step) => COMPOSED[step](xr)).filter(Boolean);

/** Crossplane's choice among revisions, the newest first. Without one, the XR fails and loses nothing. */
function revisionFor({ own }, revisions) {
  if (own.compositionUpdatePolicy === "Manual" && own.compositionRevisionRef)
    return revisions.find(
      ({ name }) => name === own.compositionRevisionRef.name,
    );
  const channel = own.compositionRevisionSelector?.matchLabels.channel;
  return revisions.find(
    (one) =>
      one.composition === own.compositionRef.name &&
      (channel ?? one.channel) === one.channel,
  );
}

/** What an apply makes of a stored map: it removes only the keys that the former file had. */
const applied = (stored, before, after) => ({
  ...Object.fromEntries(
    Object.entries(stored).filter(([key]) => !(key in before)),
  ),
  ...after,
});

/** The XR once the API server and Crossplane have processed it, with its resources. */
function reconciled({ labels, own, spec }, xrd, revisions) {
  const declared = Object.entries(spec).filter(([key]) => key in xrd.fields);
  const defaults = Object.entries(xrd.fields).filter(
    ([, field]) => "default" in field,
  );
  const xr = {
    labels,
    spec: Object.fromEntries([
      ...defaults.map(([key, field]) => [key, field.default]),
      ...declared,
    ]),
    own: {
      compositionUpdatePolicy: xrd.policy ?? "Automatic",
      ...uses("shop"),
      ...own,
      ...(xrd.enforced && uses(xrd.enforced)),
    },
  };
  const revision = revisionFor(xr, revisions);
  if (revision === undefined) return xr;
  const resources = resourcesOf(revision.steps, xr);
  return {
    ...xr,
    own: { ...xr.own, ...onRevision(revision.name) },
    revision,
    resources,
  };
}

const seldom = (arbitrary, weight = 2) =>
  fc.oneof({ weight, arbitrary: fc.constant(undefined) }, arbitrary);

const anySteps = fc.oneof(
  {
    weight: 9,
    arbitrary: fc
      .tuple(
        fc.constantFrom("full", "full", "full", "always", "lean"),
        fc.constantFrom(
          [],
          [],
          ["ready"],
          ["ready"],
          ["template"],
          ["patches"],
        ),
      )
      .map(([module, later]) => [module, ...later]),
  },
  fc.constantFrom(["patches"], ["template"]),
);
const anySpec = fc.constantFrom(
  {},
  { size: "s" },
  { size: "l" },
  { noBackup: true },
  { noExtra: true },
  { replica: true },
);
const anyLabels = fc.constantFrom({}, { team: "a" }, { cached: "yes" });
const anyOwn = fc.constantFrom(
  {},
  {},
  MANUAL,
  { ...MANUAL, ...onRevision("shop-1") },
  { ...MANUAL, ...onRevision("shop-2") },
  selects("stable"),
  selects("canary"),
  uses("shop"),
  uses("other"),
);
const anyChannel = fc.constantFrom("stable", "canary");
const without = (name: string) =>
  Object.fromEntries(Object.entries(FIELDS).filter(([key]) => key !== name));
const withDefault = (name: string, value) => ({
  ...FIELDS,
  [name]: { ...FIELDS[name], default: value },
});

const anyCluster = fc.record({
  older: anySteps,
  shop: anySteps,
  other: anySteps,
  channel: anyChannel,
  file: fc.record({ spec: anySpec, labels: anyLabels, own: anyOwn }),
  isServerSide: fc.boolean(),
});
const anyPullRequest = fc.record({
  spec: seldom(anySpec, 1),
  labels: seldom(anyLabels, 4),
  own: seldom(
    fc.oneof({ weight: 8, arbitrary: anyOwn }, fc.constant(uses("added"))),
  ),
  xrd: seldom(
    fc.constantFrom(
      { fields: withDefault("noBackup", true) },
      { fields: withDefault("size", "m") },
      { fields: without("replica") },
      { policy: "Manual" },
      ...["shop", "other", "added", "shpo"].map((enforced) => ({ enforced })),
    ),
    3,
  ),
  shop: seldom(fc.constantFrom("full", "always", "lean"), 4),
  other: seldom(fc.constantFrom("full", "always", "lean"), 4),
  channel: seldom(anyChannel, 4),
  added: anySteps,
  listing: fc.constantFrom(
    ...Array(12).fill("after"),
    "first",
    "first",
    "without a namespace",
    "in another version",
  ),
  omitsXrd: fc.constantFrom(false, false, false, true),
});

/** Applies a pull request to a cluster. Two more XRs follow the Compositions. */
function simulate(cluster, pr) {
  const withModule = (steps, module) =>
    module ? [module, ...steps.filter((one) => one in CONTAINERS)] : steps;
  const revisionOf = (name, composition, steps, channel = "stable") => ({
    name,
    composition,
    steps,
    channel,
  });
  const deployed = [
    revisionOf("shop-2", "shop", cluster.shop, cluster.channel),
    revisionOf("other-1", "other", cluster.other),
  ];
  const edited = [
    revisionOf(
      "shop-3",
      "shop",
      withModule(cluster.shop, pr.shop),
      pr.channel ?? cluster.channel,
    ),
    revisionOf("other-2", "other", withModule(cluster.other, pr.other)),
    revisionOf("added-1", "added", pr.added),
  ];
  const history = [...deployed, revisionOf("shop-1", "shop", cluster.older)];
  const xrd = { fields: FIELDS, ...pr.xrd };
  const {
    labels = cluster.file.labels,
    own = cluster.file.own,
    spec = cluster.file.spec,
  } = pr;
  const follower = (name) => ({ spec: {}, labels: {}, own: uses(name) });
  const xrs = [
    ["shop", cluster.file, { labels, own, spec }],
    ["follows-shop", follower("shop"), follower("shop")],
    ["follows-other", follower("other"), follower("other")],
  ].map(([name, fileBefore, fileAfter]) => {
    const before = reconciled(fileBefore, { fields: FIELDS }, history);
    const parts = ["labels", "own", "spec"].map((part) => [
      part,
      applied(before[part], fileBefore[part], fileAfter[part]),
    ]);
    const after = reconciled(Object.fromEntries(parts), xrd, [
      ...edited,
      ...history,
    ]);
    const isLoss = before.resources?.some(
      (one) => after.resources?.includes(one) === false,
    );
    return { name, fileBefore, fileAfter, before, after, isLoss };
  });
  return { deployed, edited, xrd, xrs };
}

/** "What the gate assumes" in docs/module-compare.md. */
function isAssumedAway(
  { after, before, fileAfter, fileBefore },
  cluster,
  deployed,
): boolean {
  const staysOnOlder =
    before.revision.name === "shop-1" && after.revision === before.revision;
  const onGiven = (xr) => resourcesOf(deployed[0].steps, xr);
  // An older revision treats a set or changed field as the given Composition does.
  if (
    staysOnOlder &&
    before.resources.every((one) => onGiven(after).includes(one))
  )
    return true;
  // After a server-side apply, a reference that the file omits is Crossplane's.
  const dropsReference = ["compositionRef", "compositionRevisionRef"].some(
    (name) => name in fileBefore.own && !(name in fileAfter.own),
  );
  if (cluster.isServerSide && dropsReference) return true;
  // A template composes the remaining resources of an unchanged XR, also after its promotion.
  const isUnchanged = isDeepStrictEqual(
    [fileBefore, before.spec, before.own.compositionRef],
    [fileAfter, after.spec, after.own.compositionRef],
  );
  return (
    isUnchanged &&
    before.revision.name === "shop-1" &&
    after.revision.steps.includes("template")
  );
}

const compositionsOf = (revisions) =>
  Object.fromEntries(
    revisions.map(({ channel, composition, steps }) => [
      composition,
      {
        labels: { channel },
        steps: steps.map((name) => MODULES[name] ?? CONTAINERS[name]),
      },
    ]),
  );

function jobFor({ deployed, edited, xrd, xrs }, cluster, pr) {
  const file = fileOf(xrs[0].fileAfter);
  if (pr.listing === "without a namespace") delete file.metadata.namespace;
  if (pr.listing === "in another version")
    file.apiVersion = "example.org/v1alpha1";
  const choices = {
    enforcedCompositionRef: xrd.enforced && { name: xrd.enforced },
    defaultCompositionUpdatePolicy: xrd.policy,
  };
  return {
    deployed: compositionsOf(deployed),
    edited: compositionsOf(edited),
    exported: xrs.map(
      ({ before: { labels, own, resources, spec }, fileBefore, name }) => {
        const annotations = cluster.isServerSide
          ? {}
          : { [LAST_APPLIED]: JSON.stringify(fileOf(fileBefore)) };
        return {
          name,
          resources,
          spec,
          own,
          metadata: { labels, annotations },
        };
      },
    ),
    file,
    xrs: pr.listing === "first" ? "git.yaml xrs.yaml" : undefined,
    xrd: pr.omitsXrd && !pr.xrd ? null : definitionOf(xrd.fields, choices),
  };
}

describe.skipIf(missingTool("go"))("a generated pull request", () => {
  const { gate } = usePullRequests();

  it("that loses a resource does not pass the gate, and most harmless ones do", async () => {
    const counts = {
      harmless: 0,
      harmlessPassed: 0,
      losses: 0,
      assumedAway: 0,
    };

    await fc.assert(
      fc.asyncProperty(anyCluster, anyPullRequest, async (cluster, pr) => {
        const outcome = simulate(cluster, pr);
        fc.pre(outcome.xrs.every(({ before }) => before.revision));

        const { code, stderr, stdout } = await gate(
          jobFor(outcome, cluster, pr),
        );

        const losing = outcome.xrs.filter(({ isLoss }) => isLoss);
        if (losing.length > 0) {
          counts.losses++;
          if (code !== 0) return;
          counts.assumedAway++;
          for (const xr of losing)
            expect(
              isAssumedAway(xr, cluster, outcome.deployed),
              `${xr.name} loses a resource:\n${stdout}${stderr}`,
            ).toBe(true);
        } else if (outcome.xrs.every(({ after }) => after.revision)) {
          counts.harmless++;
          if (code === 0) counts.harmlessPassed++;
        }
      }),
      { seed: SEED, numRuns: RUNS },
    );

    expect(counts.losses).toBeGreaterThan(RUNS / 5);
    expect(counts.assumedAway).toBeLessThan(counts.losses / 10);
    expect(counts.harmlessPassed).toBeGreaterThan(counts.harmless / 2);
  }, 1_800_000);
});
