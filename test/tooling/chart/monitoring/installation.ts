/** A server with the chart's settings for monitoring, and a registry for its modules. */
import { expect, vi } from "vitest";

import { startScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { readMetricsPage } from "../../../support/metrics-page.js";
import { createPod, render } from "../helm.js";

export const JOB = "crossplane-system/function-wasm";
const VALUES = { monitoring: { enabled: true, dashboard: { enabled: true } } };

export async function startInstallation(programs) {
  const registry = await startScriptedRegistry();
  const server = await createPod(VALUES, programs)();
  const { metricsAddress } = await server.logged("listening");
  let calls = 0;

  async function currentSamples() {
    const response = await fetch(`http://${metricsAddress}/metrics`);
    const samples = readMetricsPage(await response.text()).flatMap((family) =>
      family.samples.map((sample) => ({ ...sample, type: family.type })),
    );
    const timed = samples.find(({ name }) =>
      name.endsWith("request_duration_seconds_count"),
    );
    expect(timed.value).toBe(calls);
    return samples;
  }

  return {
    release: render(VALUES),
    registry,
    server,
    metricsAddress,
    /** Returns a step that pins the module's tag with `expectedDigest`. */
    publish(name, wasm) {
      const { manifestDigest } = registry.addModule(name, { wasm, tag: "v1" });
      const ref = `${registry.authority}/${name}:v1`;
      return {
        module: { type: "OCI", oci: { ref, expectedDigest: manifestDigest } },
      };
    },
    /** Returns the messages of the last response. */
    async call(step, count = 1, deadlineMs = undefined) {
      let response;
      for (let index = 0; index < count; index++) {
        calls += 1;
        response = await server.call(step, deadlineMs);
      }
      return response.messages.join("\n");
    },
    /** Waits until the cached metrics page includes every call. */
    scrape: () =>
      vi.waitFor(currentSamples, { timeout: 60_000, interval: 250 }),
  };
}
