// Renders the plain manifests in examples/package/ from the Helm chart: `npm run examples`. Needs helm.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { format } from "prettier";

const root = join(import.meta.dirname, "..");
const outputDir = process.argv[2] ?? join(root, "examples/package");
const HEADER =
  "# Generated from charts/function-wasm by `npm run examples`. See docs/install.md.\n";

for (const name of [
  "deployment-runtime-config",
  "function",
  "peer-service",
  "pod-monitor",
]) {
  const rendered = execFileSync(
    "helm",
    [
      "template",
      "function-wasm",
      join(root, "charts/function-wasm"),
      "--namespace=crossplane-system",
      "--set=package=registry.example.org/function-wasm:v0.1.0",
      "--set=monitoring.enabled=true",
      `--show-only=templates/${name}.yaml`,
    ],
    { encoding: "utf8" },
  );
  const text = rendered
    .replace(/^---\n# Source: .*\n/u, HEADER)
    // The labels name a Helm release, and these manifests belong to none.
    .replace(/^ {2}labels:\n(?: {4}.*\n)+/mu, "");
  writeFileSync(
    join(outputDir, `${name}.yaml`),
    await format(text, { parser: "yaml" }),
  );
}
