/** The work of a response's check does not multiply with its rules, or with the names of one object. */
import { describe, expect, it } from "vitest";

import { encodeStruct } from "../../../src/function/protobuf/encode-struct.js";
import { mapEntryChunks } from "../../../src/function/protobuf/map-entry.js";
import { bytesField } from "../../../src/function/protobuf/wire.js";
import { countFieldsRead } from "../fields-read.js";
import { claimedXr, namespacedXr, object } from "./pipeline.js";
import { NO_WRITES, rule, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();

const NAMED = 'resource == Kind::"apps/Deployment")';
const app = (metadata = {}, fields = {}) => ({
  ...object("apps/v1", "Deployment", { name: "shop", ...metadata }).resource,
  ...fields,
});
/** An entry of a desired state, whose body is the concatenation of `parts`. */
const entry = (name: string, ...parts: Uint8Array[]) =>
  mapEntryChunks(2, name, [bytesField(1, Buffer.concat(parts))]);

/** Returns a function that resolves to a call's refusal, and the number of protobuf fields that it read. */
function useMeter() {
  const fieldsRead = countFieldsRead();
  let total = 0;
  return async (...call: Parameters<typeof refusal>) => {
    const message = await refusal(...call);
    const fields = fieldsRead() - total;
    total += fields;
    return { fields, message };
  };
}

describe("a padded resource that is the same object as many others", () => {
  // Decoders skip these fields.
  const padding = Buffer.alloc(40_000, Buffer.of(0x10, 0));
  const labelled = encodeStruct(app({ labels: { team: "a" } }));
  function withCopies(count: number) {
    const copies = Array.from({ length: count }, (_, at) =>
      entry(`copy-${at}`, encodeStruct(app())),
    );
    return bytesField(
      2,
      Buffer.concat([entry("app", labelled, padding), ...copies].flat()),
    );
  }

  it.each([
    { name: "without a permit", rules: "", want: NO_WRITES },
    {
      name: "with a permit for its kind",
      rules: rule("permit", "composeResource", NAMED),
      want: /^$/u,
    },
    {
      name: "with a rule on its keys",
      rules: rule(
        "permit",
        "composeResource",
        `${NAMED} when { context.annotationKeys.isEmpty() }`,
      ),
      want: /^$/u,
    },
  ])("is not read again for each, $name", async ({ rules, want }) => {
    const measure = useMeter();
    const earlier = { desired: { resources: { app: { resource: app() } } } };

    const one = await measure(namespacedXr, withCopies(1), {
      ...earlier,
      rules,
    });
    const many = await measure(namespacedXr, withCopies(200), {
      ...earlier,
      rules,
    });

    expect(one.message).toMatch(want);
    expect(many.message).toMatch(want);
    expect(many.fields).toBeLessThan(1.5 * one.fields);
  });
});

describe("a refused edit of a large resource", () => {
  // The comparison decodes an object with this many keys.
  const data = Object.fromEntries(
    Array.from({ length: 5_000 }, (_, at) => [`key-${at}`, "value"]),
  );
  const resourceWith = (last: string) => ({
    resources: {
      app: { resource: app({}, { data: { ...data, last } }) },
    },
  });

  it.each([
    { name: "a namespaced XR", xr: namespacedXr, rules: "" },
    { name: "a claim", xr: claimedXr, rules: "" },
    {
      name: "a permit without a kind",
      xr: namespacedXr,
      rules: rule("permit", "composeResource"),
    },
  ])("decodes both versions once, for $name", async ({ rules, xr }) => {
    const measure = useMeter();
    const desired = resourceWith("a");
    const reordered = structuredClone(desired);
    reordered.resources.app.resource.data = { last: "a", ...data };

    const unchanged = await measure(
      xr,
      { desired: reordered },
      { desired, rules },
    );
    const edited = await measure(
      xr,
      { desired: resourceWith("b") },
      { desired, rules },
    );

    expect(unchanged.message).toBe("");
    expect(edited.message).toContain(NO_WRITES);
    expect(edited.fields).toBeLessThan(1.2 * unchanged.fields);
  });
});
