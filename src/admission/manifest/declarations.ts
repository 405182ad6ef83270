import { joinFieldPath } from "../../util/formats/field-path.js";
import { AdmissionError } from "../error.js";
import { describe, invalidAt, objectField, readFields } from "../fields.js";
import type { JsonValue } from "../../util/formats/json.js";
import type { Declarations, ManifestPurpose } from "./manifest.js";
import { lineOf, listOf, required } from "./values.js";

const MAX_ITEMS = 64;
const MAX_KIND_CHARS = 317;
export const KIND = /^[a-z0-9][a-z0-9.-]*\/[A-Za-z][A-Za-z0-9]*$/u;
export const CHANGES = ["add", "modify", "remove"] as const;
export const SELECTOR_TYPES = ["name", "labels"] as const;

/**
 * Reads the resources that a manifest declares the module composes and requires. Declarations grant
 * nothing, so invalid ones are ignored when the purpose is `run`.
 * @param resources the value of `requires.resources`
 * @throws AdmissionError input-invalid, field-unknown; only when the purpose is `publish`
 */
export function readDeclarations(
  composes: JsonValue | undefined,
  resources: JsonValue | undefined,
  purpose: ManifestPurpose,
): Declarations {
  return {
    composes: readItems(composes, "composes", purpose, (item, path) => ({
      kind: readKind(item, path, "changes"),
      changes: readEnumList(item, path, "changes", CHANGES),
    })),
    resources: readItems(
      resources,
      "requires.resources",
      purpose,
      (item, path) => ({
        kind: readKind(item, path, "by"),
        by: readEnumList(item, path, "by", SELECTOR_TYPES),
      }),
    ),
  };
}

function readItems<T>(
  value: JsonValue | undefined,
  path: string,
  purpose: ManifestPurpose,
  read: (item: JsonValue, path: string) => T,
): readonly T[] {
  const attempt = <R>(work: () => R, otherwise: R): R => {
    try {
      return work();
    } catch (thrown) {
      if (purpose === "publish" || !(thrown instanceof AdmissionError))
        throw thrown;
      return otherwise;
    }
  };
  return attempt(() => listOf(value, path, MAX_ITEMS), []).flatMap(
    (item, index) =>
      attempt(() => [read(item, `${path}[${String(index)}]`)], []),
  );
}

function readKind(item: JsonValue, path: string, other: string): string {
  const fields = fieldsOf(item, path, other);
  const at = joinFieldPath(path, "kind");
  const kind = lineOf(
    required(fields.get("kind"), path, "kind"),
    at,
    MAX_KIND_CHARS,
  );
  if (KIND.test(kind)) return kind;
  throw invalidAt(
    at,
    `expected a group and a kind, such as "core/ConfigMap", got ${describe(kind)}`,
  );
}

/** Reads a list of enum values. Defaults to all of `allowed` when the field is absent. */
function readEnumList<W extends string>(
  item: JsonValue,
  path: string,
  name: string,
  allowed: readonly W[],
): readonly W[] {
  const value = fieldsOf(item, path, name).get(name);
  if (value === undefined) return allowed;
  const at = joinFieldPath(path, name);
  const given = listOf(value, at, allowed.length);
  for (const [index, entry] of given.entries()) {
    if (allowed.some((known) => known === entry)) continue;
    throw invalidAt(
      `${at}[${String(index)}]`,
      `expected one of ${allowed.join(", ")}, got ${describe(entry)}`,
    );
  }
  if (given.length === 0) throw invalidAt(at, "expected at least one");
  return allowed.filter((entry) => given.includes(entry));
}

function fieldsOf(item: JsonValue, path: string, other: string) {
  return readFields(objectField(item, path) ?? {}, path, {
    supported: ["kind", other],
  });
}
