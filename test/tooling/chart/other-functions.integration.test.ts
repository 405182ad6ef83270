/** The chart's check of the cluster's other Functions, against an API server that lists them. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";

import { describe, expect, it, onTestFinished } from "vitest";

import { project } from "../../support/harness/workspace.js";
import { missingTool } from "../../support/tools.js";
import { CHART, PACKAGE, render } from "./helm.js";

const FUNCTIONS = "/apis/pkg.crossplane.io/v1/functions";

/** The discovery documents for the kinds that the chart renders, by path. */
function discovery() {
  const byVersion = Map.groupBy(render().objects, (one) => one.apiVersion);
  const documents = {
    "/version": { major: "1", minor: "35", gitVersion: "v1.35.0" },
    "/api": { versions: ["v1"] },
  };
  for (const [groupVersion, objects] of byVersion)
    documents[`/${groupVersion === "v1" ? "api" : "apis"}/${groupVersion}`] = {
      groupVersion,
      resources: objects.map(({ kind, metadata }) => ({
        kind,
        name: `${kind.toLowerCase()}s`,
        namespaced: "namespace" in metadata,
        verbs: ["list"],
      })),
    };
  const versions = ["v1", "v1beta1"].map((version) => ({
    groupVersion: `pkg.crossplane.io/${version}`,
    version,
  }));
  return {
    ...documents,
    "/apis": { groups: [{ name: "pkg.crossplane.io", versions }] },
  };
}

async function renderBeside(spec: object | undefined): Promise<string> {
  const type = { apiVersion: "pkg.crossplane.io/v1", kind: "Function" };
  const items = [{ ...type, metadata: { name: "other" }, spec }];
  const documents = {
    ...discovery(),
    [FUNCTIONS]: { ...type, kind: "FunctionList", items },
  };
  const api = createServer(({ url }, response) => {
    const body = documents[url.split("?")[0]];
    response.writeHead(body ? 200 : 404, {
      "content-type": "application/json",
    });
    response.end(JSON.stringify(body ?? {}));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void api.close());
  await once(api, "listening");
  const server = `http://127.0.0.1:${api.address().port}`;
  const { dir } = project({
    kubeconfig: {
      "current-context": "test",
      clusters: [{ name: "test", cluster: { server } }],
      contexts: [{ name: "test", context: { cluster: "test" } }],
    },
  });

  const { stdout } = await promisify(execFile)(
    "helm",
    [
      "template",
      "test",
      CHART,
      `--set=package=${PACKAGE}`,
      "--dry-run=server",
      "--disable-openapi-validation",
      `--kubeconfig=${join(dir, "kubeconfig")}`,
      "--api-versions=pkg.crossplane.io/v1/Function",
    ],
    { env: { ...process.env, KUBECACHEDIR: dir } },
  );
  return stdout;
}

describe.skipIf(missingTool("helm"))("chart: another Function", () => {
  it.each([
    { name: "from another repository", spec: { package: "example.org/a:v1" } },
    { name: "without a package", spec: { skipDependencyResolution: false } },
    { name: "with a null package", spec: { package: null } },
    { name: "without a spec", spec: undefined },
  ])("$name does not stop the chart", async ({ spec }) => {
    expect(await renderBeside(spec)).toContain("kind: Function");
  });

  it("from the same repository is refused", async () => {
    await expect(
      renderBeside({ package: "registry.example.org/function-wasm:v1" }),
    ).rejects.toThrow("skipDependencyResolution: found false");
  });
});
