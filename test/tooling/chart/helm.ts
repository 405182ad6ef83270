/** Renders the chart, and runs its pod as local processes with a directory for each volume. */
import { spawnSync } from "node:child_process";
import {
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { parseAllDocuments } from "yaml";

import { root } from "../../support/committed-files.js";
import type { Program, Programs } from "../../support/harness/programs.js";

export const CHART = join(root, "charts/function-wasm");
export const PACKAGE = `registry.example.org/function-wasm@sha256:${"a".repeat(64)}`;

interface Container {
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly env?: readonly {
    name: string;
    value: string;
    valueFrom?: { fieldRef: { fieldPath: string } };
  }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
}

/** @throws Error with helm's stderr */
export function helm(args: readonly string[], input = ""): string {
  const { status, stderr, stdout } = spawnSync("helm", args, {
    input,
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(stderr);
  return stdout;
}

export function template(values: object, chart = CHART): string {
  return helm(
    ["template", "test", chart, "--namespace=crossplane-system", "--values=-"],
    JSON.stringify(values),
  );
}

export function render(values: object = {}, chart = CHART) {
  return parseManifests(template({ package: PACKAGE, ...values }, chart));
}

export function parseManifests(text: string) {
  const objects = parseAllDocuments(text).map((one) => one.toJS());
  const find = (kind: string) => objects.find((one) => one.kind === kind);
  const pod = find("DeploymentRuntimeConfig").spec.deploymentTemplate.spec
    .template;
  return { objects, find, pod: pod.spec, podMetadata: pod.metadata };
}

/** The inputs that Crossplane and the cluster provide to a pod. */
export interface PodContext {
  readonly tlsKey?: string;
  readonly revision?: string;
  /** What the Function's Service resolves to, as `host:port`. By default it has no ready pods. */
  readonly peers?: string;
}

/** Updates a pod's volumes as the kubelet does. The volume of a missing ConfigMap keeps its files. */
export function syncVolumes(pod, objects, dir: string): void {
  for (const { name, configMap } of pod.volumes) {
    const volume = join(dir, name);
    mkdirSync(volume, { recursive: true });
    const source = objects.find(
      (one) =>
        one.kind === "ConfigMap" && one.metadata.name === configMap?.name,
    );
    if (source === undefined) continue;
    for (const file of readdirSync(volume))
      if (!(file in source.data)) rmSync(join(volume, file));
    for (const [file, text] of Object.entries<string>(source.data)) {
      writeFileSync(join(volume, ".new"), text);
      renameSync(join(volume, ".new"), join(volume, file));
    }
  }
}

/**
 * Fills the ConfigMap volumes and runs the init containers. Each volume is `<dir>/<volume name>`,
 * and `/usr/local/bin` of an init container's image is `<dir>/image`.
 * @returns a function that starts, or restarts, the runtime's container
 */
export function createPod(
  values: object,
  programs: Programs,
  dir = programs.dir(),
  { tlsKey = "a key", revision = "revision-1", peers = "" }: PodContext = {},
): () => Promise<Program> {
  const { objects, pod } = render(values);
  syncVolumes(pod, objects, dir);

  mkdirSync(join(dir, "tls-server-certs"), { recursive: true });
  writeFileSync(join(dir, "tls-server-certs/tls.key"), tlsKey);
  const fields = { "metadata.labels['pkg.crossplane.io/revision']": revision };

  /**
   * Maps each absolute container path to a local path. A path outside the container's mounts is an
   * error.
   */
  const localize = ({ volumeMounts }: Container, text: string) =>
    text.replace(/(?<=^|[="])\/[\w./-]+/gu, (path) => {
      if (path === "/nodejs/bin/node") return process.execPath;
      const mount = [
        ...volumeMounts,
        { name: "image", mountPath: "/usr/local/bin" },
      ].findLast(({ mountPath }) => `${path}/`.startsWith(`${mountPath}/`));
      if (mount === undefined) throw new Error(`${path} is not mounted`);
      return join(dir, mount.name, path.slice(mount.mountPath.length));
    });

  for (const init of (pod.initContainers ?? []) as Container[]) {
    const [program = "", ...args] = (init.command ?? []).map((one) =>
      localize(init, one),
    );
    const variables = (init.env ?? []).map(({ name, valueFrom }) => [
      name,
      fields[valueFrom?.fieldRef.fieldPath],
    ]);
    const { status, stderr } = spawnSync(program, args, {
      encoding: "utf8",
      env: { PATH: process.env["PATH"], ...Object.fromEntries(variables) },
    });
    if (status !== 0) throw new Error(`an init container failed: ${stderr}`);
  }
  const main: Container = pod.containers[0];
  const args = (main.args ?? []).map((arg) =>
    localize(main, arg)
      .replace(/^--peer-address=.*/u, "--peer-address=:0")
      .replace(/^--peers=.*/u, `--peers=${peers}`),
  );
  const env = (main.env ?? []).map(
    ({ name, value }) => `${name}=${localize(main, value)}`,
  );
  return () => programs.start(args, ["env", ...env]);
}
