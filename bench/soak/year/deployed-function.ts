import type { Step } from "../../../test/support/harness/steps.js";
import type { Registries, Release } from "./registries.js";

/** A function with its current and previous release. */
export interface DeployedFunction {
  readonly isPinned: boolean;
  /** The current release comes first. */
  releases(): readonly [Release, Release];
  /** The step that runs the current release. */
  step(): Step;
  release(): Promise<void>;
  rollBack(): void;
  /** Later releases go to a new repository. */
  retireRepository(): void;
}

const PINS = [
  "digest",
  "expectedDigest",
  "digest",
  "expectedDigest",
  "none",
] as const;

/** Publishes a first release. The index determines the registry and the form of the step. */
export async function deployFunction(
  registries: Registries,
  index: number,
): Promise<DeployedFunction> {
  const isPrivate = index % 3 === 0;
  const pin = PINS[index % PINS.length] ?? "digest";
  const isTenant = !isPrivate && index % PINS.length === 0;
  let generation = 0;
  const publish = () =>
    registries.publish(`function-${index}-${generation}`, isPrivate);
  let current = await publish();
  let previous = current;

  return {
    isPinned: pin !== "none",
    releases: () => [current, previous],
    step() {
      const { digest, registry, repository, tag } = current;
      const ref = `${registry.authority}/${repository}:${tag}`;
      const oci = {
        digest: { ref: `${ref}@${digest}` },
        expectedDigest: { ref, expectedDigest: digest },
        none: { ref },
      }[pin];
      if (isTenant)
        return {
          module: { type: "OCI", from: "spec.module" },
          compositionPolicy:
            'permit (principal, action == Action::"pullModule", resource);',
          namespace: `team-${index}`,
          spec: { module: oci },
        };
      if (!isPrivate) return { module: { type: "OCI", oci } };
      return {
        module: { type: "OCI", oci: { ...oci, credentials: "pull" } },
        credentials: { pull: { ...registries.login } },
      };
    },
    async release() {
      [current, previous] = [await publish(), current];
    },
    rollBack() {
      [current, previous] = [previous, current];
    },
    retireRepository() {
      generation += 1;
    },
  };
}
