/** Helm conventions: empty values, subcharts, common metadata and pod settings. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { textOf } from "../../support/committed-files.js";
import { missingTool } from "../../support/tools.js";
import { CHART, PACKAGE, parseManifests, render, template } from "./helm.js";
import { tempDir } from "../../support/harness/workspace.js";

const DEFAULTS = parse(textOf("charts/function-wasm/values.yaml"));
/** The top-level values of the first released chart. */
const FIRST_RELEASE =
  `name package packagePullSecrets initImage policy args files replicas
  maxTotalRunMemory resources cache signatures compiledCode signedManifests recording credentialHelper
  serviceAccount monitoring networkPolicy podDisruptionBudget podLabels podAnnotations nodeSelector
  tolerations affinity extraEnv extraVolumes extraVolumeMounts`.split(/\s+/u);
/**
 * Values for which null is an error or removes the setting, instead of selecting the default. See
 * values.yaml.
 */
const NO_FALLBACK = `name package policy resources podSecurityContext.runAsUser
  podSecurityContext.runAsGroup podSecurityContext.fsGroup networkPolicy.crossplaneFrom
  networkPolicy.metricsFrom networkPolicy.egress`.split(/\s+/u);

const ON = { enabled: true };
const FEATURES = {
  admissionPolicy: ON,
  monitoring: ON,
  networkPolicy: ON,
  podDisruptionBudget: ON,
  recording: ON,
};
const EVERY_OBJECT = {
  ...FEATURES,
  files: { a: "1" },
  credentialHelper: { name: "a", image: "a", registries: ["a"] },
};
const NULL_IDS = {
  podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
  securityContext: { runAsUser: null, runAsGroup: null },
};

/** Sets every value to null, `depth` levels down. */
function nulls(values: object, depth: number, prefix = "") {
  return Object.fromEntries(
    Object.entries(values)
      .filter(([key]) => !NO_FALLBACK.includes(prefix + key))
      .map(([key, value]) => [
        key,
        depth > 1 && value.constructor === Object
          ? nulls(value, depth - 1, `${prefix}${key}.`)
          : null,
      ]),
  );
}

/** The chart as `helm upgrade --reuse-values` sees it: the old values replace values.yaml. */
function chartWithOldValues(): string {
  const dir = tempDir();
  cpSync(CHART, dir, { recursive: true });
  const values = {
    ...Object.fromEntries(FIRST_RELEASE.map((key) => [key, DEFAULTS[key]])),
    serviceAccount: { annotations: {} },
  };
  writeFileSync(join(dir, "values.yaml"), JSON.stringify(values));
  return dir;
}

function parentChart(values: object): string {
  const dir = tempDir();
  const name = "function-wasm";
  cpSync(CHART, join(dir, "charts", name), { recursive: true });
  const dependencies = [{ name, version: "*", condition: `${name}.enabled` }];
  writeFileSync(
    join(dir, "Chart.yaml"),
    JSON.stringify({
      apiVersion: "v2",
      name: "a",
      version: "1.0.0",
      dependencies,
    }),
  );
  writeFileSync(
    join(dir, "values.yaml"),
    JSON.stringify({
      global: { imageRegistry: "a", commonLabels: null },
      [name]: { package: PACKAGE, ...values },
    }),
  );
  return dir;
}

function securityContexts({ pod }: ReturnType<typeof render>) {
  return [pod, ...pod.initContainers, ...pod.containers].map(
    ({ securityContext }) => securityContext,
  );
}

describe.skipIf(missingTool("helm"))("chart: values", () => {
  it.each([1, 2, 3])(
    "uses the defaults for values that are set to null at nesting depth %i",
    (depth) => {
      const values = nulls(DEFAULTS, depth);
      const features = depth === 1 ? {} : FEATURES;
      for (const key of Object.keys(features)) values[key].enabled = true;
      const want = render(features).objects;

      expect(render(values).objects).toEqual(want);
      // Helm keeps a null whose key has no default, instead of deleting the key.
      const ids = depth === 1 ? null : DEFAULTS.podSecurityContext;
      const podSecurityContext = ids && {
        ...ids,
        ...values.podSecurityContext,
      };
      expect(
        render({ ...values, podSecurityContext }, chartWithOldValues()).objects,
      ).toEqual(want);
      expect(parseManifests(template({}, parentChart(values))).objects).toEqual(
        want,
      );
    },
  );

  it("passes the memory limit to a pod with a RuntimeClass", () => {
    const [{ env }] = render({ runtimeClassName: "gvisor" }).pod.containers;

    expect(env).toEqual([
      {
        name: "MEMORY_BUDGET",
        valueFrom: {
          resourceFieldRef: { resource: "limits.memory", divisor: "1Mi" },
        },
      },
    ]);
  });

  it("allows NodeLocal DNSCache in the NetworkPolicy", () => {
    const dnsRules = (values) =>
      render({ networkPolicy: { enabled: true, ...values } })
        .find("NetworkPolicy")
        .spec.egress.filter(({ ports }) => ports[0].port === 53);

    expect(dnsRules({}).filter(({ to }) => to === undefined)).toHaveLength(1);
    expect(dnsRules({ egress: [] })).toMatchObject([
      { to: [{}, { ipBlock: { cidr: "169.254.0.0/16" } }] },
    ]);
  });

  it("keeps 0 and false, and removes null entries from maps", () => {
    const { find, pod, podMetadata } = render({
      replicas: 0,
      revisionHistoryLimit: 0,
      maxTotalRunMemory: 0,
      resources: { limits: null },
      securityContext: { readOnlyRootFilesystem: false },
      podLabels: { a: "", b: null },
      podDisruptionBudget: { enabled: true, minAvailable: 0 },
    });

    expect(
      find("DeploymentRuntimeConfig").spec.deploymentTemplate.spec,
    ).toMatchObject({ replicas: 0, revisionHistoryLimit: 0 });
    const [{ args, resources, securityContext }] = pod.containers;
    expect(args).toContain("--max-total-run-memory=0");
    expect(resources.requests).toMatchObject(DEFAULTS.resources.requests);
    expect(resources.limits).not.toHaveProperty("memory");
    expect(securityContext.readOnlyRootFilesystem).toBe(false);
    expect(podMetadata.labels).toEqual({ a: "" });
    expect(find("PodDisruptionBudget").spec).toEqual({
      minAvailable: 0,
      selector: expect.anything(),
    });
  });

  it("uses the defaults for values that are missing after --reuse-values", () => {
    const chart = chartWithOldValues();

    for (const values of [EVERY_OBJECT, NULL_IDS])
      expect(render(values, chart).objects).toEqual(render(values).objects);
  });

  it("renders nothing when disabled, alone or as a subchart", () => {
    const values = { ...EVERY_OBJECT, enabled: false };

    expect(template(values).trim()).toBe("");
    expect(template({ "function-wasm": values }, parentChart(ON)).trim()).toBe(
      "",
    );
  });

  it("applies the common metadata and namespaceOverride to every object", () => {
    const commonLabels = { team: "a" };
    const commonAnnotations = { "argocd.argoproj.io/sync-wave": "1" };

    const { find, objects, podMetadata } = render({
      ...EVERY_OBJECT,
      commonLabels,
      commonAnnotations,
      namespaceOverride: "other",
      monitoring: { enabled: true, labels: { release: "b" } },
    });

    expect(objects).toHaveLength(13);
    for (const { apiVersion, metadata } of objects) {
      expect(metadata.labels).toMatchObject({
        ...commonLabels,
        "app.kubernetes.io/name": "function-wasm",
        "app.kubernetes.io/instance": "test",
      });
      expect(metadata.annotations).toEqual(commonAnnotations);
      expect(metadata.namespace).toBe(
        /^(?:pkg|admissionregistration)\./u.test(apiVersion)
          ? undefined
          : "other",
      );
    }
    expect(JSON.stringify(objects)).not.toContain("crossplane-system");
    expect(find("PodMonitor").metadata.labels.release).toBe("b");
    expect(podMetadata.labels).toEqual(commonLabels);
    expect(Object.keys(podMetadata.annotations)).toEqual(["checksum/files"]);
  });

  it.each([
    [NULL_IDS, "the IDs are set to null"],
    [{ openshift: ON }, "openshift.enabled is true"],
  ])("lets OpenShift assign the user and group IDs when $1", (values) => {
    const rendered = render({
      ...EVERY_OBJECT,
      ...values,
      cache: { persistence: { existingClaim: "a", artifactKeySecret: "b" } },
    });

    expect(JSON.stringify(rendered.objects)).not.toMatch(
      /runAsUser|runAsGroup|fsGroup/u,
    );
    // Crossplane would replace a missing securityContext with one that runs as user 2000.
    for (const context of securityContexts(rendered))
      expect(context.runAsNonRoot).toBe(true);
    expect(rendered.pod.volumes).toContainEqual({
      name: "artifact-key",
      secret: { secretName: "b", defaultMode: 0o444 },
    });
  });

  it("allows OpenShift's DNS in the NetworkPolicy", () => {
    const { find } = render({ openshift: ON, networkPolicy: ON });

    expect(JSON.stringify(find("NetworkPolicy").spec.egress)).toMatch(
      /openshift-dns.*5353/u,
    );
  });

  it("runs every container as the pod's user", () => {
    const podSecurityContext = { runAsUser: 1_000_680_000, runAsGroup: 0 };

    const contexts = securityContexts(
      render({ ...EVERY_OBJECT, podSecurityContext }),
    );

    expect(contexts).toMatchObject(Array(4).fill(podSecurityContext));
  });

  it("prefers a different node for each replica", () => {
    expect(render({ name: "wasm" }).pod.topologySpreadConstraints).toEqual([
      {
        maxSkew: 1,
        topologyKey: "kubernetes.io/hostname",
        whenUnsatisfiable: "ScheduleAnyway",
        labelSelector: {
          matchLabels: { "pkg.crossplane.io/function": "wasm" },
        },
        matchLabelKeys: ["pod-template-hash"],
      },
    ]);
  });

  it("passes pod settings through, and adds a default labelSelector to topology spread constraints", () => {
    const settings = {
      runtimeClassName: "gvisor",
      priorityClassName: "high",
      hostAliases: [{ ip: "192.0.2.1", hostnames: ["a"] }],
      dnsConfig: { options: [{ name: "ndots", value: "2" }] },
    };
    const spread = {
      maxSkew: 1,
      topologyKey: "a",
      whenUnsatisfiable: "DoNotSchedule",
    };
    const own = {
      ...spread,
      topologyKey: "b",
      labelSelector: { matchLabels: { a: "b" } },
    };

    const { find, pod } = render({
      ...settings,
      topologySpreadConstraints: [spread, own],
      serviceAccount: { create: false, name: "existing" },
      packagePullPolicy: "Always",
    });

    expect(pod).toMatchObject({ ...settings, serviceAccountName: "existing" });
    expect(pod.topologySpreadConstraints).toEqual([
      {
        ...spread,
        labelSelector: {
          matchLabels: { "pkg.crossplane.io/function": "function-wasm" },
        },
      },
      own,
    ]);
    expect(find("ServiceAccount")).toBeUndefined();
    expect(find("Function").spec.packagePullPolicy).toBe("Always");
  });
});
