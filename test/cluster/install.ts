/** Builds the package, and installs, upgrades and uninstalls its Helm chart under Pod Security `restricted`. */
import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";

import { textOf } from "../support/committed-files.js";
import { run } from "./command.js";
import { kubectl, kubectlEnv, list, waitFor } from "./kubectl.js";
import { type Options, runOptions } from "./options.js";
import { inWorkspace } from "./workspace.js";

const NAMESPACE = ["--namespace", "crossplane-system"];
export const RELEASE = "function-wasm-cluster-test";
/** The release of a second installation, which a test file installs and uninstalls. */
export const SECOND = "function-wasm-cluster-test-second";
const VALUES = ["charts/function-wasm", "--values", "-"];
const CHART = [RELEASE, ...VALUES];
/** Four replicas and a rollout must fit on a two-core node. */
const RESOURCES = { requests: { cpu: "100m" } };
const ENFORCE = "pod-security.kubernetes.io/enforce";
const FIRST_NAME = "function-wasm";

const functionNamed = (name: string) => ({
  apiVersion: "pkg.crossplane.io/v1",
  kind: "Function",
  metadata: { name },
});

/**
 * Enforces Pod Security `restricted` in Crossplane's namespace. Returns a function that restores
 * the previous level.
 */
export function restrictPods(): () => void {
  const namespace = ["namespace", "crossplane-system"];
  const { metadata } = JSON.parse(kubectl(["get", ...namespace, "-o", "json"]));
  const before = metadata.labels[ENFORCE];
  const label = (text: string) =>
    void kubectl(["label", "--overwrite", ...namespace, text]);
  label(`${ENFORCE}=restricted`);
  return () =>
    label(before === undefined ? `${ENFORCE}-` : `${ENFORCE}=${before}`);
}

/** Installs with the chart's defaults, then upgrades to the values that the tests need. */
export async function installFunction(options: Options): Promise<void> {
  const base = {
    package: options.packageRef ?? publishPackage(options),
    resources: RESOURCES,
  };
  runWaitCommand(helm(["install", ...CHART], base));

  helm(["upgrade", ...CHART], {
    ...base,
    args: registryFlags(options),
    policy: textOf("examples/package/policy.cedar"),
    admissionPolicy: { enabled: true },
    recording: { enabled: true },
    serviceAccount: { annotations: { "example.org/role": "test" } },
    podDisruptionBudget: { enabled: true },
    // The registry may use any port.
    networkPolicy: { enabled: true, egress: [{}] },
  });
  await waitForPods((pod) => pod.includes("--record-dir"));
}

/** Runs the wait command in the chart's notes. Throws if it fails. */
export function runWaitCommand(notes: string, rolloutTimeout = "5m"): void {
  const [command] = /^ {2}kubectl wait.*(?:\n .*)*/mu.exec(notes);
  const script = command.replace(
    "status --timeout 5m",
    `status --timeout ${rolloutTimeout}`,
  );
  run("sh", ["-c", script], { env: kubectlEnv() });
}

/** Upgrades the release to another `moduleFromProfile`, which restarts its pods. */
export async function setModuleFromProfile(
  profile: "restricted" | "",
): Promise<void> {
  helm(["upgrade", ...CHART, "--reuse-values"], { moduleFromProfile: profile });
  await waitForPods(
    (pod) => pod.includes("--module-from-profile") === (profile !== ""),
  );
}

/** Upgrades the release to another `peers.enabled`, and waits until the old pods are gone. */
export async function setPeers(enabled: boolean): Promise<void> {
  helm(["upgrade", ...CHART, "--reuse-values"], { peers: { enabled } });
  await waitForPods((pod) => pod.includes("--peers") === enabled);
}

/**
 * Upgrades the release to other `admissionPolicy.kinds`, by default the chart's. No pod restarts.
 * With `--reuse-values`, null would keep the previous list.
 */
export function setAdmissionKinds(kinds = ["core/ConfigMap"]): void {
  helm(["upgrade", ...CHART, "--reuse-values"], { admissionPolicy: { kinds } });
}

/** Installs the first release's package again with other values, and returns Helm's output. */
export async function installSecond(values: { name: string }): Promise<string> {
  const [first] = list(
    "functions.pkg",
    `--field-selector=metadata.name=${FIRST_NAME}`,
  );
  const output = helm(["install", SECOND, ...VALUES], {
    package: first.spec.package,
    resources: RESOURCES,
    args: registryFlags(runOptions()),
    ...values,
  });
  await waitForPods(() => true, values.name);
  return output;
}

function registryFlags({ insecureHost }: Options): string[] {
  return insecureHost ? [`--insecure-registry=${insecureHost}`] : [];
}

/** @param isUpgraded receives a pod as JSON */
export async function waitForPods(
  isUpgraded: (pod: string) => boolean,
  name = FIRST_NAME,
): Promise<void> {
  await until("two upgraded pods are ready", () => {
    const pods = functionPods(name).map((pod) => JSON.stringify(pod));
    return pods.length === 2 && pods.every(isUpgraded);
  });
  kubectl([
    "wait",
    ...NAMESPACE,
    "--for=condition=Ready",
    "--timeout=5m",
    "pods",
    selectorOf(name),
  ]);
  waitFor("Healthy", functionNamed(name));
}

/** Uninstalls a release, if it exists, and waits until Crossplane has removed its pods. */
export async function uninstallFunction(release = RELEASE): Promise<void> {
  if (!helm(["list", "--short"]).split("\n").includes(release)) return;
  const { name } = JSON.parse(
    helm(["get", "values", release, "--all", "--output=json"]),
  );
  helm(["uninstall", release, "--wait"]);
  await until(
    "the function's pods are deleted",
    () => functionPods(name).length === 0,
  );
}

function selectorOf(name: string): string {
  return `--selector=pkg.crossplane.io/function=${name}`;
}

export function functionPods(name = FIRST_NAME) {
  return list("pods", ...NAMESPACE, selectorOf(name));
}

/**
 * The value of one series at a pod's /metrics.
 * @param series its name and labels, in the exposition format
 */
export function metricOf(pod: string, series: string): number {
  const path = `/api/v1/namespaces/crossplane-system/pods/${pod}:8080/proxy/metrics`;
  const lines = kubectl(["get", "--raw", path]).split("\n");
  const line = lines.find((one) => one.startsWith(`${series} `));
  if (line === undefined) throw new Error(`${pod} has no series ${series}`);
  return Number(line.slice(series.length));
}

export function helm(args: readonly string[], values?: object): string {
  return run("helm", [...args, ...NAMESPACE], {
    env: kubectlEnv(),
    input: JSON.stringify(values) ?? "",
  });
}

async function until(what: string, isDone: () => boolean): Promise<void> {
  for (let seconds = 0; !isDone(); seconds += 1) {
    if (seconds === 300) throw new Error(`timed out waiting until ${what}`);
    await delay(1_000);
  }
}

function publishPackage({ registry, insecureHost }: Options): string {
  const image = inWorkspace("image.tar");
  const layout = inWorkspace("layout");
  const digest = inWorkspace("digest");
  const ref = `${registry}/function-wasm:cluster-test`;
  run(process.execPath, ["scripts/build-image.mjs", "--output", image]);
  run(process.execPath, [
    "scripts/build-xpkg.mjs",
    "--image",
    image,
    "--oci-layout",
    layout,
    "--output",
    inWorkspace("function-wasm.xpkg"),
  ]);
  run("skopeo", [
    "copy",
    "--all",
    "--digestfile",
    digest,
    `--dest-tls-verify=${String(insecureHost === undefined)}`,
    `oci:${layout}`,
    `docker://${ref}`,
  ]);
  return `${ref}@${readFileSync(digest, "utf8")}`;
}
