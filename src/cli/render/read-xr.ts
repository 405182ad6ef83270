import { escaped, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { member, optionalText, path, text } from "../files/fields.js";
import {
  type KubernetesObject,
  namesOf,
  onlyOne,
  readObject,
  readObjects,
} from "../files/kubernetes-object.js";
import { claimRefusal, isClaimOf } from "./claim.js";
import { isLegacyDefinition, withDefaults } from "./definition.js";
import { isName, NAME_RULE } from "./identity.js";

/** Where a composite resource is; null = there is none. */
export interface XrLocations {
  /** Of an Operation, where there is no Composition. */
  readonly xr: string;
  /** Which of the objects in that file: `name` or `namespace/name`. */
  readonly xrName: string | null;
  /** What defines the composite resource. */
  readonly definition: string | null;
}

/** What is rendered, and whether Crossplane's own fields are among the others of its spec, as in Crossplane 1. */
interface FoundXr {
  readonly xr: KubernetesObject;
  readonly isLegacy: boolean;
}

/**
 * Reads the composite resource, with the defaults of its definition; or the Operation.
 * @param compositions what it may be for
 * @throws FileError file-unreadable, file-invalid
 */
export async function readXr(
  { xr: location, xrName, definition }: XrLocations,
  compositions: readonly KubernetesObject[],
): Promise<FoundXr> {
  const objects = await readObjects(location);
  const xr = chooseXr(objects, location, xrName, compositions);
  const name = path(xr.root, "metadata", "name");
  if (!isName(text(name))) {
    throw new FileError(
      "file-invalid",
      `${name.where}: expected ${NAME_RULE}, got ${quoted(xr.name)}`,
    );
  }
  if (definition === null) return { xr, isLegacy: false };
  const defining = await readObject(definition);
  return {
    xr: withDefaults(xr, defining),
    isLegacy: isLegacyDefinition(defining),
  };
}

/** The object that is chosen by name, or the only one that a Composition is for. */
function chooseXr(
  objects: readonly KubernetesObject[],
  location: string,
  name: string | null,
  compositions: readonly KubernetesObject[],
): KubernetesObject {
  const named = objects.filter((object) => isNamed(object, name));
  if (named.length === 0 && objects.length > 0) {
    throw new FileError(
      "file-invalid",
      `--xr-name: nothing in ${escaped(location, 4096)} is named ${escaped(name ?? "")}: it has ${namesOf(objects)}`,
    );
  }
  const types = compositions.map(({ root }) => {
    const type = path(root, "spec", "compositeTypeRef");
    return {
      apiVersion: optionalText(member(type, "apiVersion")),
      kind: optionalText(member(type, "kind")),
    };
  });
  const fitting = named.filter(({ apiVersion, kind }) =>
    types.some((type) => type.apiVersion === apiVersion && type.kind === kind),
  );
  const found = fitting.length === 0 ? named : fitting;
  if (found.length > 1) {
    throw new FileError(
      "file-invalid",
      `${escaped(location, 4096)}: expected one object to render, got ${found.length} (${namesOf(found)}): choose one with --xr-name`,
    );
  }
  const xr = onlyOne(found, location);
  const claimed = types.find((type) => isClaimOf(xr, type));
  if (claimed === undefined || fitting.length > 0) return xr;
  throw claimRefusal(xr, claimed.kind);
}

function isNamed(object: KubernetesObject, name: string | null): boolean {
  return (
    name === null ||
    name === object.name ||
    name === `${object.namespace}/${object.name}`
  );
}
