import type {
  ComposeQuestion,
  RequireQuestion,
  ResourceKind,
} from "../cedar/actions.js";
import type { ResponseAction } from "../cedar/response-rules.js";
import type { Declarations } from "../manifest/manifest.js";
import {
  evaluatingLayers,
  permitsResponse,
  type ResponseLayers,
  type ResponseQuestion,
} from "./response-layer.js";

/** What is known of a step before its module runs. */
interface DeclaringStep {
  readonly xrKind: ResourceKind | null;
  readonly namespace: string;
  /** Of the restricted profile; "" without it. */
  readonly namePrefix: string;
}

/**
 * What a layer would refuse of what a manifest declares, a line each. Names and labels are known when
 * the module has run, so the layers are asked without; of the namespaces and the ways to name an object,
 * one that is permitted is enough. The same holds for the API versions that the policies mention.
 * @param module what messages call it
 */
export async function declaredRefusals(
  { composes, resources }: Declarations,
  module: string,
  { namePrefix, namespace, xrKind }: DeclaringStep,
  layers: ResponseLayers,
): Promise<string[]> {
  const refusals: string[] = [];
  const ask = async (
    what: string,
    action: ResponseAction,
    questions: readonly ResponseQuestion[],
  ) => {
    for (const evaluator of evaluatingLayers(layers, action)) {
      const answers = await Promise.all(
        questions.map((question) => permitsResponse(evaluator, question)),
      );
      if (answers.includes(true)) continue;
      refusals.push(
        `module ${module} declares that it ${what}, which the ${evaluator.author} does not permit (${action})`,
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
      const question = { action, kind, change, name, target } as const;
      await ask(
        `composes ${kind} (${change})`,
        action,
        apiVersionsOf(kind, layers).flatMap((apiVersion) =>
          identities.map((object): ComposeQuestion => ({
            ...question,
            ...object,
            apiVersion,
          })),
        ),
      );
    }
  }
  for (const { kind, by } of resources) {
    for (const way of by) {
      const action = "requireResource";
      const selector = {
        action,
        kind,
        name: way === "name" ? "" : null,
        labels: way === "labels" ? [] : null,
        namespace: null,
      } satisfies RequireQuestion;
      await ask(`requires ${kind} (by ${way})`, action, [
        selector,
        ...(namespace === "" ? [] : [{ ...selector, namespace }]),
      ]);
    }
  }
  return refusals;
}

/** A manifest declares no version: returns `v1` and each one of the kind's group in a policy's text. */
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
