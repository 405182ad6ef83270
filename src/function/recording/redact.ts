import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { appendFieldPath } from "../../util/formats/field-path.js";
import { REDACTED_MARKER, REDACTED_MARKER_BASE64 } from "../secrets/markers.js";
import {
  forEachSecret,
  isSecret,
  REQUEST,
  shapesIn,
  type SecretShape,
  type Shape,
} from "../secrets/secret-fields.js";
import {
  createSecretMatcher,
  type SecretMatcher,
} from "../secrets/secret-matcher.js";

/** A field path as a linked list; null is the root of the request. */
type PathNode = {
  readonly parent: PathNode;
  readonly name: string | number;
} | null;

/**
 * Maximum total length of the redacted paths. A hostile request could repeat a long path a million
 * times.
 */
const maxPathChars = 1024 * 1024;

/**
 * Redacts the secret fields of a protojson request in place, and every copy of their values
 * elsewhere in it. Returns the redacted field paths. If this throws, the request must be discarded.
 * @param others further secret values whose copies are redacted
 * @throws Error when a size or work limit is exceeded
 */
export function redactSecrets(
  request: JsonObject,
  others: readonly string[] = [],
): string[] {
  const secrets = createSecretMatcher();
  for (const value of others)
    secrets.add({ value, isBase64: false, kind: "secret", key: null });
  forEachSecret(request, (secret) => {
    if (secret.kind !== "public") secrets.add(secret);
  });
  const redactedPaths = new Set<PathNode>();
  redactValue(request, REQUEST, null, { secrets, redactedPaths });
  const paths = new Set<string>();
  let chars = 0;
  for (const node of redactedPaths) {
    const path = pathOf(node);
    chars += path.length;
    if (chars > maxPathChars)
      throw new Error("it has too many redacted fields");
    paths.add(path);
  }
  return [...paths];
}

interface Redaction {
  readonly secrets: SecretMatcher;
  /** The paths that were redacted so far. */
  readonly redactedPaths: Set<PathNode>;
}

/** Returns the redacted value. Objects and lists are modified in place. */
function redactValue(
  value: JsonValue,
  shape: Shape,
  node: PathNode,
  redaction: Redaction,
): JsonValue {
  if (value === null || value === "") return value;
  const { secrets, redactedPaths } = redaction;
  if (typeof value !== "object") {
    const text = String(value);
    const redacted = isSecret(shape) ? markerFor(shape) : secrets.redact(text);
    if (redacted === text) return value;
    redactedPaths.add(node);
    return redacted;
  }
  const shapeOf = shapesIn(value, shape);
  // A secret field is reported as one path, without its members.
  const childNode = (name: string | number): PathNode =>
    isSecret(shape) ? node : { parent: node, name };
  if (Array.isArray(value)) {
    for (const [at, item] of value.entries())
      value[at] = redactValue(
        item,
        shapeOf("") ?? shape,
        childNode(at),
        redaction,
      );
    return value;
  }
  let duplicateCount = 1;
  for (const [name, member] of Object.entries(value)) {
    const inner = shapeOf(name);
    if (inner === null) continue;
    const redacted = isMessage(shape) ? name : secrets.redact(name);
    let newName = redacted;
    if (redacted !== name) {
      Reflect.deleteProperty(value, name);
      while (Object.hasOwn(value, newName))
        newName = `${redacted} ${(duplicateCount += 1)}`;
      redactedPaths.add(childNode(newName));
    }
    value[newName] = redactValue(member, inner, childNode(newName), redaction);
  }
  return value;
}

function markerFor(shape: SecretShape): string {
  return shape === "base64" || shape === "details"
    ? REDACTED_MARKER_BASE64
    : REDACTED_MARKER;
}

/** Whether a {@link Shape} describes a protobuf message, whose field names are never redacted. */
function isMessage(shape: Shape): boolean {
  return typeof shape === "object" && !Object.hasOwn(shape, "*");
}

function pathOf(node: PathNode): string {
  const names: (string | number)[] = [];
  for (let at = node; at !== null; at = at.parent) names.push(at.name);
  return names.reduceRight<string>(
    (path, name) => appendFieldPath(path, name),
    "",
  );
}
