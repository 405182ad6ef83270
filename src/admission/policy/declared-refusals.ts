import type {
  ComposeResourceRequest,
  RequireResourceRequest,
  ResourceKind,
} from "../cedar/actions.js";
import type { ResponseAction } from "../cedar/rules/response-rules.js";
import type { Declarations } from "../manifest/manifest.js";
import { type ConfinedRequest, confinementRefusal } from "./confinement.js";
import {
  type EvaluatingLayer,
  evaluatingLayers,
  permitsResponse,
  type ResponseLayers,
  type ResponseActionRequest,
} from "./response-layer.js";

/** The facts about a step that are known before its module runs. */
export interface DeclaringStep {
  readonly xrKind: ResourceKind | null;
  readonly namespace: string;
  /** The restricted profile's name prefix; "" without the profile. */
  readonly namePrefix: string;
}

/**
 * Lists the manifest declarations that a policy layer or the default for tenants would refuse, one line
 * each. Names and labels are unknown until the module runs, so the authorization requests omit them. A declaration passes
 * if any combination of namespace, naming mode and API version mentioned in the policies is
 * permitted.
 * @param module the module's description in messages
 */
export async function declaredRefusals(
  { composes, resources }: Declarations,
  module: string,
  step: DeclaringStep,
  layers: ResponseLayers,
): Promise<string[]> {
  const { namespace } = step;
  const refusals: string[] = [];
  const check = async (
    what: string,
    action: ResponseAction,
    requests: readonly (ResponseActionRequest & ConfinedRequest)[],
  ) => {
    // The default reads none of the attributes in which the requests differ.
    const [sample] = requests;
    const refusal = sample && confinementRefusal(layers.confinement, sample);
    if (refusal)
      refusals.push(`module ${module} declares that it ${what}, ${refusal}`);
    for (const { displayName } of await refusingLayers(
      action,
      requests,
      layers,
    ))
      refusals.push(
        `module ${module} declares that it ${what}, which the ${displayName} does not permit (${action})`,
      );
  };
  for (const { kind, changes } of composes)
    for (const change of changes)
      await check(
        `composes ${kind} (${change})`,
        "composeResource",
        composeSamples(kind, change, step, layers),
      );
  for (const { kind, by } of resources) {
    for (const selectorType of by) {
      const action = "requireResource";
      const selector = {
        action,
        kind,
        name: selectorType === "name" ? "" : null,
        labels: selectorType === "labels" ? [] : null,
        namespace: null,
      } satisfies RequireResourceRequest;
      await check(`requires ${kind} (by ${selectorType})`, action, [
        selector,
        ...(namespace === "" ? [] : [{ ...selector, namespace }]),
      ]);
    }
  }
  return refusals;
}

/** Lists the layers that permit none of the requests. */
export async function refusingLayers(
  action: ResponseAction,
  requests: readonly ResponseActionRequest[],
  layers: ResponseLayers,
): Promise<EvaluatingLayer[]> {
  const refusing: EvaluatingLayer[] = [];
  for (const evaluator of evaluatingLayers(layers, action)) {
    const decisions = await Promise.all(
      requests.map((request) => permitsResponse(evaluator, request)),
    );
    if (!decisions.includes(true)) refusing.push(evaluator);
  }
  return refusing;
}

/** Returns one request for each combination of namespace, naming mode and API version. */
export function composeSamples(
  kind: ResourceKind,
  change: ComposeResourceRequest["change"],
  { namePrefix, namespace, xrKind }: DeclaringStep,
  layers: ResponseLayers,
): ComposeResourceRequest[] {
  const target = kind === xrKind ? "composite" : "composed";
  const identities = [undefined, namespace].flatMap((objectNamespace) => [
    { objectNamespace, nameGenerated: true },
    { objectNamespace, nameGenerated: false, objectName: "" },
  ]);
  return apiVersionsOf(kind, layers).flatMap((apiVersion) =>
    identities.map((object) => ({
      action: "composeResource",
      kind,
      change,
      name: target === "composed" && change === "add" ? namePrefix : "",
      target,
      ...object,
      apiVersion,
      labelKeys: [],
      annotationKeys: [],
    })),
  );
}

/**
 * A manifest declares kinds without an API version, so this returns `v1` plus each version of the
 * group that a policy mentions.
 */
function apiVersionsOf(
  kind: ResourceKind,
  { composition, operator }: ResponseLayers,
): string[] {
  const group = kind.slice(0, kind.indexOf("/") + 1);
  if (group === "core/") return ["v1"];
  const mentioned = [composition, operator]
    .flatMap((layer) => layer?.policy.text.match(API_VERSION) ?? [])
    .filter((apiVersion) => apiVersion.startsWith(group));
  return [...new Set([`${group}v1`, ...mentioned])];
}

const API_VERSION = /(?<=")[a-z0-9.-]+\/v\d\w*/gu;
