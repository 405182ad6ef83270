/** Follows the procedures that replace the Function's TLS key. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { matchesGlob } from "node:path";

import { afterAll, beforeAll, expect, it } from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { textOf } from "../support/committed-files.js";
import { run } from "./command.js";
import { API_VERSION, define } from "./definitions.js";
import { functionPods, metricOf, setPeers, waitForPods } from "./install.js";
import {
  create,
  createNamespace,
  kubectl,
  kubectlEnv,
  list,
  waitFor,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { isSynced } from "./team.js";
import { inWorkspace } from "./workspace.js";

const NAMESPACE = "function-wasm-test-tls";
const SYSTEM = ["--namespace", "crossplane-system"];
const COMPILES = "function_wasm_module_compile_duration_seconds_count";
const XR = {
  apiVersion: API_VERSION,
  kind: "KeyedApp",
  metadata: { name: "app", namespace: NAMESPACE },
  spec: {},
};

await publishModules("plain");

const replaceKey = () =>
  run("sh", ["-ec", codeBlock("docs/tls.md", "sh", "tlsServerSecretName")], {
    env: kubectlEnv(),
  });

/** The Secret that the pods mount, found without the manual's method. */
function mountedSecret() {
  const { secret } = functionPods()[0].spec.volumes.find(
    ({ name }) => name === "tls-server-certs",
  );
  const selector = `--field-selector=metadata.name=${secret.secretName}`;
  return list("secrets", ...SYSTEM, selector)[0];
}

/** Edits the XR, and returns whether its last reconcile has succeeded since. */
function reconcile(): () => boolean {
  const patch = JSON.stringify({ spec: { script: { nonce: randomUUID() } } });
  kubectl(["patch", "--type=merge", "-p", patch, "-f", "-"], XR);
  return () => isSynced(list("keyedapps", "-n", NAMESPACE)[0]);
}

beforeAll(async () => {
  define("KeyedApp", "Namespaced", [stepOf("plain")]);
  createNamespace(NAMESPACE);
  create(XR);
  waitFor("Synced", XR);
});
afterAll(
  () => void kubectl(["delete", "namespace", NAMESPACE, "--wait=false"]),
);

it("the purge after a sandbox escape replaces the key, and no pod inherits code", async () => {
  const exposed = mountedSecret().data["tls.key"];

  await setPeers(false);
  replaceKey();
  await setPeers(true);

  expect(mountedSecret().data["tls.key"]).not.toBe(exposed);
  await expect.poll(reconcile()).toBe(true);
  const compiles = functionPods().map(({ metadata }) =>
    metricOf(metadata.name, COMPILES),
  );
  expect(Math.max(...compiles)).toBeGreaterThan(0);
});

it("a restore excludes the TLS Secret, and recovers if it was restored with another CA", async () => {
  const { name } = mountedSecret().metadata;
  const [, excluded] = /Exclude the Secrets `(.+?)`/u.exec(
    textOf("docs/backup.md"),
  );
  expect(matchesGlob(name, excluded)).toBe(true);
  const [key, certificate] = ["old.key", "old.crt"].map((file) =>
    inWorkspace(file),
  );
  run("openssl", [
    "req",
    "-x509",
    "-newkey",
    "rsa:2048",
    "-nodes",
    "-subj",
    "/CN=old",
    "-keyout",
    key,
    "-out",
    certificate,
  ]);
  const [keyPem, pem] = [key, certificate].map((file) =>
    readFileSync(file, "utf8"),
  );
  const stringData = { "ca.crt": pem, "tls.crt": pem, "tls.key": keyPem };

  kubectl([
    "patch",
    "secret",
    name,
    ...SYSTEM,
    "-p",
    JSON.stringify({ stringData }),
  ]);
  kubectl([
    "delete",
    "pods",
    ...SYSTEM,
    ...functionPods().map(({ metadata }) => metadata.name),
  ]);
  await waitForPods(() => true);
  const hasRecovered = reconcile();
  const logs = () =>
    functionPods()
      .map(({ metadata }) => kubectl(["logs", metadata.name, ...SYSTEM]))
      .join("");
  await expect.poll(logs).toContain("client refused");
  expect(hasRecovered()).toBe(false);

  replaceKey();

  await expect.poll(hasRecovered, { timeout: 300_000 }).toBe(true);
});
