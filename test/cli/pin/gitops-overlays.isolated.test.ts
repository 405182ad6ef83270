import { expect, it, vi } from "vitest";

import { readYaml } from "../../../src/cli/files/yaml/yaml.js";
import { readGitOpsOverlays } from "../../../src/cli/pin/gitops-overlays.js";
import { project } from "../../support/harness/workspace.js";

vi.mock("../../../src/cli/files/yaml/yaml.js", { spy: true });

it.each([
  ["annotations: {argocd.argoproj.io/sync-wave: '1'}", 0],
  ["labels: {kustomize.toolkit.fluxcd.io/name: apps}", 0],
  ["annotations: {example.org/id: 'shop:argoproj.io/Rollout:a/b'}", 0],
  ["apiVersion: argoproj.io/v1alpha1", 1],
  ['{"apiVersion":"kustomize.toolkit.fluxcd.io/v1"}', 1],
  ["apiVersion: helm.toolkit.fluxcd.io/{{ .Values.version }}", 1],
])("parses a file with %s %i times", async (text, times) => {
  const { dir } = project({ "a.yaml": text });
  vi.mocked(readYaml).mockClear();

  await readGitOpsOverlays(`${dir}/a.yaml`, dir);

  expect(readYaml).toHaveBeenCalledTimes(times);
});
