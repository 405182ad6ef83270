import type {
  ComposeQuestion,
  RequireQuestion,
  ResourceKind,
} from "../cedar/actions.js";
import type { ResponseAction } from "../cedar/response-rules.js";
import type { Declarations } from "../manifest/manifest.js";
import type { Layers } from "./grant.js";
import {
  evaluatingLayers,
  permitsResponse,
  type ResponseQuestion,
} from "./response-layer.js";

/**
 * What a layer would refuse of what a manifest declares, a line each. Names and labels are known when
 * the module has run, so the layers are asked without; of the namespaces and the ways to name an object,
 * one that is permitted is enough.
 * @param module what messages call it
 * @param xr the composite resource's kind and namespace
 */
export async function declaredRefusals(
  { composes, resources }: Declarations,
  module: string,
  xr: { readonly kind: ResourceKind | null; readonly namespace: string },
  layers: Layers,
): Promise<string[]> {
  const refusals: string[] = [];
  const ask = async (
    what: string,
    action: ResponseAction,
    questions: readonly ResponseQuestion[],
  ) => {
    for (const [layer, author] of evaluatingLayers(layers, action)) {
      const answers = await Promise.all(
        questions.map((question) => permitsResponse(layer, question)),
      );
      if (answers.includes(true)) continue;
      refusals.push(
        `module ${module} declares that it ${what}, which the ${author} does not permit (${action})`,
      );
    }
  };
  const identities = [undefined, xr.namespace].flatMap((objectNamespace) => [
    { objectNamespace, nameGenerated: true },
    { objectNamespace, nameGenerated: false, objectName: "" },
  ]);
  for (const { kind, changes } of composes) {
    const target = kind === xr.kind ? "composite" : "composed";
    for (const change of changes) {
      const action = "composeResource";
      const question = { action, kind, change, name: "", target } as const;
      await ask(
        `composes ${kind} (${change})`,
        action,
        identities.map((object): ComposeQuestion => ({
          ...question,
          ...object,
        })),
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
      const { namespace } = xr;
      await ask(`requires ${kind} (by ${way})`, action, [
        selector,
        ...(namespace === "" ? [] : [{ ...selector, namespace }]),
      ]);
    }
  }
  return refusals;
}
