import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { basename, join } from "node:path";

import { createMount } from "../mount.js";
import type { Registries } from "./registries.js";

/** The configuration that all pods share. */
export interface Installation {
  readonly dir: string;
  readonly program: string;
  readonly flags: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Replaces the cosign key. */
  trust(publicKey: string): Promise<void>;
}

/** Holds about a week of the test's small releases, as the chart's size does of real ones. */
const CACHE_MB = 7;
const REPLACED_FLAGS = /^--(?:cache-dir|max-cache-size|peer-address|peers)=/u;
const POLICY =
  'permit (principal, action in [Action::"requireSignature", Action::"spendCredential"], resource);';
/** The variables of the image and the kubelet, and the chart's memory limit. */
const ENV = {
  NODE_ENV: "production",
  UV_THREADPOOL_SIZE: "16",
  KUBERNETES_SERVICE_HOST: "127.0.0.1",
  MEMORY_BUDGET: "4096",
};

/** Takes the flags from a checkout's chart, and creates the files that they name in `dir`. */
export async function install(
  checkout: string,
  dir: string,
  registries: Registries,
): Promise<Installation> {
  const flags = chartFlags(checkout, {
    package: "registry.example.org/function-wasm:v1",
    monitoring: { enabled: true },
    ownRepositories: registries.ownRepositories,
    args: ["--allow-unpinned-tags"],
    policy: POLICY,
    signatures: { publicKeys: registries.publicKey(), requireForAll: false },
  })
    .filter((flag) => !REPLACED_FLAGS.test(flag))
    .map((flag) => flag.replace("=/", `=${dir}/`));
  const policyFile = basename(
    flags.find((flag) => flag.startsWith("--sandbox-policy-file=")) ?? "",
  );
  await createMount(join(dir, "policy"), { [policyFile]: POLICY });
  await createMount(join(dir, "artifact-key"), {
    "artifact.key": randomBytes(32),
  });
  const keys = await createMount(join(dir, "keys"), {
    "cosign.pub": registries.publicKey(),
  });
  return {
    dir,
    program: join(checkout, "dist/main.js"),
    flags: [...flags, `--max-cache-size=${CACHE_MB}`],
    env: ENV,
    trust: (publicKey) => keys.swap({ "cosign.pub": publicKey }),
  };
}

function chartFlags(checkout: string, values: object): string[] {
  const manifest = execFileSync(
    "helm",
    [
      "template",
      join(checkout, "charts/function-wasm"),
      "--values=-",
      "--show-only=templates/deployment-runtime-config.yaml",
    ],
    { input: JSON.stringify(values), encoding: "utf8" },
  );
  const container = manifest.slice(manifest.indexOf("name: package-runtime"));
  return container.match(/(?<=^ +- "?)--[^"\n]+/gmu) ?? [];
}
