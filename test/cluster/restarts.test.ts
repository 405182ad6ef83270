/**
 * Replaces the function's pods while XRs are being edited. The XRs use the Go template's module,
 * which is over 50 MB.
 */
import { setTimeout as delay } from "node:timers/promises";

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";

import { API_VERSION, define } from "./definitions.js";
import { functionPods, metricOf } from "./install.js";
import { create, createNamespace, kubectl, list, waitFor } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";

const NAMESPACE = "function-wasm-test-restarts";
const SYSTEM = ["--namespace", "crossplane-system"];
/**
 * The XRs are edited round-robin, because Crossplane's circuit breaker delays an XR that changes
 * too often.
 */
const XRS = Array.from({ length: 24 }, (_, index) => ({
  apiVersion: API_VERSION,
  kind: "RestartedApp",
  metadata: { name: `app-${index}`, namespace: NAMESPACE },
  spec: { script: { greeting: "hello" } },
}));
const COMPILES = "function_wasm_module_compile_duration_seconds_count";
const RUNS = 'function_wasm_module_run_duration_seconds_count{outcome="ok"}';

let edits = 0;

/** Edits the next two XRs, and waits until the module has composed the new value. */
async function edit(timeout = 60_000): Promise<void> {
  const items = XRS.slice((2 * edits) % XRS.length).slice(0, 2);
  const greeting = `edit-${(edits += 1)}`;
  const patch = JSON.stringify({ spec: { script: { greeting } } });
  kubectl(["patch", "--type=merge", "-p", patch, "-f", "-"], {
    apiVersion: "v1",
    kind: "List",
    items,
  });
  const edited = () =>
    list("configmaps", "-n", NAMESPACE, "-l", "crossplane.io/composite").filter(
      ({ data }) => data.greeting.startsWith(`${greeting},`),
    );
  await vi.waitFor(() => expect(edited()).toHaveLength(items.length), {
    timeout,
    interval: 500,
  });
}

async function editUntil(isDone: () => boolean): Promise<void> {
  do await Promise.all([edit(), delay(1_000)]);
  while (!isDone());
}

/**
 * Lists the warning events with their counts. A failed reconcile creates an event or increments an
 * existing event's count.
 */
function warnings(): string[] {
  return list("events", "-n", NAMESPACE, "--field-selector=type=Warning").map(
    ({ count, message }) => `${count} × ${message}`,
  );
}

const podNames = () => functionPods().map(({ metadata }) => metadata.name);

/** Runs `replace` while XRs are edited, and checks that the pods that replace `old` compile nothing. */
async function expectWarmReplacement(
  old: readonly string[],
  replace: () => void,
): Promise<void> {
  const before = warnings();
  replace();
  await editUntil(() => {
    const pods = functionPods();
    const isReplacement = ({ metadata, status }) =>
      !old.includes(metadata.name) &&
      status.conditions?.some(
        (one) => one.type === "Ready" && one.status === "True",
      );
    return pods.length === 2 && pods.every(isReplacement);
  });
  await edit();

  for (const pod of podNames()) {
    expect(metricOf(pod, COMPILES)).toBe(0);
    expect(
      metricOf(pod, 'function_wasm_peer_copies_total{outcome="copied"}'),
    ).toBeGreaterThan(0);
  }
  expect(podNames().some((pod) => metricOf(pod, RUNS) > 0)).toBe(true);
  expect(warnings()).toEqual(before);
}

describe("restarts", () => {
  beforeAll(async () => {
    await publishModules("go-greeter");
    const { functionRef, input, step } = stepOf("go-greeter");
    const { apiVersion, kind, module } = input;
    define("RestartedApp", "Namespaced", [
      {
        step,
        functionRef,
        input: { apiVersion, kind, module, configFrom: "spec.script" },
      },
    ]);
    createNamespace(NAMESPACE);
    create(...XRS);
    for (const xr of XRS) waitFor("Ready", xr);
    await edit(300_000);
    // Every pod that has received a call compiles the module, and takes its snapshot.
    const snapshots = 'function_wasm_module_snapshots_total{outcome="taken"}';
    await vi.waitUntil(
      () =>
        podNames().every(
          (pod) => metricOf(pod, RUNS) === 0 || metricOf(pod, snapshots) > 0,
        ),
      { timeout: 300_000, interval: 1_000 },
    );
  }, 1_200_000);
  afterAll(() => {
    kubectl(["delete", "namespace", NAMESPACE, "--wait=false"]);
  });

  it("kubectl rollout restart compiles nothing and fails no reconcile", async () => {
    const [{ metadata }] = functionPods();
    const deployment = `deployment/${metadata.labels["pkg.crossplane.io/revision"]}`;

    await expectWarmReplacement(podNames(), () =>
      kubectl(["rollout", "restart", ...SYSTEM, deployment]),
    );
  });

  // Crossplane may not call the first replacement until the second pod is gone.
  it("deleting one pod, and then the other, compiles nothing and fails no reconcile", async () => {
    for (const pod of podNames())
      await expectWarmReplacement([pod], () =>
        kubectl(["delete", "pod", ...SYSTEM, pod, "--wait=false"]),
      );
  });
});
