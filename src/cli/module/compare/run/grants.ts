/**
 * Finds the grants that the new module lacks. The other side's HTTP requests may cost money, so a
 * request that cannot pass is not repeated.
 */
import { missingRules } from "../../../../runtime/replay.js";
import type { CompareContext } from "../context.js";
import { credentialNeeds } from "../inputs/credentials.js";
import { redactSelector, sampleRedactor } from "../redaction.js";
import type { Sample } from "../samples.js";
import { isModule, isServer } from "../versions.js";
import type { Round, Run } from "./rounds.js";
import { probeModule } from "./step-rounds.js";

/**
 * Runs the module alone, as if its manifest listed the credentials that the server gets, and records
 * what it needs. Returns whether it uses any grant.
 * @param first the module's run with its real grants, if there was one
 */
export async function probeGrants(
  sample: Sample,
  compareContext: CompareContext,
  first?: Run,
): Promise<boolean> {
  const { needs, versions } = compareContext;
  const module = versions.new;
  if (!isModule(module)) return false;
  const request = sample.newRequest ?? sample.request;
  const { undeclared } = credentialNeeds(module, request);
  const withheld = withheldOnlyFromModule(sample, compareContext);
  const probe = await probeModule(module, sample, withheld, compareContext);
  const requests = [...(first?.requests ?? []), ...probe.requests];
  const redact = sampleRedactor(
    sample,
    first ? [first, probe] : [probe],
    compareContext,
  );
  needs.push({
    egress: missingRules(
      module.manifest?.requires.egress ?? [],
      requests,
    ).filter(({ host }) => redact(host) === host),
    required: probe.unmatched.map((one) => redactSelector(one, redact)),
    sendsRequests: requests.length > 0,
    undeclared,
    withheld,
  });
  if (requests.length > 0 || !probe.hasRun) return true;
  if (withheld.length === 0) return false;
  const { failure } =
    first ?? (await probeModule(module, sample, [], compareContext));
  return failure !== probe.failure;
}

/** Whether the first round shows that the module lacks a grant. */
export async function lacksGrant(
  sample: Sample,
  { new: run }: Round,
  compareContext: CompareContext,
): Promise<boolean> {
  const isDenied =
    !run.hasRun ||
    run.calls.length > 0 ||
    run.denials.some(({ feature }) => feature === "http");
  if (!isDenied && withheldOnlyFromModule(sample, compareContext).length === 0)
    return false;
  const usesGrant = await probeGrants(sample, compareContext, run);
  // In a `module.from` step, a module whose requests succeed may have no use for the withheld credential.
  const isServed = run.requests.length > 0 && run.failure === null;
  return isDenied || (usesGrant && !isServed);
}

function withheldOnlyFromModule(
  { newRequest, request }: Sample,
  { versions }: CompareContext,
): readonly string[] {
  if (!isServer(versions.old) || !isModule(versions.new)) return [];
  return credentialNeeds(versions.new, newRequest ?? request).withheld;
}
