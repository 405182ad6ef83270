import type { JsonObject } from "@bufbuild/protobuf";

import type { KubernetesObject } from "../files/kubernetes-object.js";
import type { Step, StepCredential } from "./composition.js";
import { replacing } from "./object-store.js";
import { byResourceName, composedOnly, observedBy } from "./observed.js";
import type { FoundXr } from "./xr/read-xr.js";
import type { RequestFiles } from "./request-files.js";
import type { Pool } from "./requirements.js";
import { findCredentials, type SecretData } from "./secrets.js";
import { observedXr, type XrInputs } from "./xr/stored-xr.js";

/** Everything that goes into a pipeline's requests. */
export interface RenderInputs extends XrInputs {
  /** Then `xr` is the Operation. */
  readonly isOperation: boolean;
  readonly definition: KubernetesObject | null;
  readonly steps: readonly Step[];
  /** Where connection details are looked up, by `namespace/name`. */
  readonly secrets: ReadonlyMap<string, KubernetesObject>;
  readonly pool: Pool;
  readonly context: JsonObject;
  /** The data of the Secret that a step's credential refers to, where it was given. */
  readonly credentialData: ReadonlyMap<StepCredential, SecretData>;
}

/**
 * The inputs for one composite resource.
 * @param composed its composed resources; by default those in the files that Crossplane would observe
 * @throws FileError file-invalid
 */
export function inputsOf(
  { xr, isLegacy }: FoundXr,
  { composition, steps }: Pick<RenderInputs, "composition" | "steps">,
  files: RequestFiles,
  composed: readonly KubernetesObject[] = observedBy(
    xr,
    composedOnly(files.observed, [xr]),
    files.pool.say,
  ),
): RenderInputs {
  const { context, definition, pool, secrets } = files;
  for (const { name, root } of composed)
    if (name === "")
      pool.say(
        `warning: ${root.where}: an observed resource in a cluster always has metadata.name, and crossplane render ignores one without it`,
      );
  const state = {
    xr,
    isLegacy,
    composition,
    observed: byResourceName(composed),
  };
  // A function can require the XR itself, for example in a list of its kind.
  const resources = replacing(pool.resources, {
    ...xr,
    object: observedXr(state),
  });
  return {
    ...{ ...state, isOperation: false, definition, steps, secrets, context },
    pool: { ...pool, resources },
    credentialData: findCredentials(steps, secrets),
  };
}
