// Packages the Helm chart with this version and a default Function package. Needs helm.
import { spawnSync } from "node:child_process";
import {
  cpSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

import { runScript, UsageError } from "./lib/xpkg/command.mjs";
import { XpkgError } from "./lib/xpkg/xpkg-error.mjs";

const root = path.dirname(import.meta.dirname);

await runScript(
  "node scripts/build-chart.mjs --package <reference with digest> [--runbook-base-url <url>] [--output <dir>]",
  {
    options: {
      package: { type: "string", default: "" },
      "runbook-base-url": { type: "string", default: "" },
      output: { type: "string", default: "." },
    },
  },
  ({
    values: { package: reference, "runbook-base-url": runbooks, output },
  }) => {
    if (!/^[\w.:/-]+@sha256:[0-9a-f]{64}$/u.test(reference))
      throw new UsageError(
        `--package: expected a reference with a digest, found "${reference}"`,
      );
    const { version } = /** @type {{ version: string }} */ (
      JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"))
    );
    const chart = mkdtempSync(path.join(tmpdir(), "chart-"));
    try {
      cpSync(path.join(root, "charts/function-wasm"), chart, {
        recursive: true,
      });
      cpSync(path.join(root, "LICENSE"), path.join(chart, "LICENSE"));
      const file = path.join(chart, "values.yaml");
      const values = readFileSync(file, "utf8");
      writeFileSync(
        file,
        values
          .replace(/^package: ""$/mu, `package: "${reference}"`)
          .replace(/(?<=runbookBaseUrl: )""/u, () => JSON.stringify(runbooks)),
      );
      const { error, status } = spawnSync(
        "helm",
        [
          "package",
          chart,
          "--destination",
          output,
          "--version",
          version,
          "--app-version",
          version,
        ],
        { stdio: "inherit" },
      );
      if (status !== 0)
        throw new XpkgError(
          `helm package failed: ${error?.message ?? `exit code ${String(status)}`}`,
        );
    } finally {
      rmSync(chart, { recursive: true });
    }
  },
);
