/** Follows docs/migration.md from a running container to a module. */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";

import { expect, it } from "vitest";
import { parse, stringify } from "yaml";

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
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { pushPackage } from "./packages.js";
import { composedIn, isSynced, stepAdding } from "./team.js";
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
  // A module that was built in the clone would match the test's `out/*.wasm`.
  const filter = (path: string) => path !== `${root}/examples/go/out`;
  cpSync(`${root}/examples/go`, DIR, { recursive: true, filter });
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

/** The Function of step `a` with which Crossplane has finished reconciling the XR, if any. */
function syncedWith(): string | undefined {
  const [xr] = list("movedapps", "-n", NAMESPACE);
  if (!isSynced(xr)) return undefined;
  const { name } = xr.spec.crossplane.compositionRevisionRef;
  const path = 'jsonpath={.spec.pipeline[?(@.step=="a")].functionRef.name}';
  return kubectl(["get", "compositionrevision", name, "-o", path]);
}

const reaches = (name: string) =>
  expect.poll(syncedWith, { timeout: 600_000, interval: 3_000 }).toBe(name);

/** A comparison of these includes the UID and the resource version. */
const composed = () => composedIn(NAMESPACE);

/** Adds a step that composes a resource, and returns all resources once that exists. */
async function addColleaguesStep(name: string, index = "-") {
  const before = composed();
  const path = `/spec/pipeline/${index}`;
  const value = stepAdding(name, [name]);
  const patch = JSON.stringify([{ op: "add", path, value }]);
  kubectl(["patch", "composition", "movedapp", "--type=json", "-p", patch]);
  await expect.poll(composed).toHaveLength(before.length + 1);
  expect(composed()).toEqual(expect.arrayContaining(before));
  return composed();
}

const REFUSED = "The request is invalid";
const INPUT = { apiVersion: API_VERSION, kind: "Input", greeting: "ahoy" };
const STEP = { step: "a", functionRef: FUNCTION, input: INPUT };
const guide = migrationCommands({
  "function-wasm module": `${CLI} module`,
  xapp: "movedapp",
  "deployments,services": "configmaps",
  "out/function-hello.wasm": "out/*.wasm",
  "registry.example.org": runOptions().registry,
  "\\\n  --patch-file": "--patch-file",
});

await publishModules("replay-after");

it("moves a function and returns with the guide's commands, and changes no resource", async () => {
  installContainer();
  define(XR.kind, "Namespaced", [STEP]);
  createNamespace(NAMESPACE);
  create(XR);
  waitFor("Ready", XR);
  const before = composed();
  expect(before).toMatchObject([{ data: { greeting: "ahoy, shop" } }]);
  const original = compositionManifest("movedapp");

  const { apply, build, compare, exports, patch, push, rollback } = guide;
  const output = sh(`exec 2>&1\n${exports}${build}${compare}${push}${patch}`);
  expect(output).toContain("2 of 2 the same");
  expect(output).toContain(`run: ${patch}`);
  expect(output).toContain(`to roll back, run: ${rollback}`);
  await reaches("function-wasm");
  sh(rollback);
  await reaches(FUNCTION.name);

  const applyOld = `${apply.trim()}.before-function-hello\n`;
  sh(apply + applyOld + applyOld + apply + apply);
  await reaches("function-wasm");
  kubectl(["apply", "--filename", "-"], original);
  await reaches(FUNCTION.name);

  expect(composed()).toEqual(before);
}, 1_800_000);

it("keeps the steps that a colleague adds before the switch and before the rollback", async () => {
  const beforeSwitch = await addColleaguesStep("database");
  sh(guide.patch);
  await reaches("function-wasm");
  expect(composed()).toEqual(beforeSwitch);

  const beforeRollback = await addColleaguesStep("queue");
  sh(guide.rollback);
  await reaches(FUNCTION.name);
  expect(composed()).toEqual(beforeRollback);
});

it("refuses a rollback after the step has moved, and returns with the manual's commands", async () => {
  const follow = (text: string) =>
    sh(codeBlock("docs/publishing.md", "sh", text).replace("xapp", "movedapp"));
  function exportAndEdit(): void {
    follow("> current.yaml");
    const current = parse(readFileSync(`${DIR}/current.yaml`, "utf8"));
    current.spec.pipeline[1] = STEP;
    writeFileSync(`${DIR}/current.yaml`, stringify(current));
  }
  sh(guide.patch);
  await addColleaguesStep("network", "0");

  expect(() => sh(guide.rollback)).toThrow(REFUSED);
  exportAndEdit();
  const before = await addColleaguesStep("cache");
  expect(() => follow("kubectl replace")).toThrow("has been modified");
  exportAndEdit();
  follow("kubectl replace");
  kubectl(["apply", "--filename", "-"], compositionManifest("movedapp"));

  await reaches(FUNCTION.name);
  expect(composed()).toEqual(before);
});

it("pins an edited export, unless a colleague has changed the Composition since", async () => {
  const [ref, expectedDigest] =
    stepOf("replay-after").input.module.oci.ref.split("@");
  function pinExport(): string {
    const output =
      sh(`kubectl get composition movedapp -o yaml | sed 's/@sha256:[0-9a-f]*//' > pinned.yaml
      ${CLI} pin pinned.yaml 2>&1`);
    return /run: (kubectl patch .*)/u.exec(output)[1];
  }
  const stale = pinExport();
  const before = await addColleaguesStep("dns");

  expect(() => sh(stale)).toThrow(REFUSED);
  sh(pinExport());

  const { pipeline } = compositionManifest("movedapp").spec;
  expect(pipeline.at(-1)).toMatchObject({
    step: "dns",
    input: { module: { oci: { ref, expectedDigest } } },
  });
  await reaches(FUNCTION.name);
  expect(composed()).toEqual(before);
});

it("repairs a Composition that was applied with its resourceVersion", () => {
  const original = compositionManifest("movedapp");
  const applyOriginal = () => kubectl(["apply", "--filename", "-"], original);
  sh(
    "kubectl get composition movedapp -o yaml | sed s/ahoy/hi/ | kubectl apply -f -",
  );
  expect(applyOriginal).toThrow("metadata.resourceVersion: Invalid value");

  const repair = codeBlock(
    "docs/publishing.md",
    "sh",
    "kubectl annotate composition/xapp",
  );
  sh(repair.replace("xapp", "movedapp"));
  applyOriginal();

  expect(compositionManifest("movedapp")).toEqual(original);
});
