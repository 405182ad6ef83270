import type { JsonObject } from "@bufbuild/protobuf";

import {
  connectionSecretGaps,
  observe,
  xrVersionGaps,
} from "../crossplane/observed.js";
import type { Reconcile } from "../crossplane/reconcile.js";
import { observedXr, type XrInputs } from "../crossplane/xr/stored-xr.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import type { Step, StepCredential } from "./composition.js";
import type { ExportedXr } from "./read-xr.js";
import type { RequestFiles } from "./request-files.js";
import type { Pool } from "./requirements.js";
import { findCredentials, type SecretData } from "./secrets.js";

/** The data from which a pipeline's requests are built. */
export interface RenderInputs extends Reconcile, XrInputs {
  readonly steps: readonly Step[];
  /** The Secrets that hold connection details, by `namespace/name`. */
  readonly secrets: ReadonlyMap<string, KubernetesObject>;
  readonly pool: Pool;
  readonly context: JsonObject;
  /** The Secret data of each step credential whose Secret was supplied. */
  readonly credentialData: ReadonlyMap<StepCredential, SecretData>;
}

/**
 * Builds the inputs for one XR, and warns where its export differs from what Crossplane observes.
 * @throws FileError file-invalid
 */
export function inputsOf(
  { assigned, ...found }: ExportedXr,
  { composition, steps }: Pick<RenderInputs, "composition" | "steps">,
  files: RequestFiles,
): RenderInputs {
  const { context, definition, pool, secrets } = files;
  const { xr } = found;
  const observation = observe(
    found,
    assigned,
    files.exportedKinds,
    pool.diagnostics,
  );
  const { absentNote, observed } = observation;
  if (absentNote !== undefined)
    pool.diagnostics.note(`${xr.root.where}: ${absentNote}`);
  const withDetails = [...(found.isLegacy ? [xr] : []), ...observed.values()];
  const exportGaps = [
    ...observation.gaps,
    ...connectionSecretGaps(withDetails, secrets),
  ];
  const gaps = [
    ...files.gaps,
    // A Composition shows the XR's version itself, and it may be for a new one.
    ...xrVersionGaps(xr, definition, composition ? [] : observed.values()),
    // Without an export, the user asks what the XR composes from scratch.
    ...(files.observed === null ? [] : exportGaps),
  ];
  gaps.forEach(pool.diagnostics.warn);
  const state = { ...found, ...observation, composition, gaps };
  const object = observedXr(state);
  return {
    ...state,
    isOperation: false,
    definition,
    objects: pool.resources,
    steps,
    secrets,
    context,
    observedXr: object,
    // A function can require the XR itself, for example in a list of its kind.
    pool: { ...pool, override: { ...xr, object } },
    credentialData: findCredentials(steps, secrets),
  };
}
