import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  LAST_APPLIED,
  LEFT_OUT,
  LEFT_OUT_BASE64,
  pathBelow,
} from "../../recorded-request.js";
import { createSecretTexts, type SecretTexts } from "./secret-texts.js";

/** What a part of a request is, and so what is secret in it. */
type Shape =
  /** All of it is secret, and its texts are base64 or not. */
  | "base64"
  | "text"
  /** The same, and the text is an object: a Secret in it may have had other values. */
  | "applied"
  /** Whatever somebody wrote, objects of Kubernetes among it. */
  | "json"
  /** The same, one object of Kubernetes: of what type it is says nothing secret, and a module looks at that first. */
  | "object"
  /** Secrets that need not say so, or a list of them. */
  | "secrets"
  /** A message by its fields; others have no secret. Its one field `*` stands for all of a map or a list. */
  | { readonly [field: string]: Shape };

const RESOURCE = { resource: "object", connectionDetails: "base64" } as const;
const STATE = { composite: RESOURCE, resources: { "*": RESOURCE } };
const RESOURCES = { "*": { items: { "*": RESOURCE } } };
const REQUEST: Shape = {
  observed: STATE,
  desired: STATE,
  input: "json",
  context: "json",
  credentials: { "*": "base64" },
  extraResources: RESOURCES,
  requiredResources: RESOURCES,
  requiredSchemas: { "*": { openapiV3: "json" } },
};

/** Where a value is; null is the request. */
type Place = {
  readonly parent: Place;
  readonly name: string | number;
} | null;

/** Of all annotations of an object together. */
const maxAnnotationChars = 256 * 1024;
/** Of all paths together: a hostile request could have a long one a million times. */
const maxPathChars = 1024 * 1024;

/**
 * Takes the secrets out of a request in protojson, and their values wherever else they stand in it. Returns
 * the paths of what was left out. The request is changed, and of no use when this throws.
 * @throws Error when it is too much work
 */
export function leaveOutSecrets(request: JsonObject): string[] {
  const secrets = createSecretTexts();
  collect(request, REQUEST, secrets);
  const places = new Set<Place>();
  clean(request, REQUEST, null, { secrets, places });
  const paths = new Set<string>();
  let chars = 0;
  for (const place of places) {
    const path = pathOf(place);
    chars += path.length;
    if (chars > maxPathChars) throw new Error("too much of it is secret");
    paths.add(path);
  }
  return [...paths];
}

/** Adds the values of all secrets. */
function collect(value: JsonValue, shape: Shape, secrets: SecretTexts): void {
  if (value === null) return;
  if (typeof value === "object") {
    const shapeOf = shapesIn(value, shape);
    for (const [name, member] of Object.entries(value)) {
      const inner = shapeOf(name);
      if (inner !== null) collect(member, inner, secrets);
    }
  } else if (isSecret(shape)) {
    secrets.add(String(value), shape === "base64");
    if (shape === "applied") collect(parsed(String(value)), "json", secrets);
  }
}

interface Cleaning {
  readonly secrets: SecretTexts;
  /** Of what was left out. */
  readonly places: Set<Place>;
}

/** Returns what takes the value's place; objects and lists are changed where they are. */
function clean(
  value: JsonValue,
  shape: Shape,
  place: Place,
  cleaning: Cleaning,
): JsonValue {
  if (value === null || value === "") return value;
  const { secrets, places } = cleaning;
  if (typeof value !== "object") {
    const text = String(value);
    const rest = isSecret(shape) ? standInFor(shape) : secrets.without(text);
    if (rest === text) return value;
    places.add(place);
    return rest;
  }
  const shapeOf = shapesIn(value, shape);
  // A secret is left out as a whole.
  const placeOf = (name: string | number): Place =>
    isSecret(shape) ? place : { parent: place, name };
  if (Array.isArray(value)) {
    for (const [at, item] of value.entries())
      value[at] = clean(item, shapeOf("") ?? shape, placeOf(at), cleaning);
    return value;
  }
  let sameNames = 1;
  for (const [name, member] of Object.entries(value)) {
    const inner = shapeOf(name);
    if (inner === null) continue;
    const rest = isMessage(shape) ? name : secrets.without(name);
    let newName = rest;
    if (rest !== name) {
      Reflect.deleteProperty(value, name);
      while (Object.hasOwn(value, newName))
        newName = `${rest} ${(sameNames += 1)}`;
      places.add(placeOf(newName));
    }
    value[newName] = clean(member, inner, placeOf(newName), cleaning);
  }
  return value;
}

/** Says what each member is; null = there is no secret in it. */
function shapesIn(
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
  const kind = shape === "secrets" ? "Secret" : (value as JsonObject)["kind"];
  return (name) => {
    if (shape === "object" && (name === "apiVersion" || name === "kind"))
      return null;
    if (name === LAST_APPLIED) return "applied";
    if (kind === "Secret" && name === "data") return "base64";
    if (kind === "Secret" && name === "stringData") return "text";
    return kind === "SecretList" && name === "items" ? "secrets" : "json";
  };
}

function isSecret(shape: Shape): shape is "applied" | "base64" | "text" {
  return shape === "applied" || shape === "base64" || shape === "text";
}

function standInFor(shape: "applied" | "base64" | "text"): string {
  return shape === "base64" ? LEFT_OUT_BASE64 : LEFT_OUT;
}

/** Whether the names in it are those of fields, which stay. */
function isMessage(shape: Shape): boolean {
  return typeof shape === "object" && !Object.hasOwn(shape, "*");
}

/** null where the text is no JSON. */
function parsed(text: string): JsonValue {
  if (text.length > maxAnnotationChars)
    throw new Error("it has an annotation that Kubernetes would not take");
  try {
    return JSON.parse(text) as JsonValue;
  } catch {
    return null;
  }
}

function pathOf(place: Place): string {
  const names: (string | number)[] = [];
  for (let at = place; at !== null; at = at.parent) names.push(at.name);
  return names.reduceRight(pathBelow, "");
}
