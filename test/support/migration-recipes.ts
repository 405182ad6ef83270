/** The parts of docs/migration-recipes.md and docs/call-an-api.md that do not depend on the function's language. */
import { expect } from "vitest";
import { parse } from "yaml";

import { codeBlock } from "./code-blocks.js";
import { CLI } from "./harness/command.js";

/** The page's first code block that contains the text. */
export const recipe = (language: string, text: string) =>
  codeBlock("docs/migration-recipes.md", language, text);

/** The same for the guide that reads a credential. */
export const credentialGuide = (language: string, text: string) =>
  codeBlock("docs/call-an-api.md", language, text);

const list = (...items: object[]) => ({
  apiVersion: "v1",
  kind: "List",
  items,
});

const secret = (name: string, stringData: object) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name, namespace: "crossplane-system" },
  stringData,
});

const storageClass = (name: string, tier: string) => ({
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: { name, labels: { tier } },
});

const xrIn = (namespace: string) => ({
  apiVersion: "example.org/v1",
  kind: "App",
  metadata: { name: "shop", namespace },
});

/** What a user exports from the cluster, and the operator policy. */
export const RECIPE_FILES = {
  "xr.yaml": xrIn("team-a"),
  "xr-in-missing-namespace.yaml": xrIn("deleted"),
  "required.yaml": list(
    {
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name: "team-a", labels: { owner: "payments" } },
    },
    storageClass("hdd", "slow"),
    storageClass("nvme", "fast"),
    storageClass("ssd", "fast"),
  ),
  "secrets.yaml": list(
    secret("cmdb", { token: "hunter2" }),
    secret("aws", { accessKeyId: "AKIDEXAMPLE", secretAccessKey: "hunter2" }),
  ),
  "policy.cedar": `
permit (principal, action in [Action::"spendCredential", Action::"setEnv", Action::"grantEgress"], resource);
permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };`,
};

export const RECIPE_FLAGS =
  "--required-resources required.yaml --function-credentials secrets.yaml --sandbox-policy-file policy.cedar";

/** A Composition whose step has the guide's credential, and runs the module in `out/`. */
export function recipeComposition(path: string) {
  const step = {
    step: "recipes",
    functionRef: { name: "function-wasm" },
    ...parse(credentialGuide("yaml", "secretRef")),
    input: {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path, manifestPath: "wasmfn.yaml" },
    },
  };
  return {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "app" },
    spec: {
      compositeTypeRef: { apiVersion: "example.org/v1", kind: "App" },
      mode: "Pipeline",
      pipeline: [step],
    },
  };
}

/** Renders a function that reports what the first two recipes read. Returns the output. */
export async function expectReads(
  run: (command: string, exitCode?: number) => Promise<string>,
): Promise<string> {
  const render = (xr: string) =>
    `${CLI} render ${xr} composition.yaml --module-dir out --include-function-results ${RECIPE_FLAGS}`;

  expect(await run(render("xr-in-missing-namespace.yaml"), 1)).toContain(
    "the namespace does not exist",
  );
  const output = await run(render("xr.yaml"));
  expect(output).toContain("owner=payments classes=2 tokenLength=7");
  return output;
}
