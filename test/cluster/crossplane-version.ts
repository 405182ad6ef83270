/** Which tests apply to the cluster's Crossplane version. */
import { kubectl } from "./kubectl.js";

type MajorVersion = 1 | 2;

/** A test that is not listed here needs Crossplane 2. */
const VERSIONS_BY_TEST: Record<string, readonly MajorVersion[]> = {
  "crossplane-1": [1],
  "pinned-revision": [1, 2],
  "pod-security": [1, 2],
};

const SKIP_REASONS: Record<MajorVersion, string> = {
  1: "Crossplane 1 has no namespaced XRs or Operations, and cannot compose namespaced kinds",
  2: "only for Crossplane 1",
};

/** Detects the major version from the XRD API versions that the cluster serves. */
export function crossplaneVersion(): MajorVersion {
  const served = kubectl(["api-versions"]).split("\n");
  if (served.includes("apiextensions.crossplane.io/v2")) return 2;
  if (served.includes("apiextensions.crossplane.io/v1")) return 1;
  throw new Error("the cluster does not have Crossplane installed");
}

/** Whether Crossplane resends what a step last required, as 2.4 does. That release added the printer column. */
export function resendsRequirements(): boolean {
  return kubectl(["get", "functionrevisions"]).includes("RUNTIME-ACTIVE");
}

/** Returns the tests that apply to a version, and logs the others. Throws if none applies. */
export function applicableTests(
  tests: readonly string[],
  version: MajorVersion,
  log: (message: string) => void,
): string[] {
  const applies = (test: string) =>
    (VERSIONS_BY_TEST[test] ?? [2]).includes(version);
  const skipped = tests.filter((test) => !applies(test));
  if (skipped.length > 0)
    log(`skipping ${skipped.join(", ")}: ${SKIP_REASONS[version]}`);
  if (skipped.length === tests.length)
    throw new Error(`no selected test applies to Crossplane ${version}`);
  return tests.filter(applies);
}
