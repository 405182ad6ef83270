import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { generated, namespacedXr } from "../response-policy/pipeline.js";
import { adding, useHook } from "./hook.js";

const call = useHook();

const KB = 1000;
const configMap = (data) => ({ apiVersion: "v1", kind: "ConfigMap", data });
const sized = (size, key = "a") => configMap({ [key]: "x".repeat(size) });
/** An update that the API server rejects, so that the object stays as it is. */
const INVALID = configMap({ "not a key": "" });
const secret = (fields) => ({ apiVersion: "v1", kind: "Secret", ...fields });

function mapValues(object, map) {
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [name, map(value, name)]),
  );
}

/** Adds the metadata that Crossplane and the API server write. */
function stored(body, name) {
  const metadata = {
    name: generated(name),
    namespace: "team-a",
    labels: { "crossplane.io/composite": "shop" },
    annotations: { "crossplane.io/composition-resource-name": name },
    managedFields: [{ manager: "crossplane", fieldsV1: "f".repeat(600) }],
  };
  return { resource: { ...body, metadata } };
}

/** Numbers the hook's objects, and omits those that are null. */
function numbered(bodies) {
  return Object.fromEntries(
    bodies.flatMap((body, index) => (body ? [[`hook-${index}`, body]] : [])),
  );
}

async function refusalOf({ observed, desired, limits = {} }) {
  const resources = mapValues(numbered(observed), stored);
  const { refusal } = await call({
    input: { limits },
    request: { observed: { composite: namespacedXr, resources } },
    module: adding(mapValues(numbered(desired), (resource) => ({ resource }))),
  });
  return refusal;
}

describe("function/restricted/limits", () => {
  const large = sized(255 * KB);

  it.each([
    {
      name: "a new object beside a rejected update",
      observed: [large],
      desired: [INVALID, large],
    },
    {
      name: "a small new object beside a full one",
      observed: [large],
      desired: [INVALID, sized(10 * KB)],
    },
    {
      name: "a larger object beside a rejected update",
      observed: [large, sized(1)],
      desired: [INVALID, large],
    },
    {
      name: "data in the status of a kind that stores it",
      observed: [{ ...sized(1), status: large }],
      desired: [INVALID, large],
    },
    {
      name: "a new stringData key, which the API server adds to the stored keys",
      observed: [secret({ data: { a: "x".repeat(200 * KB) } })],
      desired: [secret({ stringData: { b: "x".repeat(100 * KB) } })],
    },
    {
      name: "a response that stays over the limit",
      observed: [large, large],
      desired: [large, large],
    },
    {
      name: "growth while another object is dropped",
      observed: [large, large, sized(1)],
      desired: [null, INVALID, large],
    },
  ])("refuses $name", async (row) => {
    expect(await refusalOf(row)).toContain("(limits.addedData)");
  });

  it.each([
    { name: "unchanged", body: sized(15 * 1024, "a"), want: "refuses" },
    { name: "dropped", body: null, want: "accepts" },
    { name: "shorter", body: sized(12 * 1024, "a"), want: "accepts" },
    {
      name: "less than halved, with a new key",
      body: sized(9 * 1024, "b"),
      want: "refuses",
    },
    {
      name: "more than halved, with a new key",
      body: sized(4 * 1024, "b"),
      want: "accepts",
    },
  ])(
    "$want a hook at twice its limit whose largest object is $name",
    async ({ body, want }) => {
      const other = sized(5 * 1024, "a");

      const refusal = await refusalOf({
        observed: [sized(15 * 1024, "a"), other],
        desired: [body, other],
        limits: { addedData: "10Ki" },
      });

      expect(refusal).toMatch(
        want === "accepts" ? /^$/u : /\(limits\.addedData\)/u,
      );
    },
  );

  it("reports the accumulated size, the limit and the fix", async () => {
    expect(
      await refusalOf({ observed: [large], desired: [INVALID, large] }),
    ).toMatch(
      /^would have 510\d{3} bytes of data with its existing objects, .*: keep at most 262144 bytes: first shrink or drop/u,
    );
  });

  it.each([
    {
      name: "an unchanged object near the limit",
      observed: [large],
      desired: [large],
    },
    {
      name: "a renamed key near the limit",
      observed: [large],
      desired: [sized(255 * KB, "b")],
    },
    {
      name: "a new object in place of a dropped one",
      observed: [large],
      desired: [null, large],
    },
    {
      name: "an unchanged object whose status exceeds the limit",
      observed: [{ ...large, status: large }],
      desired: [large],
    },
    {
      name: "unchanged stringData that exceeds the limit in base64",
      observed: [secret({ data: { a: btoa("x".repeat(240 * KB)) } })],
      desired: [secret({ stringData: { a: "x".repeat(240 * KB) } })],
    },
    {
      name: "a new object under a small limit",
      observed: [sized(300)],
      desired: [sized(300), sized(300)],
      limits: { addedData: "1Ki" },
    },
  ])("accepts $name", async (row) => {
    expect(await refusalOf(row)).toBe("");
  });

  it.each([
    { name: "drop everything", desired: [] },
    { name: "drop one object", desired: [large, large, null] },
    { name: "shorten one value", desired: [large, large, sized(254 * KB)] },
    { name: "shrink unevenly", desired: [sized(200 * KB), sized(1), sized(1)] },
    {
      name: "shrink to other keys",
      desired: Array(3).fill(sized(80 * KB, "b")),
    },
  ])("lets a hook that is over the limit $name", async ({ desired }) => {
    expect(await refusalOf({ observed: [large, large, large], desired })).toBe(
      "",
    );
  });

  it.each([
    {
      name: "creates a small object",
      desired: [large, large, null, sized(1)],
    },
    {
      name: "adds a field to an object that stays above its share",
      desired: [large, sized(200 * KB, "b"), null],
    },
    {
      name: "sends more metadata than its stored object has bytes",
      desired: [large, { ...large, metadata: { name: "x".repeat(KB) } }, null],
    },
  ])(
    "refuses a hook that is over the limit and drops an object, but $name",
    async ({ desired }) => {
      expect(
        await refusalOf({ observed: [large, large, large], desired }),
      ).toMatch(/^added \d+ bytes of data, .*: add at most 262144 bytes/u);
    },
  );

  it("refuses a context that exceeds the limit, although the hook drops an object", async () => {
    const resources = mapValues(numbered([large]), stored);

    const { refusal } = await call({
      request: { observed: { composite: namespacedXr, resources } },
      module: (response) => {
        response.context = { text: "x".repeat(300 * KB) };
      },
    });

    expect(refusal).toContain("(limits.addedData)");
  });

  it("lets a hook drop objects one by one after limits.resources is lowered, but not replace them", async () => {
    const one = sized(1);
    const over = { observed: [one, one, one], limits: { resources: 1 } };

    expect(await refusalOf({ ...over, desired: [one, one] })).toBe("");
    for (const desired of [
      [one, one, one],
      [one, null, null, one],
    ])
      expect(await refusalOf({ ...over, desired })).toContain(
        "(limits.resources)",
      );
  });

  it("counts the data that a hook has left in a platform resource, but not its status", async () => {
    const refusalWith = async (first) => {
      const resources = mapValues({ first, second: sized(1) }, stored);
      const platform = {
        first: { resource: sized(1) },
        second: { resource: sized(1) },
      };
      const { refusal } = await call({
        request: {
          observed: { composite: namespacedXr, resources },
          desired: { resources: platform },
        },
        module: adding({
          first: { resource: INVALID },
          second: { resource: large },
        }),
      });
      return refusal;
    };

    expect(await refusalWith(large)).toContain("(limits.addedData)");
    expect(await refusalWith({ ...sized(1), status: sized(12 * KB) })).toBe("");
  });

  it("bounds the stored size when a hook uses the API server's defaults to grow", async () => {
    const limits = { addedData: 4 * KB };
    const withDefaults = (body) => ({ ...body, defaults: "d".repeat(300) });
    const observed = Array(4).fill(withDefaults(sized(1)));

    for (let round = 0; round < 60; round++) {
      const target = Math.floor(round / 15);
      const grown = sized(observed[target].data.a.length + 250);
      const desired = observed.map((_, index) =>
        index === target ? grown : INVALID,
      );
      if ((await refusalOf({ observed, desired, limits })) === "")
        observed[target] = withDefaults(grown);
    }

    expect(JSON.stringify(observed).length).toBeGreaterThan(3 * KB);
    expect(JSON.stringify(observed).length).toBeLessThan(6 * KB);
  });

  it("keeps the stored data within the limit over any sequence of responses", async () => {
    const limits = { addedData: 4 * KB };
    const body = fc.oneof(
      fc.constantFrom(null, INVALID, INVALID),
      fc
        .tuple(fc.nat(4 * KB), fc.constantFrom("a", "b"))
        .map(([size, key]) => sized(size, key)),
    );
    const responses = fc.array(fc.array(body, { maxLength: 4 }), {
      maxLength: 25,
    });

    await fc.assert(
      fc.property(responses, async (sequence) => {
        let observed = [];
        for (const desired of sequence) {
          if ((await refusalOf({ observed, desired, limits })) !== "") continue;
          observed = desired.map((each, index) =>
            each === INVALID ? observed[index] : each,
          );
          const values = observed.flatMap((each) =>
            Object.values(each?.data ?? {}),
          );
          expect(values.join("").length).toBeLessThanOrEqual(4 * KB);
        }
      }),
    );
  });
});
