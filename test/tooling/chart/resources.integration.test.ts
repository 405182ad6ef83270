import { describe, expect, it } from "vitest";

import { missingTool } from "../../support/tools.js";
import { render } from "./helm.js";

const STORAGE = "ephemeral-storage";

/** The resources of the runtime, which the init containers must share. */
function resourcesOf(values: object) {
  const { containers, initContainers } = render(values).pod;
  for (const { resources } of initContainers)
    expect(resources).toEqual(containers[0].resources);
  return containers[0].resources;
}

describe.skipIf(missingTool("helm"))("chart: resources", () => {
  it.each([
    { limits: { memory: "512Mi" }, want: { memory: "512Mi", cpu: "500m" } },
    { limits: { memory: "2Gi" }, want: { memory: "512Mi" } },
    { limits: { cpu: "250m" }, want: { cpu: "250m" } },
    { limits: { cpu: 0.25 }, want: { cpu: 0.25 } },
    { limits: { cpu: 2 }, want: { cpu: "500m" } },
    { limits: { [STORAGE]: "5Gi" }, want: { [STORAGE]: "5Gi" } },
  ])("requests $want with the limits $limits", ({ limits, want }) => {
    expect(resourcesOf({ resources: { limits } })).toMatchObject({
      limits,
      requests: want,
    });
  });

  it.each(["1G", "0.75Gi", 805_306_368])(
    "lowers a request of 1Gi to a limit of %s",
    (memory) => {
      const resources = { requests: { memory: "1Gi" }, limits: { memory } };

      expect(resourcesOf({ resources }).requests).toMatchObject({ memory });
    },
  );

  it.each([
    { values: {}, want: "7168Mi" },
    { values: { cache: { sizeLimit: "10G" } }, want: "10561Mi" },
    { values: { recording: { enabled: true } }, want: "7680Mi" },
    {
      values: {
        cache: { persistence: { existingClaim: "a", artifactKeySecret: "b" } },
        credentialHelper: { name: "a", image: "a", registries: ["a"] },
      },
      want: "1280Mi",
    },
    {
      values: {
        extraVolumes: [
          { name: "a", emptyDir: { sizeLimit: "1Gi" } },
          { name: "b", emptyDir: { sizeLimit: "1Gi", medium: "Memory" } },
          { name: "c", emptyDir: {} },
          { name: "d", secret: { secretName: "d" } },
        ],
      },
      want: "8192Mi",
    },
  ])("requests $want of ephemeral storage with $values", ({ values, want }) => {
    const { limits, requests } = resourcesOf(values);

    expect([requests[STORAGE], limits[STORAGE]]).toEqual([want, want]);
  });

  it.each([
    { values: {}, want: 3584 },
    { values: { cache: { sizeLimit: "2Gi" } }, want: 1536 },
    { values: { cache: { sizeLimit: "2G" } }, want: 1430 },
    { values: { cache: { sizeLimit: "1500Mi" } }, want: 1125 },
    { values: { cache: { sizeLimit: "1.5Gi" } }, want: 1152 },
    { values: { cache: { sizeLimit: 2 ** 31 } }, want: 1536 },
    { values: { cache: { sizeLimit: "4Mi" } }, want: 3 },
    { values: { cache: { sizeLimit: 0 } }, want: 3584 },
    { values: { cache: { sizeLimit: "1Ti" } }, want: 3584 },
    { values: { cache: { sizeLimit: "2Gi", maxSize: 100 } }, want: 100 },
    // The defaults of an earlier release, which `helm upgrade --reuse-values` keeps.
    { values: { cache: { sizeLimit: "5Gi", maxSize: 3072 } }, want: 3072 },
    { values: { cache: { sizeLimit: "20Gi", maxSize: 30_000 } }, want: 17_920 },
    { values: { resources: { limits: { [STORAGE]: "2Gi" } } }, want: 1536 },
    {
      values: {
        cache: {
          sizeLimit: "1Gi",
          persistence: { existingClaim: "a", artifactKeySecret: "b" },
        },
      },
      want: 3584,
    },
    {
      values: { cache: { sizeLimit: "1Gi" }, args: ["--cache-dir", "/caches"] },
      want: 3584,
    },
    {
      values: { cache: { sizeLimit: "1Gi" }, args: ["--cache-dir=/cache/a"] },
      want: 768,
    },
  ])("limits the cache to $want MB with $values", ({ values, want }) => {
    expect(render(values).pod.containers[0].args).toContain(
      `--max-cache-size=${want}`,
    );
  });

  it.each([
    { sizeLimit: 2048, want: /cache.sizeLimit is too small.*2Mi, got 2048 / },
    { sizeLimit: "500m", want: /cache.sizeLimit is too small.*got "500m"/ },
    { sizeLimit: "", want: /cache.sizeLimit.*not match pattern/ },
    { sizeLimit: "2GB", want: /cache.sizeLimit.*not match pattern/ },
    { sizeLimit: "1.2.3Gi", want: /cache.sizeLimit.*not match pattern/ },
  ])("refuses the cache.sizeLimit $sizeLimit", ({ sizeLimit, want }) => {
    expect(() => render({ cache: { sizeLimit } })).toThrow(want);
  });

  it("lets a busy pod respond to its probes late, and restarts a hung one within two minutes", () => {
    const [{ livenessProbe, readinessProbe, startupProbe }] =
      render().pod.containers;
    const { failureThreshold, periodSeconds, timeoutSeconds } = livenessProbe;

    for (const probe of [livenessProbe, readinessProbe, startupProbe])
      expect(probe.timeoutSeconds).toBeGreaterThanOrEqual(10);
    expect(
      failureThreshold * (periodSeconds + timeoutSeconds),
    ).toBeLessThanOrEqual(120);
  });

  it("delays the liveness probe until the server has started", () => {
    const [{ livenessProbe, startupProbe }] = render().pod.containers;

    expect(startupProbe.httpGet).toEqual(livenessProbe.httpGet);
    expect(startupProbe.periodSeconds * startupProbe.failureThreshold).toBe(
      600,
    );
  });

  it("adds no storage limit to an explicit request", () => {
    const { limits, requests } = resourcesOf({
      resources: { requests: { [STORAGE]: 0 } },
    });

    expect([requests[STORAGE], limits[STORAGE]]).toEqual([0, undefined]);
  });

  it("restarts the container when its memory is resized in place", () => {
    expect(render().pod.containers[0].resizePolicy).toEqual([
      { resourceName: "memory", restartPolicy: "RestartContainer" },
    ]);
  });

  it("lets extraEnv replace a variable, because server-side apply rejects a repeated name", () => {
    const extraEnv = ["HOME", "MEMORY_BUDGET", "HOME"].map((name, at) => ({
      name,
      value: String(at),
    }));

    const [{ env }] = render({
      runtimeClassName: "gvisor",
      credentialHelper: { name: "a", image: "a", registries: ["a"] },
      extraEnv,
    }).pod.containers;

    expect(env).toEqual([
      { name: "DOCKER_CONFIG", value: "/helper-config" },
      { name: "PATH", value: "/helpers" },
      ...extraEnv.slice(1),
    ]);
  });
});
