/**
 * Decides which required resources a module may receive. A request has only the objects, so each one is
 * evaluated through the selectors that match it.
 */
import { yieldToEventLoop } from "../../../util/yield.js";
import type {
  RequireResourceRequest,
  ResourceKind,
} from "../../cedar/actions.js";
import type { SelectorLiterals } from "../../cedar/rules/selector-literals.js";
import { isSecret } from "../resource-kind.js";
import {
  type EvaluatingLayer,
  evaluatingLayers,
  permitsResponse,
  type ResponseLayers,
} from "../response-layer.js";
import { isOtherNamespace, selectsOtherNamespace } from "./confinement.js";
import { createLiftCheck } from "./lifts.js";
import { IF_SAFE, notPermittedByDefault, remedyFor } from "./refusal.js";

type Labels = NonNullable<RequireResourceRequest["labels"]>;

/** An object in a request's required resources. */
export interface RequiredObject {
  readonly kind: ResourceKind;
  readonly name: string;
  /** "" for a cluster-scoped object. */
  readonly namespace: string;
  /** Decodes the object's labels, sorted by key. Most policies need no labels. */
  readonly labels: () => Labels;
}

/** Why a module may not receive an object. */
export interface ObjectRefusal {
  /** Starts with "which". */
  readonly reason: string;
  readonly remedy: string;
}

/** Stands for every namespace that no policy names. */
export const UNNAMED_NAMESPACE = "unnamed.invalid";

const action = "requireResource";
/** One array, because `isRepeated` compares the parts of a request by identity. */
const MATCH_ALL: Labels = [];

/** Covers every combination of eight labels. Only those that a policy reads count. */
const MAX_LABEL_SETS = 256;
const SELECTORS_PER_TURN = 256;

/** Returns null for an object that the module may receive. */
export type ObjectCheck = (
  object: RequiredObject,
) => Promise<ObjectRefusal | null>;

type SelectorTest = (selector: RequireResourceRequest) => Promise<boolean>;

const NOT_SHOWN: ObjectRefusal = {
  reason: `which the restricted profile refuses, unless the policies permit it by its name, by all of its labels, or with its whole kind (${action})`,
  remedy: `${IF_SAFE}, permit it in one of these ways`,
};

/** Creates the check for the objects of one call, by the default for tenants and the restricted profile. */
export function createObjectCheck(
  tenantNamespace: string,
  layers: ResponseLayers,
): ObjectCheck {
  const evaluators = evaluatingLayers(layers, action);
  const isPermitted: SelectorTest = async (selector) =>
    (await refusingLayer(evaluators, selector)) === null;
  const findSelector = createSelectorSearch();
  const checkConfinement =
    layers.confinement &&
    createConfinementCheck(tenantNamespace, layers, isPermitted, findSelector);

  return async (object) => {
    const refusal =
      secretRefusal(object.kind, layers) ?? (await checkConfinement?.(object));
    if (refusal) return refusal;
    if (!layers.hasProfile) return null;
    // Unlike the default, the profile does not try subsets of the labels, so an excluded label holds.
    const selectors = selectorsFor(object, [tenantNamespace], () => [
      object.labels(),
    ]);
    return (await findSelector(selectors, isPermitted)) ? null : NOT_SHOWN;
  };
}

/** Returns the refusal of a kind that no `permit` gives to the step's module; otherwise null. */
export function secretRefusal(
  kind: ResourceKind,
  { hasProfile }: ResponseLayers,
): ObjectRefusal | null {
  if (!hasProfile || !isSecret(kind)) return null;
  return {
    reason: "which the restricted profile refuses, whatever is permitted",
    remedy: "if the module needs the secret, pass it as a step credential",
  };
}

/**
 * Accepts an object that the tenant's module could require itself: both policies permit a selector for
 * it, and a `permit` lifts the default.
 */
function createConfinementCheck(
  tenantNamespace: string,
  layers: ResponseLayers,
  isPermitted: SelectorTest,
  findSelector: SelectorSearch,
): ObjectCheck {
  const isLifted = createLiftCheck(layers, action);
  const isAllowed: SelectorTest = async (selector) =>
    (await isLifted(
      () => selector,
      selectsOtherNamespace(selector, tenantNamespace),
    )) && (await isPermitted(selector));
  const literals = selectorLiteralsIn(layers);
  const isRead = (key: string) =>
    literals.some(({ labelKeys }) => labelKeys.has(key));

  function* candidatesFor(object: RequiredObject) {
    const labelSets = () => labelSetsOf(object.labels(), isRead);
    yield* selectorsFor(object, [tenantNamespace], labelSets);
    if (object.namespace !== "") return;
    // A policy can name hundreds of namespaces, and a permitted selector rarely needs one of them.
    const named = literals.flatMap(({ namespaces }) => [...namespaces]);
    yield* selectorsFor(object, [...named, UNNAMED_NAMESPACE], labelSets);
  }
  /** It usually covers the next object, which the same selector returned. */
  let lastList: PermittedList | undefined;

  return async (object) => {
    if (lastList && isInList(object, lastList)) return null;
    const selector = await findSelector(candidatesFor(object), isAllowed);
    if (selector === null)
      return await refusalOf(object, tenantNamespace, layers);
    if (selector.labels) lastList = { object, labels: selector.labels };
    return null;
  };
}

/** Returns the first selector that passes a test; null = none does. */
type SelectorSearch = (
  selectors: Iterable<RequireResourceRequest>,
  test: SelectorTest,
) => Promise<RequireResourceRequest | null>;

/** The search yields the thread, because cached decisions do not, and the tenant chooses the number of objects. */
function createSelectorSearch(): SelectorSearch {
  let tested = 0;
  return async (selectors, test) => {
    for (const selector of selectors) {
      if (++tested % SELECTORS_PER_TURN === 0) await yieldToEventLoop();
      if (await test(selector)) return selector;
    }
    return null;
  };
}

export function selectorLiteralsIn({
  composition,
  operator,
}: ResponseLayers): SelectorLiterals[] {
  return [composition, operator].flatMap(
    (layer) => layer?.policy.responseRules.selectorLiterals ?? [],
  );
}

/** An object, and the labels of a permitted selector that matches it. */
interface PermittedList {
  readonly object: RequiredObject;
  readonly labels: Labels;
}

function isInList(
  next: RequiredObject,
  { object, labels }: PermittedList,
): boolean {
  if (next.kind !== object.kind || next.namespace !== object.namespace)
    return false;
  if (labels.length === 0) return true;
  const own = new Map(next.labels());
  return labels.every(([key, value]) => own.get(key) === value);
}

/** Explains the refusal of a selector for the object's name. */
async function refusalOf(
  { kind, name, namespace }: RequiredObject,
  tenantNamespace: string,
  layers: ResponseLayers,
): Promise<ObjectRefusal> {
  const refusing = await refusingLayer(evaluatingLayers(layers, action), {
    action,
    kind,
    name,
    labels: null,
    namespace: namespace || null,
  });
  const isOutside = isOtherNamespace(namespace, tenantNamespace);
  const stated = namespace === UNNAMED_NAMESPACE ? "" : namespace;
  const refused = { kind, namespace: stated, isOutside };
  if (refusing === null)
    return {
      reason: notPermittedByDefault(action, layers, refused),
      remedy: remedyFor(action, layers, refused),
    };
  // The rule that lifts the default would not override a `forbid`, or the operator policy.
  return {
    reason: `which the ${refusing.displayName} does not permit (${action})`,
    remedy:
      isOutside && refusing.layer === layers.composition
        ? remedyFor(action, layers, refused)
        : `${IF_SAFE}, permit it in that policy`,
  };
}

async function refusingLayer(
  evaluators: readonly EvaluatingLayer[],
  selector: RequireResourceRequest,
): Promise<EvaluatingLayer | null> {
  for (const evaluator of evaluators)
    if (!(await permitsResponse(evaluator, selector))) return evaluator;
  return null;
}

/**
 * Yields selectors that match an object, starting with those that many objects share.
 * @param ignoredNamespaces those to try for a cluster-scoped object, for which the API server ignores them
 */
function* selectorsFor(
  { kind, name, namespace: own }: RequiredObject,
  ignoredNamespaces: readonly string[],
  labelSets: () => Iterable<Labels>,
): Generator<RequireResourceRequest> {
  const stated = own === "" ? ignoredNamespaces.filter(Boolean) : [own];
  const [first = null] = stated;
  const namespaces = new Set([first, null, ...stated]);
  for (const namespace of namespaces)
    yield { action, kind, name: null, labels: MATCH_ALL, namespace };
  // Without a namespace, a name matches only a cluster-scoped object.
  for (const namespace of own === "" ? namespaces : [own])
    yield { action, kind, name, labels: null, namespace };
  for (const labels of labelSets())
    for (const namespace of namespaces)
      yield { action, kind, name: null, labels, namespace };
}

/**
 * Yields the subsets of an object's labels that the policies can tell apart. Most rules accept the whole
 * set, but one may exclude a label that the object has, and that the module's selector omits.
 */
function* labelSetsOf(
  labels: Labels,
  isRead: (key: string) => boolean,
): Generator<Labels> {
  const read = labels.filter(([key]) => isRead(key));
  // To a policy, all other labels are alike.
  const other = labels.find(([key]) => !isRead(key));
  if (read.length > 0) yield read;
  for (const subset of subsetsOf(read).take(MAX_LABEL_SETS)) {
    yield subset;
    if (other) yield [...subset, other];
  }
  if (other) yield [other];
}

/** Yields the non-empty subsets of a list, by size. */
function* subsetsOf<T>(items: readonly T[]): Generator<T[]> {
  function* ofSize(size: number, from: number): Generator<T[]> {
    if (size === 0) yield [];
    else
      for (const [offset, item] of items.slice(from).entries())
        for (const rest of ofSize(size - 1, from + offset + 1))
          yield [item, ...rest];
  }
  for (let size = 1; size <= items.length; size++) yield* ofSize(size, 0);
}
