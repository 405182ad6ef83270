/** Which fields of a RunFunctionRequest in protojson hold secrets. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { isSecretKind } from "../../util/formats/secret-kind.js";
import type { WireRange } from "../protobuf/wire.js";
import { LAST_APPLIED } from "./markers.js";
import {
  isPublicDetail,
  isPublicInLog,
  PUBLIC_DETAIL_KEYS,
} from "./public-details.js";

/** A redaction schema: describes which fields of a value in the request hold secrets. */
export type Shape =
  /** The whole value is secret, with its strings in base64 or in plain text. */
  | "base64"
  | "text"
  /** Connection details by key, in base64. */
  | "details"
  /** The last-applied annotation: secret JSON text that may contain a Secret's earlier values. */
  | "applied"
  /** Arbitrary JSON, which may contain Kubernetes objects. */
  | "json"
  /**
   * One Kubernetes object. Its `apiVersion` and `kind` are never redacted, because modules check
   * them first.
   */
  | "object"
  /** The items of a SecretList, which are Secrets even without a `kind`. */
  | "secrets"
  /**
   * A protobuf message, with a redaction schema per field. Unlisted fields hold no secrets. `*`
   * matches every member of a map or list.
   */
  | { readonly [field: string]: Shape };

/** The redaction schemas that mark a whole value as secret. */
export type SecretShape = "applied" | "base64" | "details" | "text";

/** A value in a secret field. */
export interface SecretValue {
  readonly value: string;
  readonly isBase64: boolean;
  /** `applied`: the last-applied annotation. `public`: see {@link isPublicDetail}. */
  readonly kind: "applied" | "public" | "secret";
  /** Its key in a Secret or in connection details. Null for a step credential. */
  readonly key: string | null;
}

/** The type of the Secrets that Crossplane and functions write connection details to. */
const CONNECTION_SECRET_TYPE = "connection.crossplane.io/v1alpha1";
/**
 * Patterns that detect a Secret in text, also with escaped quotes. For speed, each matches the rare
 * word "secret" first, and then checks the preceding key with a lookbehind.
 */
const AFTER_KIND = String.raw`kind[\\"']*[ \t\r\n]*:[ \t\r\n\\"']*`;
const SECRET_KIND_IN_TEXT = new RegExp(
  String.raw`secret(?<=${AFTER_KIND}secret)(?:list)*\b`,
  "i",
);
const SECRET_DATA_IN_TEXT = /\b(?:data|stringData)[\\"']*\s*:/u;
/**
 * In an encoded string value, "secret" follows its length byte: 6, or 0 if the length varint is
 * padded.
 */
const SECRET_KIND_ON_WIRE = new RegExp(
  String.raw`secret(?:list|(?<=(?:[\0\x06]|${AFTER_KIND})secret))`,
  "gi",
);

/** The fields of a Secret, or of a list of Secrets, that hold its values. */
const SECRET_OBJECT_FIELDS = new Map<string, Shape>([
  ["data", "base64"],
  ["stringData", "text"],
  ["items", "secrets"],
]);

const RESOURCE = { resource: "object", connectionDetails: "details" } as const;
const STATE = { composite: RESOURCE, resources: { "*": RESOURCE } };
const RESOURCES = { "*": { items: { "*": RESOURCE } } };
/** The redaction schema of a RunFunctionRequest. */
export const REQUEST: Shape = {
  observed: STATE,
  desired: STATE,
  input: "json",
  context: "json",
  credentials: { "*": "base64" },
  extraResources: RESOURCES,
  requiredResources: RESOURCES,
  requiredSchemas: { "*": { openapiV3: "json" } },
};

/** The Kubernetes limit for the total size of an object's annotations. */
const maxAnnotationChars = 256 * 1024;
/** Room for a request's own levels, and for an object as JSON text at the deepest of them. */
const maxDepth = 256;
/** A Docker config in Helm values in a Terraform state has three levels. */
const maxTextDepth = 8;

/** Whether an object is a Secret or a list of Secrets, and not just a reference to one. */
export function isSecretObject(
  object: Readonly<Record<string, unknown>>,
): boolean {
  return (
    isSecretKind(object["kind"]) &&
    [...SECRET_OBJECT_FIELDS.keys(), "metadata"].some((field) =>
      Object.hasOwn(object, field),
    )
  );
}

/** Whether the field `name` of a Kubernetes object holds secret values. */
export function isSecretField(object: JsonObject, name: string): boolean {
  return shapesIn(object, "json")(name) !== "json";
}

/** Whether a string holds a Secret's values as JSON or YAML, as the last-applied annotation may. */
export function embedsSecret(text: string): boolean {
  return SECRET_KIND_IN_TEXT.test(text) && SECRET_DATA_IN_TEXT.test(text);
}

/**
 * A fast prefilter on protobuf bytes. Returns a function that takes ranges within `whole`, in
 * ascending order. False guarantees that nothing in a range matches {@link isSecretObject} or
 * {@link embedsSecret}.
 */
export function createSecretFilter(
  bytes: Uint8Array,
  whole: WireRange,
): (range: WireRange) => boolean {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const text = buffer.toString("latin1", whole.start, whole.end);
  let next = -1;
  return ({ end, start }) => {
    if (next < start) {
      SECRET_KIND_ON_WIRE.lastIndex = start - whole.start;
      next = whole.start + (SECRET_KIND_ON_WIRE.exec(text)?.index ?? Infinity);
    }
    return next < end;
  };
}

/** Whether {@link forEachSecret} reads this field of a Secret. */
export function isReadInSecret(name: string): boolean {
  return name === "type" || SECRET_OBJECT_FIELDS.has(name);
}

/**
 * Calls `visit` with each secret value in a request.
 * @throws Error when an annotation is larger than Kubernetes allows, or JSON text nests too deeply
 */
export function forEachSecret(
  request: JsonObject,
  visit: (secret: SecretValue) => void,
): void {
  const walk = (
    value: JsonValue,
    shape: Shape,
    key: string | null,
    depth: number,
    textDepth: number,
  ): void => {
    if (value === null) return;
    if (depth > maxDepth)
      throw new Error(`it nests deeper than ${maxDepth} levels`);
    if (typeof value === "object") {
      const shapeOf = shapesIn(value, shape);
      for (const [name, member] of Object.entries(value)) {
        const inner = shapeOf(name);
        const isCredential =
          key === null || (shape === REQUEST && name === "credentials");
        if (inner !== null)
          walk(member, inner, isCredential ? null : name, depth + 1, textDepth);
      }
      return;
    }
    const text = String(value);
    if (isSecret(shape)) visit(secretValue(text, shape, key));
    if (shape === "applied" || (shape === "json" && mayBeSecretJson(text)))
      walk(parseAnnotation(text), "json", "", depth, deeperText(textDepth));
  };
  walk(request, REQUEST, "", 0, 0);
}

/**
 * Returns the depth of a text that is encoded inside a text at `depth`. Each level is scanned again.
 * @throws Error if that is too deep
 */
export function deeperText(depth: number): number {
  if (depth < maxTextDepth) return depth + 1;
  throw new Error(
    `it has text that is encoded more than ${maxTextDepth} times`,
  );
}

function secretValue(
  value: string,
  shape: SecretShape,
  key: string | null,
): SecretValue {
  if (shape === "applied")
    return { value, isBase64: false, kind: "applied", key };
  const isPublic =
    shape === "details" &&
    isPublicDetail(key ?? "", Buffer.from(value, "base64").toString());
  const kind = isPublic ? "public" : "secret";
  return { value, isBase64: shape !== "text", kind, key };
}

/** Unlike a recording, the log also keeps the values of every Secret's public keys. */
export function isSecretInLog({
  isBase64,
  key,
  kind,
  value,
}: SecretValue): boolean {
  if (kind === "public") return false;
  if (key === null || !PUBLIC_DETAIL_KEYS.has(key.toLowerCase())) return true;
  const text = isBase64 ? Buffer.from(value, "base64").toString() : value;
  return !isPublicInLog(key, text);
}

/** Whether a text field may hold a whole Secret as JSON. */
function mayBeSecretJson(text: string): boolean {
  return text.length <= maxAnnotationChars && embedsSecret(text);
}

/**
 * Returns a function that gives the redaction schema of each member of `value`; null = the member
 * holds no secrets.
 */
export function shapesIn(
  value: JsonObject | readonly JsonValue[],
  shape: Shape,
): (name: string) => Shape | null {
  if (typeof shape === "object") {
    const { "*": entry } = shape;
    if (entry !== undefined) return () => entry;
    return (name) =>
      Object.hasOwn(shape, name) ? (shape[name] ?? null) : null;
  }
  if (isSecret(shape) || Array.isArray(value)) return () => shape;
  const holdsSecrets =
    shape === "secrets" || isSecretKind((value as JsonObject)["kind"]);
  return (name) => {
    if (shape === "object" && (name === "apiVersion" || name === "kind"))
      return null;
    if (name === LAST_APPLIED) return "applied";
    if (!holdsSecrets) return "json";
    const field = SECRET_OBJECT_FIELDS.get(name) ?? "json";
    const isConnectionSecret =
      (value as JsonObject)["type"] === CONNECTION_SECRET_TYPE;
    return field === "base64" && isConnectionSecret ? "details" : field;
  };
}

/** Whether the whole value is secret. */
export function isSecret(shape: Shape): shape is SecretShape {
  return (
    shape === "applied" ||
    shape === "base64" ||
    shape === "details" ||
    shape === "text"
  );
}

/** Returns null if the text is not valid JSON. */
function parseAnnotation(text: string): JsonValue {
  if (text.length > maxAnnotationChars)
    throw new Error("it has an annotation larger than Kubernetes allows");
  try {
    return JSON.parse(text) as JsonValue;
  } catch {
    return null;
  }
}
