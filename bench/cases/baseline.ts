import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { PROGRAM } from "../../test/support/harness/command.js";
import {
  type ServerProcess,
  startFunction,
} from "../../test/support/harness/server.js";
import {
  BASELINE_PROGRAM,
  type Bench,
  BIG_TIMEOUT,
  type Case,
  FIRST_CALL_MS,
  requestFile,
} from "../bench.js";
import { type LoadPlan, requireAllOk } from "../load-client.js";
import { cpuUs } from "../process-usage.js";
import {
  desiredResource,
  observedResource,
  realisticStates,
} from "../realistic-state.js";
import { type BenchRegistry, startRegistry } from "../registry.js";
import { type RequestParts, smallState, stateEntry } from "../request.js";
import { formatUs, ratioRow, type Row } from "../table.js";
import { moduleWithDesired, prepareHook } from "./restricted.js";

type Load = Pick<LoadPlan, "concurrency" | "roundCalls">;

const BY_NAME = `permit (principal, action == Action::"composeResource", resource)
when { context.name != "" };`;
const ONLY_PULL =
  'permit (principal, action == Action::"pullModule", resource);';
const NAMED_KINDS = `${ONLY_PULL}
permit (principal, action == Action::"composeResource", resource)
when { resource in [Kind::"core/ConfigMap", Kind::"sql.cloud.example.org/Instance"]
       && context has objectNamespace && context.objectNamespace == principal.namespace };
permit (principal, action == Action::"composeResource", resource)
when { context.target == "composite" };`;
const OWN_READS = `permit (principal, action == Action::"requireResource",
        resource == Kind::"sql.cloud.example.org/Instance")
when { context has namespace && context.namespace == principal.namespace };`;
const FIFTY_RESOURCES: Load = { concurrency: 16, roundCalls: 200 };
const SMALL_CALLS: Load = { concurrency: 64, roundCalls: 1_000 };
/** Leaves room for the noise between two runs of one build. */
const MAX_CPU_RATIO = 1.05;
/** Builds up to `31691932` did not check a tenant's observed resources. */
const MAX_LABELS_CPU_RATIO = 1.1;

/**
 * The CPU time and the throughput of ordinary calls, compared with `BASELINE_PROGRAM`. Without that, it
 * compares this build with itself, which shows the noise. The modules do almost no work, so nearly
 * all of the time is the runtime's.
 */
export const baseline: Case = {
  name: "baseline",
  async run(bench) {
    const { compositionPolicy, hook, parts, policyFile } =
      await prepareHook(bench);
    const pinned = { ...parts, module: { path: hook.path } };
    const wasm = await readFile(join(bench.moduleDir, hook.path));
    const registry = await startRegistry(wasm, false);
    const labeller = await startRegistry(await labellingModule(), false);
    const labelling = {
      ...tenantStep(labeller),
      desired: realisticStates(50).desired,
    };
    const steps = {
      "no policy": pinned,
      "a response policy": { ...pinned, compositionPolicy: BY_NAME },
      "the restricted profile": {
        ...parts,
        compositionPolicy,
        profile: "restricted",
      },
      "a tenant's named permit": tenantStep(registry),
      "a tenant's 50 required resources": withRequired(tenantStep(registry)),
      "a tenant's labels": { ...labelling, compositionPolicy: ONLY_PULL },
      "labels under the restricted profile": {
        ...labelling,
        compositionPolicy: ONLY_PULL + BY_NAME,
        profile: "restricted",
      },
    } as const;
    const servers: ServerProcess[] = [];
    try {
      for (const program of [PROGRAM, BASELINE_PROGRAM ?? PROGRAM])
        servers.push(
          await startFunction({
            program,
            moduleDir: bench.moduleDir,
            cacheDir: join(bench.workDir, `baseline-${servers.length}`),
            flags: ["--memory-budget=4Gi", "--sandbox-policy-file", policyFile],
          }),
        );
      const small = await requestFile(bench, "baseline", bench.guests.echo);
      const rows = await compare(bench, servers, small, "tiny-v1", SMALL_CALLS);
      for (const [name, step] of Object.entries(steps)) {
        const request = await requestFile(bench, "baseline", hook, {
          ...step,
          timeout: BIG_TIMEOUT,
        });
        const subject = `50 resources, ${name}`;
        rows.push(
          ...(await compare(bench, servers, request, subject, FIFTY_RESOURCES)),
        );
      }
      return rows;
    } finally {
      for (const server of servers) await server.stop();
      await registry.close();
      await labeller.close();
    }
  },
};

/** A step whose XR chooses an OCI module. No earlier step desires its resources, so it adds them all. */
function tenantStep({
  authority,
  digest,
  repository,
}: BenchRegistry): Partial<RequestParts> {
  const xr = smallState({
    hook: { ref: `${authority}/${repository}@${digest}` },
  });
  return {
    module: { type: "OCI", from: "spec.hook" },
    compositionPolicy: NAMED_KINDS,
    observed: realisticStates(50, undefined, xr).observed,
  };
}

/** A module that adds a label to each of an earlier step's 50 resources. */
function labellingModule(): Promise<Uint8Array> {
  const entries = Array.from({ length: 50 }, (_, index) => {
    const resource = desiredResource(index);
    const labels = { ...resource.metadata.labels, team: "payments" };
    return stateEntry(`database-${index}`, {
      ...resource,
      metadata: { labels },
    });
  });
  return moduleWithDesired(Buffer.concat(entries));
}

/** Adds required resources in the tenant's namespace, and the manual's rule for them. */
function withRequired(step: Partial<RequestParts>): Partial<RequestParts> {
  const required = Array.from({ length: 50 }, (_, index) => {
    const object = observedResource(index);
    return { ...object, metadata: { ...object.metadata, namespace: "team-a" } };
  });
  return { ...step, compositionPolicy: NAMED_KINDS + OWN_READS, required };
}

async function compare(
  { client, quick }: Bench,
  servers: readonly ServerProcess[],
  request: string,
  subject: string,
  load: Load,
): Promise<Row[]> {
  const plan = {
    targets: servers.map(({ address }, at) => ({
      name: `server-${at}`,
      address,
      method: "v1",
      requestFile: request,
    })),
    rounds: quick ? 10 : 40,
    ...load,
    warmupCalls: 0,
    deadlineMs: FIRST_CALL_MS,
    maxDurationMs: FIRST_CALL_MS,
  };
  // The warm-up is a separate load, so that its CPU time is not counted.
  requireAllOk(await client.load({ ...plan, rounds: 5 }));
  const beforeUs = servers.map(({ pid }) => cpuUs(pid));
  const results = requireAllOk(await client.load(plan));
  const perCallUs = servers.map(
    ({ pid }, at) =>
      (cpuUs(pid) - (beforeUs[at] ?? NaN)) / (plan.rounds * plan.roundCalls),
  );
  const against = BASELINE_PROGRAM ? "BASELINE_PROGRAM" : "this build";
  return [
    ratioRow(
      `${subject}: CPU per call`,
      perCallUs,
      formatUs,
      against,
      subject.includes("labels") ? MAX_LABELS_CPU_RATIO : MAX_CPU_RATIO,
    ),
    ratioRow(
      `${subject}: throughput, ${load.concurrency} concurrent`,
      results.map(({ requestsPerSecond }) => requestsPerSecond),
      (rate) => `${rate.toFixed(0)} /s`,
      against,
    ),
  ];
}
