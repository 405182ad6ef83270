/** Changes values and rolls back with the commands of docs/restarts.md, and checks what the XRs then do. */
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { parse, stringify } from "yaml";

import { codeBlock } from "../support/code-blocks.js";
import { root } from "../support/committed-files.js";
import { run } from "./command.js";
import { API_VERSION, define } from "./definitions.js";
import {
  functionPods,
  helm,
  metricOf,
  RELEASE,
  runWaitCommand,
  waitForPods,
} from "./install.js";
import {
  create,
  createNamespace,
  kubectl,
  kubectlEnv,
  list,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { inWorkspace } from "./workspace.js";

const NAMESPACE = "function-wasm-test-helm";
const VALUES = inWorkspace("values.yaml");
const GRANT =
  'permit (principal, action == Action::"spendCredential", resource);\n';
const RELOADS = 'function_wasm_policy_reloads_total{result="ok"}';
const TRUST = 'function_wasm_trust_last_reload_successful{file="cosign"}';
const { previousChart } = runOptions();

/** The release's values before this file's tests, and the few that those start from. */
let original;
let base;

/** Runs the page's code block that contains this text. */
function follow(text: string, edit = (script: string) => script): string {
  const script = codeBlock("docs/restarts.md", "sh", text)
    .replaceAll(/(?<=^helm [a-z ]+)function-wasm/gmu, RELEASE)
    .replace("charts/", `${root}/charts/`);
  return run("sh", ["-ec", edit(script)], {
    cwd: inWorkspace(),
    env: kubectlEnv(),
  });
}

/** Returns the notes. */
function applyValues(values: object): string {
  writeFileSync(VALUES, stringify({ ...base, ...values }));
  return follow("helm upgrade");
}

const rollBack = () => runWaitCommand(follow("helm rollback"));

const readyPods = () =>
  functionPods()
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .filter(({ status }) =>
      status.conditions?.some(
        (one) => one.type === "Ready" && one.status === "True",
      ),
    )
    .map(({ metadata }) => metadata.name);

/** Runs a change, and waits until the pods from before it have reloaded their policy. */
async function withReload(change: () => void): Promise<void> {
  const before = readyPods().map((pod) => [pod, metricOf(pod, RELOADS)]);
  expect(before).toHaveLength(2);
  change();
  for (const [pod, count] of before)
    await expect.poll(() => metricOf(pod, RELOADS)).toBeGreaterThan(count);
}

/** Changes an XR, and waits for this result of a later reconcile: `Synced`, or part of an error. */
async function expectReconcile(kind: string, result: string): Promise<void> {
  const patch = JSON.stringify({ spec: { script: { nonce: randomUUID() } } });
  kubectl(["patch", kind, "app", "-n", NAMESPACE, "--type=merge", "-p", patch]);
  await vi.waitFor(
    () => {
      const [{ metadata, status }] = list(kind, "-n", NAMESPACE);
      const synced = status?.conditions?.find(({ type }) => type === "Synced");
      expect(synced?.observedGeneration).toBe(metadata.generation);
      expect(synced.status === "True" ? "Synced" : synced.message).toContain(
        result,
      );
    },
    { timeout: 180_000, interval: 1_000 },
  );
}

function publicKey(...type): string {
  return generateKeyPairSync(...type).publicKey.export({
    type: "spki",
    format: "pem",
  });
}

await publishModules("plain", "with-credential");

beforeAll(() => {
  follow("helm get values");
  original = parse(readFileSync(VALUES, "utf8"));
  base = {
    package: original.package,
    resources: original.resources,
    args: original.args,
  };
  runWaitCommand(applyValues({}));

  const secretRef = { namespace: NAMESPACE, name: "api" };
  const credentials = [{ name: "api", source: "Secret", secretRef }];
  define("PlainApp", "Namespaced", [stepOf("plain")]);
  define("GrantedApp", "Namespaced", [
    { ...stepOf("with-credential"), credentials },
  ]);
  createNamespace(NAMESPACE);
  create({
    apiVersion: "v1",
    kind: "Secret",
    metadata: secretRef,
    stringData: { token: "hunter2" },
  });
  for (const kind of ["PlainApp", "GrantedApp"])
    create({
      apiVersion: API_VERSION,
      kind,
      metadata: { name: "app", namespace: NAMESPACE },
      spec: {},
    });
});
afterAll(async () => {
  runWaitCommand(applyValues(original));
  await waitForPods(() => true);
  // Crossplane must have found the new pods before the next file starts.
  await expectReconcile("plainapp", "Synced");
  kubectl(["delete", "namespace", NAMESPACE, "--timeout", "5m"]);
});

describe("a Helm change", () => {
  it("ends a grant in the running pods after a rollback to the default policy", async () => {
    await withReload(() => applyValues({ policy: GRANT }));
    await expectReconcile("grantedapp", "Synced");

    await withReload(rollBack);

    await expectReconcile("grantedapp", "operator policy");
    await expectReconcile("plainapp", "Synced");
  });

  it("keeps XRs Synced if the pods for signatures do not start, and fails the wait command", async () => {
    await withReload(() => {
      const notes = applyValues({
        signatures: { publicKeys: publicKey("ed25519") },
      });
      expect(() => runWaitCommand(notes, "15s")).toThrow("timed out");
    });
    await expectReconcile("plainapp", "Synced");

    await withReload(rollBack);

    await expectReconcile("plainapp", "Synced");
  });

  it("shows a stuck rollout under GitOps, and recovers when the values are reverted", async () => {
    const checkRollout = (timeout: string) =>
      follow("kubectl rollout status", (script) =>
        script.replace("5m", timeout),
      );
    const pods = readyPods();
    const trust = () => pods.map((pod) => metricOf(pod, TRUST));

    await withReload(() =>
      applyValues({ signatures: { publicKeys: publicKey("ed25519") } }),
    );

    await expect.poll(() => functionPods().length).toBeGreaterThan(2);
    expect(() => checkRollout("5s")).toThrow("timed out");
    expect(trust()).toEqual([0, 0]);

    await withReload(() => applyValues({}));

    checkRollout("5m");
    expect(trust()).toEqual([1, 1]);
    await expectReconcile("plainapp", "Synced");
  });

  it("removes the flags and keys of values that are deleted from the file", async () => {
    runWaitCommand(
      applyValues({
        signatures: { publicKeys: publicKey("ec", { namedCurve: "P-256" }) },
        compiledCode: { publicKeys: publicKey("ed25519") },
        ownRepositories: [runOptions().registry],
      }),
    );
    await expectReconcile("plainapp", "no cosign signature");

    runWaitCommand(applyValues({}));

    await expectReconcile("plainapp", "Synced");
    const live = list("deployments,configmaps", "-n", "crossplane-system");
    expect(JSON.stringify(live)).not.toMatch(
      /--cosign|--compiled-code|--own-repository|PUBLIC KEY/u,
    );
  });

  it("fails the wait command while no pod can be created, until the setting is removed", () => {
    const failed = applyValues({ runtimeClassName: "misspelled" });
    expect(() => runWaitCommand(failed, "5s")).toThrow("timed out");

    const notes = follow("helm rollback");
    follow("nodeSelector", (script) =>
      script.replace('"nodeSelector":{"pool":null}', '"runtimeClassName":null'),
    );

    runWaitCommand(notes);
  });

  it("removes packagePullSecrets for good with the page's patches", async () => {
    const name = "function-wasm-test-pull";
    const holders = () =>
      list(
        "functionrevisions,serviceaccounts,deployments",
        "-n",
        "crossplane-system",
      )
        .filter((object) => JSON.stringify(object).includes(name))
        .filter((object) => JSON.stringify(object).includes(currentRevision()))
        .map(({ kind }) => kind);
    applyValues({ packagePullSecrets: [name] });
    await expect.poll(holders).toContain("Deployment");
    runWaitCommand(applyValues({}));

    follow("patch functionrevision");

    // This change makes Crossplane write the Deployment again.
    runWaitCommand(applyValues({ revisionHistoryLimit: 3 }));
    expect(holders()).toEqual([]);
  });

  it.skipIf(previousChart === undefined)(
    "upgrades from the previous release and rolls back, and recreates no resource",
    async () => {
      const previous = parse(helm(["show", "values", previousChart])).package;
      const values = {
        policy: GRANT,
        compiledCode: { publicKeys: publicKey("ed25519") },
      };
      async function resourcesWith(image: string) {
        await waitForPods((pod) =>
          JSON.parse(pod).spec.containers[0].image.endsWith(
            image.split("@")[1],
          ),
        );
        for (const kind of ["plainapp", "grantedapp"])
          await expectReconcile(kind, "Synced");
        return list(
          "configmaps",
          "-n",
          NAMESPACE,
          "-l",
          "crossplane.io/composite",
        );
      }
      helm(["upgrade", RELEASE, previousChart, "--values", "-"], {
        ...base,
        ...values,
        package: previous,
      });
      const before = await resourcesWith(previous);
      expect(before).toHaveLength(2);

      runWaitCommand(applyValues(values));
      expect(await resourcesWith(base.package)).toEqual(before);

      rollBack();
      expect(await resourcesWith(previous)).toEqual(before);
    },
  );
});

function currentRevision(): string {
  const path = "jsonpath={.status.currentRevision}";
  return kubectl(["get", "function.pkg/function-wasm", "-o", path]);
}
