import { escaped } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import {
  member,
  objectOrEmpty,
  optionalText,
  path,
} from "../files/fields.js";
import {
  type KubernetesObject,
  namesOf,
  onlyOne,
  readObjects,
} from "../files/kubernetes-object.js";
import type { Pool } from "./requirements.js";
import { claimRefusal, isClaimOf } from "../crossplane/xr/claim.js";
import { applyDefinition, isLegacyDefinition } from "../crossplane/xr/definition.js";

/** An XR as a cluster stores it, or an Operation. */
export interface FoundXr {
  readonly xr: KubernetesObject;
  /** Whether the Crossplane-managed fields are directly in `spec`, as in Crossplane 1. */
  readonly isLegacy: boolean;
}

/** The other inputs that determine how a cluster would store an XR. */
export interface XrContext {
  readonly definition: KubernetesObject | null;
  /**
   * The observed resources. If they all share one namespace, an XR without a namespace inherits it.
   */
  readonly observed: readonly KubernetesObject[];
  readonly pool: Pick<Pool, "print">;
}

/**
 * Reads one XR or Operation.
 * @param xrName selects an object in the file by `name` or `namespace/name`
 * @param compositions used to recognize the XR among other objects
 * @throws FileError file-unreadable, file-invalid
 */
export async function readXr(
  location: string,
  xrName: string | undefined,
  context: XrContext,
  compositions: readonly KubernetesObject[] = [],
): Promise<FoundXr> {
  const objects = await readObjects(location);
  const xr = chooseXr(objects, location, xrName ?? null, compositions);
  return withDefinition(xr, context);
}

/**
 * Applies the XRD. Without an XRD, a legacy XR is recognized by its `spec.compositionRef`.
 * @throws FileError file-invalid if the XRD defines another type
 */
export function withDefinition(
  xr: KubernetesObject,
  { definition, observed, pool }: XrContext,
): FoundXr {
  if (definition !== null) {
    const [only, other] = new Set(
      observed.map((one) => one.namespace).filter(Boolean),
    );
    const namespace =
      only !== undefined && other === undefined ? only : "default";
    return {
      xr: applyDefinition(xr, definition, namespace, pool.print),
      isLegacy: isLegacyDefinition(definition),
    };
  }
  const { compositionRef, crossplane } = objectOrEmpty(xr.object["spec"]);
  return {
    xr,
    isLegacy: compositionRef !== undefined && crossplane === undefined,
  };
}

/** Selects the object with the given name, or the only object that matches a Composition's type. */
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
  const matching = named.filter(({ apiVersion, kind }) =>
    types.some((type) => type.apiVersion === apiVersion && type.kind === kind),
  );
  const found = matching.length === 0 ? named : matching;
  if (found.length > 1) {
    throw new FileError(
      "file-invalid",
      `${escaped(location, 4096)}: expected one composite resource, got ${found.length} (${namesOf(found)}): choose one with --xr-name`,
    );
  }
  const xr = onlyOne(found, location);
  const claimed = types.find((type) => isClaimOf(xr, type));
  if (claimed === undefined || matching.length > 0) return xr;
  throw claimRefusal(xr, claimed.kind);
}

/** @param name `name` or `namespace/name`; null matches all */
export function isNamed(
  object: KubernetesObject,
  name: string | null,
): boolean {
  return (
    name === null ||
    name === object.name ||
    name === `${object.namespace}/${object.name}`
  );
}
