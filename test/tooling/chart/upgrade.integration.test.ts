/** The pod after `helm upgrade`, which Crossplane applies to the Deployment as a JSON merge patch. */
import { isDeepStrictEqual } from "node:util";

import { describe, expect, it } from "vitest";

import { textOf } from "../../support/committed-files.js";
import { missingTool } from "../../support/tools.js";
import { render } from "./helm.js";

const cache = { persistence: { existingClaim: "a", artifactKeySecret: "b" } };
const credentialHelper = { name: "a", image: "a", registries: ["a"] };

/** Maps are merged and lists replaced. Go omits an empty list from the patch, so the old one stays. */
function mergePatch(old, patch) {
  if (patch?.length === 0) return old;
  if (patch?.constructor !== Object) return patch ?? old;
  const merged = { ...old };
  for (const [key, value] of Object.entries(patch))
    merged[key] = mergePatch(merged[key], value);
  return merged;
}

describe.skipIf(missingTool("helm"))("chart: upgrade", () => {
  it("leaves no stale container or volume after an upgrade between any two feature sets", () => {
    const pods = [
      {},
      { peers: { enabled: false } },
      { credentialHelper, files: { a: "1" }, recording: { enabled: true } },
      { cache },
      { cache, credentialHelper },
    ].map((values) => render(values).pod);

    for (const after of pods) {
      const { containers, initContainers, volumes } = after;
      const names = ["tls-server-certs", ...volumes.map(({ name }) => name)];
      for (const { volumeMounts } of [...initContainers, ...containers])
        for (const { name } of volumeMounts) expect(names).toContain(name);
      for (const before of pods)
        expect(mergePatch(before, after)).toMatchObject({
          containers,
          initContainers,
          volumes,
        });
    }
  });

  it("leaves no stale localhostProfile after the seccomp or AppArmor profile type changes", () => {
    const profile = { type: "Localhost", localhostProfile: "a" };
    const podSecurityContext = {
      seccompProfile: profile,
      appArmorProfile: profile,
    };
    const before = render({ podSecurityContext }).pod;

    for (const container of [...before.initContainers, ...before.containers])
      expect(container.securityContext).toMatchObject(podSecurityContext);
    expect(JSON.stringify(mergePatch(before, render().pod))).not.toMatch(
      /localhost/iu,
    );
  });

  it("documents every pod field that remains on the Deployment after its value is removed", () => {
    const before = render({
      nodeSelector: { a: "b" },
      tolerations: [{ operator: "Exists" }],
      affinity: { nodeAffinity: {} },
      runtimeClassName: "a",
      priorityClassName: "a",
      hostAliases: [{ ip: "192.0.2.1" }],
      dnsConfig: { searches: ["a"] },
      topologySpreadConstraints: [
        { maxSkew: 1, topologyKey: "a", whenUnsatisfiable: "DoNotSchedule" },
      ],
      securityContext: { runAsUser: 1 },
      extraEnv: [{ name: "A" }],
    }).pod;
    const after = render().pod;
    const [section] =
      /### Settings that remain\n.*?\n#/su.exec(textOf("docs/restarts.md")) ??
      [];

    const leftovers = Object.entries(mergePatch(before, after))
      .filter(([field, value]) => !isDeepStrictEqual(value, after[field]))
      .map(([field]) => field);

    expect(leftovers).toHaveLength(7);
    for (const field of leftovers) expect(section).toContain(`\`${field}\``);
  });
});
