/** `--output json`, which never groups or cuts. */
import { jsonLine } from "../../../common/json-line.js";
import type { Difference, UnstableField } from "../diff/differences.js";
import { type Effect, isOnlyUnstable } from "../verdict/finding.js";
import { isModule, serverOf, type Version } from "../versions.js";
import { maskedValues } from "./changes.js";
import {
  type Comparison,
  countOf,
  effectCounts,
  generatedFields,
} from "./comparison.js";

/** These fields are a public interface, documented in `docs/module-compare.md`. */
export function jsonReport({
  findings,
  notes,
  unaffected = [],
  versions,
}: Comparison): string {
  const about = (one: Version) => ({
    name: one.name,
    digest: isModule(one) ? one.found.module.digest : null,
  });
  const mayVary =
    serverOf(versions) !== undefined ||
    findings.some(({ unstable }) => unstable !== undefined);
  const generated = generatedFields(findings);
  return jsonLine({
    old: about(versions.old),
    new: about(versions.new),
    summary: {
      ...countOf(findings),
      ...effectCounts(findings),
      ...(mayVary && { unstable: findings.filter(isOnlyUnstable).length }),
    },
    notes,
    requests: findings.map(
      ({
        differences,
        effects = [],
        isCreation,
        name,
        reason,
        notes,
        step,
        unstable = [],
        verdict,
      }) => ({
        resource: name,
        step,
        ...(isCreation && { creation: true }),
        verdict,
        reason,
        notes,
        differences: differences.map(differenceJson),
        effects: effects.map(effectJson),
        ...(mayVary && { unstable: unstable.map(unstableJson) }),
      }),
    ),
    ...(generated.length > 0 && { generated }),
    ...(unaffected.length > 0 && {
      unaffected: unaffected.map(({ name, reason }) => ({
        resource: name,
        reason,
      })),
    }),
  });
}

function differenceJson(difference: Difference) {
  const { change, field, kind, name, part, reason, reorderedList, step } =
    difference;
  return {
    part,
    name,
    kind,
    field,
    change,
    ...maskedValues(difference),
    reason,
    reorderedList,
    step,
  };
}

function effectJson({ accepted, action, detail, kind, name, object }: Effect) {
  return { action, name, kind, object, detail, accepted };
}

function unstableJson({
  cause,
  field,
  kind,
  name,
  part,
  sides,
  varies,
}: UnstableField) {
  return { part, name, kind, field, varies, sides, cause };
}
