import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { appendFieldPath } from "../../util/field-path.js";
import { LEFT_OUT, LEFT_OUT_BASE64 } from "./format.js";
import {
  forEachSecret,
  isSecret,
  REQUEST,
  shapesIn,
  type SecretShape,
  type Shape,
} from "./secret-fields.js";
import { createSecretTexts, type SecretTexts } from "./secret-texts.js";

/** Where a value is; null is the request. */
type Place = {
  readonly parent: Place;
  readonly name: string | number;
} | null;

/** Of all paths together: a hostile request could have a long one a million times. */
const maxPathChars = 1024 * 1024;

/**
 * Takes the secrets out of a request in protojson, and their values wherever else they stand in it. Returns
 * the paths of what was left out. The request is changed, and of no use when this throws.
 * @throws Error when it is too much work
 */
export function leaveOutSecrets(request: JsonObject): string[] {
  const secrets = createSecretTexts();
  forEachSecret(request, (secret) => {
    if (secret.kind !== "public") secrets.add(secret);
  });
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

function standInFor(shape: SecretShape): string {
  return shape === "base64" || shape === "details" ? LEFT_OUT_BASE64 : LEFT_OUT;
}

/** Whether the names in it are those of fields, which stay. */
function isMessage(shape: Shape): boolean {
  return typeof shape === "object" && !Object.hasOwn(shape, "*");
}

function pathOf(place: Place): string {
  const names: (string | number)[] = [];
  for (let at = place; at !== null; at = at.parent) names.push(at.name);
  return names.reduceRight<string>(
    (path, name) => appendFieldPath(path, name),
    "",
  );
}
