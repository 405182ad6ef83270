import type { JsonObject } from "@bufbuild/protobuf";

import type { KubernetesObject } from "../files/kubernetes-object.js";
import type { Step, StepCredential } from "./composition.js";
import { byResourceName, composedOnly, observedBy } from "../crossplane/observed.js";
import { storedReferences } from "../crossplane/xr/identity.js";
import type { FoundXr } from "./read-xr.js";
import type { RequestFiles } from "./request-files.js";
import type { Pool } from "./requirements.js";
import { findCredentials, type SecretData } from "./secrets.js";
import { observedXr, type XrInputs } from "../crossplane/xr/stored-xr.js";

/** The data from which a pipeline's requests are built. */
export interface RenderInputs extends XrInputs {
  /** If true, `xr` is the Operation. */
  readonly isOperation: boolean;
  /** The XR as functions see it. */
  readonly observedXr: JsonObject;
  readonly definition: KubernetesObject | null;
  readonly steps: readonly Step[];
  /** The Secrets that hold connection details, by `namespace/name`. */
  readonly secrets: ReadonlyMap<string, KubernetesObject>;
  readonly pool: Pool;
  readonly context: JsonObject;
  /** The Secret data of each step credential whose Secret was supplied. */
  readonly credentialData: ReadonlyMap<StepCredential, SecretData>;
}

/**
 * Builds the inputs for one XR.
 * @param composed the XR's composed resources; defaults to those in the files that Crossplane would
 * observe
 * @throws FileError file-invalid
 */
export function inputsOf(
  { xr, isLegacy }: FoundXr,
  { composition, steps }: Pick<RenderInputs, "composition" | "steps">,
  files: RequestFiles,
  composed: readonly KubernetesObject[] = observedBy(
    xr,
    composedOnly(files.observed, [xr]),
    files.pool.print,
  ),
): RenderInputs {
  const { context, definition, pool, secrets } = files;
  for (const { name, root } of composed)
    if (name === "")
      pool.print(
        `warning: ${root.where}: an observed resource in a cluster always has metadata.name, and crossplane render ignores one without it`,
      );
  const state = {
    xr,
    isLegacy,
    composition,
    observed: byResourceName(composed, storedReferences(xr, isLegacy) ?? []),
  };
  const object = observedXr(state);
  return {
    ...state,
    isOperation: false,
    definition,
    steps,
    secrets,
    context,
    observedXr: object,
    // A function can require the XR itself, for example in a list of its kind.
    pool: { ...pool, override: { ...xr, object } },
    credentialData: findCredentials(steps, secrets),
  };
}
