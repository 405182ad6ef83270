import type { RequireResourceRequest, ResourceKind } from "../cedar/actions.js";
import { AdmissionError } from "../error.js";
import {
  evaluatingLayers,
  permitsResponse,
  type ResponseLayers,
} from "./response-layer.js";

/** A selector in a response's `requirements`. */
export interface RequiredResource extends Omit<
  RequireResourceRequest,
  "action" | "kind"
> {
  readonly field: "resources" | "extra_resources" | "schemas";
  /** The selector's key in the response. */
  readonly key: string;
  readonly apiVersion: string;
  /** Null = the selector has no valid apiVersion and kind. */
  readonly kind: ResourceKind | null;
  /** False if the caller may be a Crossplane that ignores `namespace`. */
  readonly isNamespaceHonoured: boolean;
}

/** All selectors of a response. */
export interface Selectors {
  readonly resources: readonly RequiredResource[];
  readonly schemas: readonly RequiredResource[];
}

/** An object in a request's required resources. */
export interface RequiredObject {
  readonly kind: ResourceKind;
  readonly name: string;
  /** "" for a cluster-scoped object. */
  readonly namespace: string;
  /**
   * Returns the object's labels, sorted by key. Called only if neither a match-all selector nor a
   * name selector is permitted.
   */
  readonly labels: () => NonNullable<RequireResourceRequest["labels"]>;
}

/**
 * Schema selectors have a lower limit: Crossplane parses an OpenAPI document for each, and ignores
 * its deadline while doing so.
 */
const MAX_SELECTORS = { schemas: 32, resources: 100 } as const;

/**
 * Bounds the work that a tenant's module can cause in Crossplane, with or without a policy.
 * @throws AdmissionError require-refused
 */
export function limitSelectors(selectors: Selectors, module: string): void {
  for (const [field, noun] of [
    ["schemas", "schema"],
    ["resources", "resource"],
  ] as const) {
    const { length } = selectors[field];
    if (length <= MAX_SELECTORS[field]) continue;
    throw new AdmissionError(
      "require-refused",
      `module ${module} returned ${length} ${noun} selectors, expected at most ${MAX_SELECTORS[field]} from a module that module.from chooses`,
    );
  }
}

/**
 * Whether both policies permit some selector that matches an object. A function request does not
 * include the selectors that Crossplane used, so this tries each selector form, starting with the
 * forms that many objects share.
 * @param tenantNamespace a selector for a cluster-scoped object may specify this namespace, which
 * has no effect
 */
export async function mayRequire(
  { kind, name, namespace, labels }: RequiredObject,
  tenantNamespace: string,
  layers: ResponseLayers,
): Promise<boolean> {
  const action = "requireResource";
  const evaluators = evaluatingLayers(layers, action);
  const namespaces = [...new Set([namespace || tenantNamespace || null, null])];
  const permitsAny = async (
    match: Pick<RequireResourceRequest, "name" | "labels">,
    candidates: readonly (string | null)[],
  ): Promise<boolean> => {
    for (const candidate of candidates) {
      const request = {
        action,
        kind,
        ...match,
        namespace: candidate,
      } as const;
      let isPermitted = true;
      for (const evaluator of evaluators)
        isPermitted &&= await permitsResponse(evaluator, request);
      if (isPermitted) return true;
    }
    return false;
  };
  return (
    (await permitsAny({ name: null, labels: [] }, namespaces)) ||
    // Without a namespace, a name matches only a cluster-scoped object.
    (await permitsAny(
      { name, labels: null },
      namespace === "" ? namespaces : [namespace],
    )) ||
    (await permitsAny({ name: null, labels: labels() }, namespaces))
  );
}
