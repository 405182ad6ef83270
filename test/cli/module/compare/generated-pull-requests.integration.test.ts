/** The gate passes no generated pull request that loses a resource or stops an XR, apart from the manual's assumption. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { missingTool } from "../../../support/tools.js";
import { serve } from "./compared-server.js";
import { containerStep, listOf } from "./pipelines.js";
import {
  CONTAINERS,
  definitionOf,
  FIELDS,
  fileOf,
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
  zones: ({ spec }) => [
    ...(spec.zones ?? []).map((zone) => `zone-${zone}`),
    spec.size === "l" && "standby",
  ],
  ready: () => [],
  template: ({ spec }) => [!spec.noExtra && "extra"],
  patches: () => ["queue"],
};
const resourcesOf = (steps, xr) =>
  steps.flatMap((step) => COMPOSED[step](xr)).filter(Boolean);

/** The modules see only whether a field is set, so this server is the step that reads values and lists. */
function composeZones({ context, desired, observed }) {
  const added = resourcesOf(["zones"], observed.composite.resource).map(
    (name) => [name, { resource: { apiVersion: "v1", kind: "ConfigMap" } }],
  );
  const resources = { ...desired?.resources, ...Object.fromEntries(added) };
  return { context, desired: { composite: desired?.composite, resources } };
}

const STEPS = { ...MODULES, ...CONTAINERS, zones: containerStep("zones") };

/** Crossplane's choice among revisions, the newest first. Without one, the XR stops. */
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

const byPart = (valueOf) =>
  Object.fromEntries(
    ["labels", "own", "spec"].map((part) => [part, valueOf(part)]),
  );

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
      .map(([module, later]) => [module, "zones", ...later]),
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
  { zones: ["a"] },
  { zones: ["a", "b"] },
);
const anyLabels = fc.constantFrom({}, { team: "a" }, { cached: "yes" });
/** Null is a file without `spec.crossplane`. */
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
  null,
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
  byHand: seldom(
    fc.constantFrom(
      { spec: { zones: ["a", "c"], size: "l" } },
      { spec: { zones: ["a", "c"], size: "l" } },
      { spec: { replica: true } },
      { labels: { cached: "yes" } },
      { own: { ...MANUAL, ...onRevision("shop-1") } },
    ),
  ),
  followers: fc.constantFrom({}, {}, MANUAL),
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
  deletes: seldom(fc.constantFrom("file", "shop", "other"), 9),
  listing: fc.constantFrom(
    ...Array(12).fill("after"),
    "first",
    "first",
    "without a namespace",
    "in another version",
    "without its deployed file",
  ),
  omitsXrd: fc.constantFrom(false, false, false, true),
});

/** Applies a pull request to a cluster. Two more XRs follow the Compositions. */
function simulate(cluster, pr) {
  const withModule = (steps, module) =>
    module ? [module, ...steps.filter((one) => !(one in MODULES))] : steps;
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
  const remains = ({ composition }) => composition !== pr.deletes;
  const history = [...deployed, revisionOf("shop-1", "shop", cluster.older)];
  const xrd = { fields: FIELDS, ...pr.xrd };
  const {
    labels = cluster.file.labels,
    own = cluster.file.own,
    spec = cluster.file.spec,
  } = pr;
  const follower = (name) => ({
    spec: {},
    labels: {},
    own: { ...uses(name), ...cluster.followers },
  });
  // Kubernetes deletes a Composition's revisions with it.
  const revisions = [...edited, ...history].filter(remains);
  const file = pr.deletes === "file" ? null : { labels, own, spec };
  const xrs = [
    ["shop", cluster.file, file, cluster.byHand],
    ["follows-shop", follower("shop"), follower("shop")],
    ["follows-other", follower("other"), follower("other")],
  ].map(([name, fileBefore, fileAfter, byHand]) => {
    const stored = byPart((part) => ({
      ...fileBefore[part],
      ...byHand?.[part],
    }));
    const before = reconciled(stored, { fields: FIELDS }, history);
    if (fileAfter === null)
      return {
        name,
        fileBefore,
        fileAfter,
        before,
        isLoss: before.resources?.length > 0,
      };

    // An apply removes all of `spec.crossplane` if only the former file has it, including `resourceRefs`.
    const dropsOwn = fileBefore.own !== null && fileAfter.own === null;
    const merged = byPart((part) =>
      part === "own" && dropsOwn
        ? {}
        : applied(before[part], fileBefore[part] ?? {}, fileAfter[part]),
    );
    const after = reconciled(merged, xrd, revisions);
    const isLoss = before.resources?.some(
      (one) => after.resources?.includes(one) === false,
    );
    const isStopped =
      after.revision === undefined ||
      (dropsOwn && before.resources?.length > 0);
    return { name, fileBefore, fileAfter, before, after, isLoss, isStopped };
  });
  return { deployed, edited: edited.filter(remains), xrd, xrs };
}

/** "What the gate assumes": an older revision treats a set or changed field as the given Composition does. */
function isAssumedAway({ after, before, isStopped }, [given]): boolean {
  if (isStopped || after === undefined) return false;
  const staysOnOlder =
    before.revision.name === "shop-1" && after.revision === before.revision;
  const onGiven = resourcesOf(given.steps, after);
  return staysOnOlder && before.resources.every((one) => onGiven.includes(one));
}

const compositionsOf = (revisions) =>
  Object.fromEntries(
    revisions.map(({ channel, composition, steps }) => [
      composition,
      {
        labels: { channel },
        steps: steps.map((name) => STEPS[name]),
      },
    ]),
  );

function jobFor({ deployed, edited, xrd, xrs }, pr, port) {
  const [{ fileAfter, fileBefore }] = xrs;
  const file = fileOf(fileAfter ?? {});
  if (pr.listing === "without a namespace") delete file.metadata.namespace;
  if (pr.listing === "in another version")
    file.apiVersion = "example.org/v1alpha1";
  // Without either file, the job does not cover the XR.
  const lacksDeployedFile =
    pr.listing === "without its deployed file" && fileAfter !== null;
  const hasZones = [...deployed, ...edited].some(({ steps }) =>
    steps.includes("zones"),
  );
  const choices = {
    enforcedCompositionRef: xrd.enforced && { name: xrd.enforced },
    defaultCompositionUpdatePolicy: xrd.policy,
  };
  return {
    deployed: compositionsOf(deployed),
    edited: compositionsOf(edited),
    exported: xrs.map(({ before: { labels, own, resources, spec }, name }) => ({
      name,
      resources,
      spec,
      own,
      metadata: { labels },
    })),
    file: fileAfter === null ? listOf([]) : file,
    deployedFile: lacksDeployedFile ? listOf([]) : fileOf(fileBefore),
    flags: hasZones ? `--target function-zones=127.0.0.1:${port}` : "",
    xrs: pr.listing === "first" ? "git.yaml xrs.yaml" : undefined,
    xrd: pr.omitsXrd && !pr.xrd ? null : definitionOf(xrd.fields, choices),
  };
}

describe.skipIf(missingTool("go"))("a generated pull request", () => {
  const { gate } = usePullRequests();

  it("that loses a resource or stops an XR does not pass the gate, and most harmless ones do", async () => {
    const { port } = await serve(composeZones);
    const counts = {
      harmless: 0,
      harmlessPassed: 0,
      harmful: 0,
      assumedAway: 0,
    };

    await fc.assert(
      fc.asyncProperty(anyCluster, anyPullRequest, async (cluster, pr) => {
        const outcome = simulate(cluster, pr);
        fc.pre(outcome.xrs.every(({ before }) => before.revision));

        const { code, stderr, stdout } = await gate(jobFor(outcome, pr, port));

        const harmed = outcome.xrs.filter(
          ({ isLoss, isStopped }) => isLoss || isStopped,
        );
        if (harmed.length > 0) {
          counts.harmful++;
          if (code !== 0) return;
          counts.assumedAway++;
          for (const xr of harmed)
            expect(
              isAssumedAway(xr, outcome.deployed),
              `${xr.name} is harmed:\n${stdout}${stderr}`,
            ).toBe(true);
        } else {
          counts.harmless++;
          if (code === 0) counts.harmlessPassed++;
        }
      }),
      { seed: SEED, numRuns: RUNS },
    );

    expect(counts.harmful).toBeGreaterThan(RUNS / 5);
    expect(counts.assumedAway).toBeLessThan(counts.harmful / 10);
    expect(counts.harmlessPassed).toBeGreaterThan(counts.harmless / 2);
  }, 1_800_000);
});
