import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { requestFile, type Bench, type Case } from "../bench.js";
import { requireAllOk } from "../load-client.js";
import { percentile } from "../percentile.js";
import { smallState, type RequestParts } from "../request.js";
import {
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";

/** A typical policy for a `module.from` step. */
const COMPOSITION_POLICY = `
permit (principal, action == Action::"pullModule",
        resource in Repository::"ghcr.io/example");
permit (principal, action == Action::"setEnv", resource)
when { principal.namespace like "team-*" && context.keys.contains("TOKEN") };
permit (principal, action == Action::"spendCredential",
        resource == Credential::"db");
permit (principal, action == Action::"spendCredential",
        resource == Credential::"cmdb");
`;

const OPERATOR_POLICY = `
permit (principal, action in [Action::"setEnv", Action::"spendCredential"], resource)
when { principal.namespace like "team-*" };
`;

const MANIFEST = `
abi: 1
requires:
  env:
    - name: TOKEN
      fromCredential: { name: db, key: token }
  credentials: [cmdb]
config:
  schema:
    type: object
    properties:
      greeting: { type: string, minLength: 1 }
      labels: { type: object, additionalProperties: { type: string } }
    additionalProperties: false
`;

const CONFIG = { greeting: "hello", labels: { team: "a", tier: "gold" } };

const CREDENTIALS = {
  db: { token: "x".repeat(40), url: "postgres://db.example.com/app" },
  cmdb: { token: "y".repeat(40) },
  registry: { ".dockerconfigjson": "z".repeat(200) },
};

const MIB = 1024 * 1024;

/** Writes the files of a typical `module.from` step, which needs several Cedar decisions per tenant. */
export async function typicalStep(
  bench: Bench,
): Promise<{ policyFile: string; step: Partial<RequestParts> }> {
  const manifestPath = "admission.wasmfn.yaml";
  const policyFile = join(bench.workDir, "admission.cedar");
  await writeFile(join(bench.moduleDir, manifestPath), MANIFEST);
  await writeFile(policyFile, OPERATOR_POLICY);
  const step = {
    module: { from: "spec.module", manifestPath },
    observed: smallState({ module: bench.guests.echo.path }),
    compositionPolicy: COMPOSITION_POLICY,
    config: CONFIG,
    credentials: CREDENTIALS,
  };
  return { policyFile, step };
}

/** Measures the cost of admission, and checks that a 1 MiB policy is compiled only once. */
export const admission: Case = {
  name: "admission",
  async run(bench) {
    const { echo } = bench.guests;
    const { policyFile, step } = await typicalStep(bench);
    const write = (name: string, parts: Partial<RequestParts>) =>
      requestFile(bench, `admission-${name}`, echo, parts);
    const files = {
      bare: await write("bare", {}),
      typical: await write("typical", step),
      // The baseline has the same size, because receiving 1 MiB also takes time.
      config: await write("config", { config: { text: "x".repeat(MIB) } }),
      policy: await write("policy", {
        compositionPolicy: `${COMPOSITION_POLICY}${manyRules(MIB - COMPOSITION_POLICY.length)}`,
      }),
    };
    const [bare = NaN, typical = NaN, config = NaN, policy = NaN] =
      await measure(bench, files, policyFile);
    return [
      {
        measurement: "admission of a typical Input, p50",
        result: formatUs(typical),
        baseline: `bare Input ${formatUs(bare)}`,
        comparison: `+${formatUs(typical - bare)}`,
        target: checkTarget(typical - bare, {
          kind: "at-most",
          limit: 150,
          unit: "µs more",
        }),
      },
      {
        measurement: "compositionPolicy of 1 MiB, p50",
        result: formatUs(policy),
        baseline: `config of 1 MiB ${formatUs(config)}`,
        comparison: formatRatio(policy / config),
        target: checkTarget(policy / config, {
          kind: "at-most",
          limit: 1.1,
          unit: "× config",
        }),
      },
    ] satisfies Row[];
  },
};

/** The median latency of each request in µs, on one server with an operator policy. */
export async function measure(
  bench: Bench,
  files: Readonly<Record<string, string>>,
  policyFile: string,
): Promise<number[]> {
  const starting = [
    startFunction({
      moduleDir: bench.moduleDir,
      cacheDir: `${bench.workDir}/admission`,
      flags: ["--sandbox-policy-file", policyFile],
    }),
  ];
  const results = await withServers(starting, ([server]) =>
    bench.client.load({
      targets: Object.entries(files).map(([name, file]) => ({
        name,
        address: server?.address ?? "",
        method: "v1",
        requestFile: file,
      })),
      rounds: bench.quick ? 300 : 3000,
      roundCalls: 1,
      warmupCalls: 200,
      concurrency: 1,
      deadlineMs: 30_000,
      maxDurationMs: 180_000,
    }),
  );
  return requireAllOk(results).map(({ samplesUs }) =>
    percentile(samplesUs, 50),
  );
}

/** Generates up to `maxChars` characters of rules for other namespaces. */
function manyRules(maxChars: number): string {
  let text = "";
  for (let n = 0; ; n++) {
    const rule = `permit (principal, action == Action::"setEnv", resource) when { principal.namespace == "team-${n}" && principal.xrKind == "XApp" };\n`;
    if (text.length + rule.length > maxChars) return text;
    text += rule;
  }
}
