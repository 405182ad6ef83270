import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { textOf } from "../support/committed-files.js";
import { kubectl } from "./kubectl.js";

/**
 * Submits a pod to the API server for admission in Crossplane's namespace, where main.ts enforces
 * Pod Security `restricted`.
 */
function admit(spec: object): string {
  return kubectl(["create", "--dry-run=server", "-f", "-"], {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "probe", namespace: "crossplane-system" },
    spec: { ...spec, serviceAccountName: "default" },
  });
}

describe("Pod Security restricted", () => {
  it("admits the CronJob of docs/cloud-registries.md, and only with its securityContext", () => {
    const yaml = textOf("examples/registries/ecr-login.yaml");
    const { spec } = parse(yaml).spec.jobTemplate.spec.template;

    expect(admit(spec)).toContain("created");
    expect(() => admit({ ...spec, securityContext: {} })).toThrow(
      "violates PodSecurity",
    );
  });
});
