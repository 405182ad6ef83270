import { setTimeout } from "node:timers/promises";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { API_VERSION, define } from "./definitions.js";
import { functionPods, metricOf } from "./install.js";
import { create, createNamespace, kubectl, list, waitFor } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";

const NAMESPACE = "function-wasm-test-cache";
const XRS = ["a", "b", "c", "d", "e"].map((name) => ({
  apiVersion: API_VERSION,
  kind: "CachedApp",
  metadata: { name, namespace: NAMESPACE },
}));
/** Crossplane reconciles an XR again when the TTL expires. */
const META = { meta: { ttl: "3s" } };

function step(name: string, config: object) {
  const { functionRef, input } = stepOf("scripted");
  const { apiVersion, kind, module } = input;
  const responseCache = { maxAge: "1h" };
  return {
    step: name,
    functionRef,
    input: { apiVersion, kind, module, config, responseCache },
  };
}

/** The hits and misses of each replica. */
function lookups() {
  return functionPods().map(({ metadata }) => {
    const count = (result: string) =>
      metricOf(
        metadata.name,
        `function_wasm_response_cache_lookups_total{result="${result}"}`,
      );
    return { hits: count("hit"), misses: count("miss") };
  });
}

/** A ConfigMap that the XR `a` composes. */
function composed(name: string) {
  return list(
    "configmaps",
    "-n",
    NAMESPACE,
    "-l",
    "crossplane.io/composite=a",
  ).find(
    ({ metadata }) =>
      metadata.annotations?.["crossplane.io/composition-resource-name"] ===
      name,
  );
}

function patch(kind: string, name: string, fields: object): void {
  kubectl([
    "patch",
    kind,
    name,
    "-n",
    NAMESPACE,
    "--type=merge",
    "-p",
    JSON.stringify(fields),
  ]);
}

await publishModules("scripted");

beforeAll(() => {
  const settings = {
    apiVersion: "v1",
    kind: "ConfigMap",
    namespace: NAMESPACE,
    matchName: "settings",
  };
  define("CachedApp", "Namespaced", [
    step("platform", {
      script: { ...META, requirements: { resources: { settings } } },
      compose: { main: {} },
      reportNoteOf: "main",
    }),
    // Runs the XR's spec.script.
    step("custom", {}),
  ]);
  createNamespace(NAMESPACE);
  create({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "settings", namespace: NAMESPACE },
    data: { colour: "red" },
  });
  create(...XRS.map((xr) => ({ ...xr, spec: { script: META } })));
  for (const xr of XRS) waitFor("Ready", xr);
});
afterAll(() => {
  kubectl(["delete", "namespace", NAMESPACE, "--wait=false"]);
});

describe("the response cache", () => {
  it("serves at least 90% of the calls for unchanged XRs once both replicas' caches are warm", async () => {
    await expect
      .poll(() => lookups().filter(({ hits }) => hits >= 50).length, {
        timeout: 300_000,
      })
      .toBe(2);

    const before = lookups();
    await setTimeout(20_000);
    const after = lookups();

    const increase = (field: "hits" | "misses") =>
      after.reduce(
        (sum, each, index) => sum + each[field] - before[index][field],
        0,
      );
    const [hits, misses] = [increase("hits"), increase("misses")];
    console.log(`response cache: ${hits} hits, ${misses} misses`);
    expect(hits).toBeGreaterThan(30);
    expect(hits / (hits + misses)).toBeGreaterThanOrEqual(0.9);
  });

  it("applies an edit to a required resource", async () => {
    patch("configmap", "settings", { data: { colour: "green" } });

    await expect
      .poll(() => JSON.stringify(composed("settings")?.["data"]))
      .toContain("green");
  });

  it("passes an edited composed resource to the module, and corrects the drift", async () => {
    patch("configmap", composed("main")?.metadata.name ?? "", {
      metadata: { annotations: { "example.org/note": "edited" } },
      data: { tier: "drifted" },
    });

    await expect
      .poll(() => composed("note")?.["data"])
      .toEqual({ note: "edited" });
    await expect
      .poll(() => composed("main")?.["data"])
      .toEqual({ tier: "small" });
  });

  it("applies an edit to the XR", async () => {
    const resource = {
      apiVersion: "v1",
      kind: "ConfigMap",
      data: { size: "2" },
    };
    const desired = { resources: { added: { resource, ready: "READY_TRUE" } } };

    patch("cachedapp", "a", { spec: { script: { desired } } });

    await expect.poll(() => composed("added")?.["data"]).toEqual({ size: "2" });
  });
});
