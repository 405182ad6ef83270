import type { JsonObject } from "@bufbuild/protobuf";

import type { ModuleManifest } from "../../../admission/index.js";
import { compositionPolicyFor } from "./composition-policy.js";

/**
 * The resources that a manifest declares as composed or required, with a policy that permits them.
 */
export function declaredFields(manifest: ModuleManifest): JsonObject {
  const { declares } = manifest;
  return {
    composes: declares.composes.map(({ kind, changes }) => ({
      kind,
      changes: [...changes],
    })),
    resources: declares.resources.map(({ kind, by }) => ({
      kind,
      by: [...by],
    })),
    compositionPolicy: policySkeleton(manifest),
  };
}

/**
 * Formats the declared resources as text, with a policy to paste into an Input. Empty if there are
 * none.
 */
export function declaredLines(manifest: ModuleManifest): readonly string[] {
  const policy = policySkeleton(manifest);
  if (policy === null) return [];
  const { composes, resources } = manifest.declares;
  return [
    ...composes.map(
      ({ kind, changes }) => `composes: ${kind} (${changes.join(", ")})`,
    ),
    ...resources.map(
      ({ kind, by }) => `required resource: ${kind} (by ${by.join(" or ")})`,
    ),
    `compositionPolicy: |\n${policy.replace(/^(?=.)/gmu, "  ").trimEnd()}`,
  ];
}

/** Null when the manifest lists no resources. */
function policySkeleton(manifest: ModuleManifest): string | null {
  const { composes, resources } = manifest.declares;
  return composes.length + resources.length === 0
    ? null
    : compositionPolicyFor(manifest);
}
