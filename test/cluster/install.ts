/** Builds the package and installs it as docs/install.md describes. */
import { readFileSync } from "node:fs";

import { parse } from "yaml";

import { textOf } from "../repo/committed-files.js";
import { run } from "./command.js";
import { create, waitFor } from "./kubectl.js";
import type { Options } from "./options.js";
import { inWorkspace } from "./workspace.js";

export function installFunction(options: Options): void {
  const config = parse(
    textOf("examples/package/deployment-runtime-config.yaml"),
  );
  const deployment = config.spec.deploymentTemplate.spec;
  const [{ args }] = deployment.template.spec.containers;
  args.push("--record-dir=/cache/recorded");
  if (options.insecureHost !== undefined)
    args.push(`--insecure-registry=${options.insecureHost}`);
  const policy = {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: "function-wasm-policy", namespace: "crossplane-system" },
    data: { "policy.cedar": textOf("examples/package/policy.cedar") },
  };
  const fn = parse(textOf("examples/package/function.yaml"));
  fn.spec.package = options.packageRef ?? publishPackage(options);

  create(policy, config, fn);
  waitFor("Healthy", fn);
}

function publishPackage({ registry, insecureHost }: Options): string {
  const image = inWorkspace("image.tar");
  const layout = inWorkspace("layout");
  const digest = inWorkspace("digest");
  const ref = `${registry}/function-wasm:cluster-test`;
  run(process.execPath, ["scripts/build-image.mjs", "--output", image]);
  run(process.execPath, [
    "scripts/build-xpkg.mjs",
    ...["--image", image, "--oci-layout", layout],
    ...["--output", inWorkspace("function-wasm.xpkg")],
  ]);
  run("skopeo", [
    ...["copy", "--all", "--digestfile", digest],
    `--dest-tls-verify=${String(insecureHost === undefined)}`,
    ...[`oci:${layout}`, `docker://${ref}`],
  ]);
  return `${ref}@${readFileSync(digest, "utf8")}`;
}
