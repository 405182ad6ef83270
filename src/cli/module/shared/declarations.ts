import type { JsonObject } from "@bufbuild/protobuf";

import type { ModuleManifest } from "../../../admission/index.js";
import { compositionPolicyFor } from "./composition-policy.js";

/** What a manifest declares that the module writes and asks for, with a policy that permits it. */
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

/** The same as lines, and as a block to paste into an Input; none where nothing is declared. */
export function declaredLines(manifest: ModuleManifest): readonly string[] {
  const policy = policySkeleton(manifest);
  if (policy === null) return [];
  const { composes, resources } = manifest.declares;
  return [
    ...composes.map(
      ({ kind, changes }) => `composes: ${kind} (${changes.join(", ")})`,
    ),
    ...resources.map(
      ({ kind, by }) => `asks for: ${kind} (by ${by.join(" or ")})`,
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
