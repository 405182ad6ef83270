/** The gate plans an XR's edited file as `kubectl apply`, the API server and Crossplane merge it. */
import { isDeepStrictEqual } from "node:util";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { type Api, connect } from "./api.js";
import {
  applyTriples,
  defineKind,
  type Variant,
} from "./applied-xr/cluster.js";
import { publishGateModules, withPlans } from "./applied-xr/gate.js";
import {
  dropsOwnFields,
  EDITS,
  generateTriple,
  type Triple,
} from "./applied-xr/triples.js";
import { runOptions } from "./options.js";

const PREFIX = "function-wasm-test-applied";
const CLIENT_SIDE = { namespace: `${PREFIX}-client` };
const SERVER_SIDE = { namespace: `${PREFIX}-server`, isServerSide: true };
const CLAIMS = { namespace: `${PREFIX}-claims`, isClaim: true };
const REMEDY = { namespace: `${PREFIX}-remedy` };

/** Crossplane and kubectl write these labels and annotations again. */
const REWRITTEN_KEY = /^(?:crossplane|kubectl\.kubernetes)\.io\//u;

const { seed } = runOptions();
const triples = Array.from({ length: 200 }, (_, index) =>
  generateTriple(seed, index + 1),
);
let api: Api;

async function run(variant: Variant, selected: readonly Triple[] = triples) {
  const applied = await applyTriples(api, variant, selected);
  const results = withPlans(variant, applied);
  const planned = results.filter((result) => "planned" in result);
  console.log(
    `seed ${seed}: of ${selected.length} triples, ${applied.length} were applied and ${planned.length} planned`,
  );
  expect(planned.length).toBeGreaterThan(selected.length / 2);
  return { results, planned };
}

function fieldsOf({ metadata, spec }) {
  const own = (map = {}) =>
    Object.fromEntries(
      Object.entries(map).filter(([key]) => !REWRITTEN_KEY.test(key)),
    );
  return {
    labels: own(metadata.labels),
    annotations: own(metadata.annotations),
    spec,
  };
}

/**
 * The exported values that the cluster removed or replaced, and that the plan keeps. A removed field
 * with a default counts as replaced.
 */
function missedPaths(exported, stored, planned, path = ""): string[] {
  if (isDeepStrictEqual(exported, stored)) return [];
  if (exported?.constructor !== Object || stored === undefined) {
    if (isDeepStrictEqual(exported, planned)) return [path];
    if (exported?.constructor !== Object) return [];
  }
  return Object.keys(exported).flatMap((key) =>
    missedPaths(exported[key], stored?.[key], planned?.[key], `${path}/${key}`),
  );
}

function describeCase({ name, earlier, change, file }: Triple): string {
  return `--seed ${seed}, ${name}: ${JSON.stringify({ earlier, change, file })}`;
}

function expectEqualPlans(results): void {
  for (const result of results)
    expect
      .soft(fieldsOf(result.planned), describeCase(result))
      .toEqual(fieldsOf(result.stored));
}

function expectNoMissedRemoval(results): void {
  for (const result of results) {
    const { exported, stored, planned } = result;
    const missed = missedPaths(
      fieldsOf(exported),
      fieldsOf(stored),
      fieldsOf(planned),
    );
    expect.soft(missed, describeCase(result)).toEqual([]);
  }
}

beforeAll(async () => {
  await publishGateModules();
  defineKind(CLIENT_SIDE);
  defineKind(CLAIMS);
  api = await connect();
});
afterAll(async () => {
  // One request for each namespace is much faster than cleanUp's request for each object.
  for (const { namespace } of [CLIENT_SIDE, SERVER_SIDE, CLAIMS, REMEDY])
    await api.delete({
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name: namespace },
    });
  await api.close();
});

describe("the gate's plan for an edited file", () => {
  it("equals the XR after a client-side apply, or is inconclusive", async () => {
    const { results, planned } = await run(CLIENT_SIDE);

    expect(results).toHaveLength(triples.length);
    for (const [edit, occursIn] of Object.entries(EDITS))
      expect.soft(results.some(occursIn), edit).toBe(true);
    expectEqualPlans(planned);
    for (const { reason, stored } of results.filter(dropsOwnFields)) {
      expect(stored.spec.crossplane?.resourceRefs).toBeUndefined();
      expect(reason).toContain("keep `crossplane: {}` in its spec");
    }
  });

  it("keeps resourceRefs with the remedy `crossplane: {}`", async () => {
    const remedied = triples.filter(dropsOwnFields).map((triple) => {
      const spec = { ...triple.file.spec, crossplane: {} };
      return { ...triple, file: { ...triple.file, spec } };
    });

    const { results, planned } = await run(REMEDY, remedied);

    expectEqualPlans(planned);
    for (const { reason = "", stored } of results) {
      expect(stored.spec.crossplane.resourceRefs).toHaveLength(1);
      expect(reason).not.toContain("resourceRefs");
    }
  });

  it("misses no removal of a server-side apply", async () => {
    expectNoMissedRemoval((await run(SERVER_SIDE)).planned);
  });

  it("misses no removal from the XR of a claim", async () => {
    expectNoMissedRemoval((await run(CLAIMS)).planned);
  });
});
