/** Follows docs/migration.md from a running container to a module. */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";

import { expect, it } from "vitest";
import { stringify } from "yaml";

import { layerOf, withLayer } from "../../scripts/lib/xpkg/image.mjs";
import { codeBlock } from "../support/code-blocks.js";
import { root } from "../support/committed-files.js";
import { CLI } from "../support/harness/command.js";
import { migrationCommands } from "../support/migration-guide.js";
import { smallImage } from "../tooling/scripts/xpkg-images.js";
import { run } from "./command.js";
import { API_VERSION, compositionManifest, define } from "./definitions.js";
import {
  create,
  createNamespace,
  kubectl,
  kubectlEnv,
  list,
  waitFor,
} from "./kubectl.js";
import { runOptions } from "./options.js";
import { pushPackage } from "./packages.js";
import { inWorkspace } from "./workspace.js";

const NAMESPACE = "function-wasm-test-migration";
const FUNCTION = { name: "function-hello" };
const XR = {
  apiVersion: API_VERSION,
  kind: "MovedApp",
  metadata: { name: "shop", namespace: NAMESPACE },
  spec: {},
};
const DIR = inWorkspace(FUNCTION.name);

/** A simulated kubelet gives each pod its addresses in variables, and always probes it. */
const ADDRESS_GO = `package main

import (
	"net/http"
	"os"
)

func init() {
	if address := os.Getenv("ADDRESS"); address != "" {
		os.Args = append(os.Args, "--address="+address)
		ready := func(http.ResponseWriter, *http.Request) {}
		go http.ListenAndServe(os.Getenv("HEALTH_ADDRESS"), http.HandlerFunc(ready))
	}
}
`;

function sh(script: string): string {
  const env = { ...kubectlEnv(), INSECURE_REGISTRY: runOptions().insecureHost };
  return run("sh", ["-ec", script], { cwd: DIR, env });
}

/** Installs examples/go as an ordinary Function. */
function installContainer(): void {
  cpSync(`${root}/examples/go`, DIR, { recursive: true });
  rmSync(`${DIR}/wasmfn.yaml`);
  writeFileSync(`${DIR}/address.go`, ADDRESS_GO);
  sh("CGO_ENABLED=0 GOOS=linux go build -o ../container .");
  const bytes = readFileSync(inWorkspace("container"));
  const layer = layerOf([{ path: "function", mode: 0o755, bytes }]);
  const base = smallImage(sh("go env GOARCH").trim());
  const image = withLayer(base, layer, "test", { Entrypoint: ["/function"] });
  const fields = { kind: "Function", metadata: FUNCTION };
  const meta = stringify({
    apiVersion: "meta.pkg.crossplane.io/v1",
    ...fields,
  });
  const spec = {
    package: pushPackage("function-hello:v1.0.0", [meta], image),
    runtimeConfigRef: FUNCTION,
  };
  const fn = { apiVersion: "pkg.crossplane.io/v1", ...fields, spec };
  create(runtimeConfig(), fn);
  waitFor("Healthy", fn);
}

/** The namespace enforces Pod Security `restricted`. */
function runtimeConfig() {
  const container = {
    name: "package-runtime",
    securityContext: {
      allowPrivilegeEscalation: false,
      capabilities: { drop: ["ALL"] },
      seccompProfile: { type: "RuntimeDefault" },
    },
  };
  const template = { spec: { containers: [container] } };
  return {
    apiVersion: "pkg.crossplane.io/v1beta1",
    kind: "DeploymentRuntimeConfig",
    metadata: FUNCTION,
    spec: { deploymentTemplate: { spec: { selector: {}, template } } },
  };
}

/** The Function with which Crossplane has finished reconciling the XR, if any. */
function syncedWith(): string | undefined {
  const [{ metadata, spec, status }] = list("movedapps", "-n", NAMESPACE);
  const synced = status.conditions.find(({ type }) => type === "Synced");
  if (synced.status !== "True") return undefined;
  if (synced.observedGeneration !== metadata.generation) return undefined;
  const { name } = spec.crossplane.compositionRevisionRef;
  const path = "jsonpath={.spec.pipeline[0].functionRef.name}";
  return kubectl(["get", "compositionrevision", name, "-o", path]);
}

it("moves a function and returns with the guide's commands, and changes no resource", async () => {
  installContainer();
  const input = { apiVersion: API_VERSION, kind: "Input", greeting: "ahoy" };
  define(XR.kind, "Namespaced", [{ step: "a", functionRef: FUNCTION, input }]);
  createNamespace(NAMESPACE);
  create(XR);
  waitFor("Ready", XR);
  const composed = () =>
    list("configmaps", "-n", NAMESPACE, "-l", "crossplane.io/composite");
  const before = composed();
  expect(before).toMatchObject([{ data: { greeting: "ahoy, shop" } }]);

  const { rollback, ...commands } = migrationCommands({
    "function-wasm module": `${CLI} module`,
    xapp: "movedapp",
    "deployments,services": "configmaps",
    "out/function-hello.wasm": "out/*.wasm",
    "registry.example.org": runOptions().registry,
  });
  const original = compositionManifest("movedapp");
  const reaches = (name: string) =>
    expect.poll(syncedWith, { timeout: 600_000, interval: 3_000 }).toBe(name);

  const output = sh(`exec 2>&1\n${Object.values(commands).join("")}`);
  expect(output).toContain("2 of 2 the same");
  expect(output).toContain(`to roll back, run: ${rollback}`);
  await reaches("function-wasm");
  sh(rollback);
  await reaches(FUNCTION.name);
  sh(commands.apply);
  await reaches("function-wasm");
  kubectl(["apply", "--filename", "-"], original);
  await reaches(FUNCTION.name);

  // This includes the UID and the resource version.
  expect(composed()).toEqual(before);
}, 1_800_000);

it("repairs a Composition that was applied with its resourceVersion", () => {
  const original = compositionManifest("movedapp");
  const applyOriginal = () => kubectl(["apply", "--filename", "-"], original);
  sh(
    "kubectl get composition movedapp -o yaml | sed s/ahoy/hi/ | kubectl apply -f -",
  );
  expect(applyOriginal).toThrow("metadata.resourceVersion: Invalid value");

  const repair = codeBlock(
    "docs/upgrading.md",
    "sh",
    "last-applied-configuration",
  );
  sh(repair.replace("xapp", "movedapp"));
  applyOriginal();

  expect(compositionManifest("movedapp")).toEqual(original);
});
