import type {
  ComposeResourceRequest,
  RequireResourceRequest,
  ResourceKind,
} from "../cedar/actions.js";
import type { ResponseAction } from "../cedar/response-rules.js";
import type { Declarations } from "../manifest/manifest.js";
import {
  evaluatingLayers,
  permitsResponse,
  type ResponseLayers,
  type ResponseActionRequest,
} from "./response-layer.js";

/** The facts about a step that are known before its module runs. */
interface DeclaringStep {
  readonly xrKind: ResourceKind | null;
  readonly namespace: string;
  /** The restricted profile's name prefix; "" without the profile. */
  readonly namePrefix: string;
}

/**
 * Lists the manifest declarations that a policy layer would refuse, one line each. Names and labels
 * are unknown until the module runs, so the authorization requests omit them. A declaration passes
 * if any combination of namespace, naming mode and API version mentioned in the policies is
 * permitted.
 * @param module the module's description in messages
 */
export async function declaredRefusals(
  { composes, resources }: Declarations,
  module: string,
  { namePrefix, namespace, xrKind }: DeclaringStep,
  layers: ResponseLayers,
): Promise<string[]> {
  const refusals: string[] = [];
  const check = async (
    what: string,
    action: ResponseAction,
    requests: readonly ResponseActionRequest[],
  ) => {
    for (const evaluator of evaluatingLayers(layers, action)) {
      const decisions = await Promise.all(
        requests.map((request) => permitsResponse(evaluator, request)),
      );
      if (decisions.includes(true)) continue;
      refusals.push(
        `module ${module} declares that it ${what}, which the ${evaluator.displayName} does not permit (${action})`,
      );
    }
  };
  const identities = [undefined, namespace].flatMap((objectNamespace) => [
    { objectNamespace, nameGenerated: true },
    { objectNamespace, nameGenerated: false, objectName: "" },
  ]);
  for (const { kind, changes } of composes) {
    const target = kind === xrKind ? "composite" : "composed";
    for (const change of changes) {
      const action = "composeResource";
      const name = target === "composed" && change === "add" ? namePrefix : "";
      const request = { action, kind, change, name, target } as const;
      await check(
        `composes ${kind} (${change})`,
        action,
        apiVersionsOf(kind, layers).flatMap((apiVersion) =>
          identities.map((object): ComposeResourceRequest => ({
            ...request,
            ...object,
            apiVersion,
          })),
        ),
      );
    }
  }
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
