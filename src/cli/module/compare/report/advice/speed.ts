/** What a passing comparison reports about speed. */
import { basename, dirname, join } from "node:path";

import type { FoundModule } from "../../../../common/find-module.js";
import { likelySecretFields } from "../../../../common/likely-secrets.js";
import { objectOrEmpty } from "../../../../files/objects/fields.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import { WARM_UP_FILE } from "../../../init/go-entry.js";
import { operatorPolicyFor } from "../../../shared/grant-rules.js";
import { shellWord } from "../../../shared/shell-word.js";
import type { CompareContext } from "../../context.js";
import type { Options } from "../../inputs/options.js";
import { sampleRedactor } from "../../redaction.js";
import type { Sample } from "../../samples.js";
import { SIDES } from "../../sides.js";
import { isServer } from "../../versions.js";
import { type Advice, envFlags, pathWord } from "./advice.js";

const MAX_INLINE_CONFIG_CHARS = 1_000;

/** Returns null unless both sides have responded. */
export function medianTimes({
  durationsMs,
  versions,
}: CompareContext): string | null {
  const times: string[] = [];
  for (const side of SIDES) {
    const sorted = durationsMs[side].toSorted((a, b) => a - b);
    const median = sorted[Math.floor(sorted.length / 2)];
    if (median === undefined) return null;
    const where = isServer(versions[side]) ? "over gRPC" : "in the sandbox";
    times.push(`${side} ${median.toFixed(1)} ms ${where}`);
  }
  return `median time per call: ${times.join(", ")}`;
}

/** The command that saves the request of a compared XR alone as a module's warm-up request. */
export function warmUpAdvice(
  file: string,
  { manifest }: FoundModule,
  sample: Sample,
  compareContext: CompareContext,
  options: Options,
): Advice {
  const directory = dirname(file);
  const project = basename(directory) === "out" ? dirname(directory) : ".";
  const needsGrants = operatorPolicyFor(manifest) !== null;
  const words = [
    `function-wasm module run ${shellWord(file)}`,
    ...requestFlags(sample, compareContext, options),
    ...envFlags(options.env ?? [], manifest),
    ...(needsGrants ? ["--no-manifest"] : []),
    `--save-request ${shellWord(join(project, WARM_UP_FILE))}`,
  ];
  const condition = needsGrants
    ? ", if you have an XR that succeeds without credentials, files and HTTP requests"
    : "";
  const hasRequired =
    (options.requiredResources ?? options.extraResources) !== undefined;
  const examples = hasRequired
    ? " If it needs --required-resources, pass examples instead of an export."
    : "";
  return {
    text: `a warm-up request can make this module faster${condition}.${examples} Save a request, read it, because it is published with the module, and build again:`,
    lines: [words.join(" ")],
  };
}

function requestFlags(
  sample: Sample,
  compareContext: CompareContext,
  options: Options,
): string[] {
  const { exportedXr, newRequest, request } = sample;
  if (exportedXr === undefined) return ["--request <file with one request>"];
  // The request is published, and the cluster's other objects may have passwords in any field.
  const paths = { "--xr": exportedXr.file, "--xrd": options.xrd };
  const flags = Object.entries(paths).flatMap(([flag, given = []]) =>
    [given].flat().map((path) => `${flag} ${pathWord(path)}`),
  );
  flags.push(`--xr-name ${shellWord(exportedXr.name)}`);

  const { input } = newRequest ?? request;
  const config = isWasmInput(input) ? objectOrEmpty(input)["config"] : input;
  if (config === undefined) return flags;
  const json = JSON.stringify(config);
  const isPrintable =
    json.length <= MAX_INLINE_CONFIG_CHARS &&
    likelySecretFields(config).length === 0 &&
    sampleRedactor(sample, [], compareContext)(json) === json;
  const value = isPrintable ? shellWord(json) : "<file with the step's input>";
  return [...flags, `--config ${value}`];
}
