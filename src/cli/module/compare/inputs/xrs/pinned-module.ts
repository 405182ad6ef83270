/** Checks that the module which a step names is one of the compared ones. */
import { isDeepStrictEqual } from "node:util";

import {
  type ModuleManifest,
  requirementsOf,
} from "../../../../../admission/index.js";
import { locationOf } from "../../../../../common/describe-source.js";
import { errorText, escaped, quoted } from "../../../../../common/errors.js";
import type { ModuleSource } from "../../../../../common/ports.js";
import { createRequestScope } from "../../../../../common/request-scope.js";
import { LoaderError } from "../../../../../loader/index.js";
import type { Runtime } from "../../../../../runtime/create.js";
import type { Print } from "../../../../common/exit-code.js";
import type { FoundModule } from "../../../../common/find-module.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { CompareContext } from "../../context.js";
import { matchesModule, sourceOf } from "./find-step.js";

interface Pinned {
  readonly digest: string;
  readonly manifest: ModuleManifest | null;
}

/**
 * Returns why the step would not run one of the `expected` modules, or null if it would. A single
 * expected module is the one to be deployed, so its manifest must match too.
 */
export type CheckPinned = (
  step: Step,
  xr: KubernetesObject,
  expected: readonly FoundModule[],
) => Promise<string | null>;

export function createPinnedCheck(
  compareContext: CompareContext,
  note: Print,
): CheckPinned {
  const resolved = new Map<string, Pinned | LoaderError>();
  return async (step, xr, expected) => {
    // The run itself reports an invalid Input, except for its `module`, which a replay replaces.
    const source = await sourceOf(step.input ?? {}, xr, compareContext).catch(
      errorText,
    );
    if (typeof source === "string" || source === null)
      return expected.length === 1
        ? `the step ${quoted(step.name)} runs no module: ${source ?? "the XR chooses none"}`
        : null;
    if (expected.length === 0) return null;
    const key = JSON.stringify(source);
    const pinned =
      resolved.get(key) ?? (await resolve(source, compareContext.parts));
    resolved.set(key, pinned);

    const location = escaped(locationOf(source), 1_000);
    const subject = `the step ${quoted(step.name)} pins ${location}`;
    if (!(pinned instanceof LoaderError))
      return mismatchOf(subject, pinned, expected);
    const hasSameName = expected.some((one) =>
      matchesModule(source, one, undefined),
    );
    const unchecked = `${subject}, which cannot be checked against the compared module`;
    // A path is relative to the server's --module-dir, which this machine may not have.
    if (hasSameName && source.type === "Path") {
      if (expected.length === 1) note(`${unchecked} without --module-dir`);
      return null;
    }
    if (hasSameName || expected.length === 1)
      return `${unchecked}: ${pinned.message}`;
    note(
      `${location} of the step ${quoted(step.name)} is assumed to be the old module`,
    );
    return null;
  };
}

function mismatchOf(
  subject: string,
  { digest, manifest }: Pinned,
  expected: readonly FoundModule[],
): string | null {
  const same = expected.find(({ found }) => found.module.digest === digest);
  if (same === undefined)
    return `${subject} (${digest}), which is another module than ${expected.map(({ name }) => name).join(" and ")}`;
  if (
    expected.length > 1 ||
    isDeepStrictEqual(effectOf(manifest), effectOf(same.manifest))
  )
    return null;
  return `${subject}, whose manifest has other requires or fallbacks than that of ${same.name}`;
}

function effectOf(manifest: ModuleManifest | null): unknown[] {
  if (manifest === null) return [];
  const { fallbacks, requires } = manifest;
  return [
    ...requirementsOf(requires),
    ...requires.credentials,
    ...requires.env,
    ...fallbacks,
  ];
}

/** Uses this machine's Docker login instead of the step's pull credential. */
async function resolve(
  source: ModuleSource,
  { admission, loader }: Runtime,
): Promise<Pinned | LoaderError> {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  try {
    const found = await loader().resolve(
      source.type === "OCI" ? { ...source, credentials: null } : source,
      { credentialOf: () => null, redirectPolicy: null, signature: null },
      scope,
    );
    const { description, digest } = found.module;
    const bytes = await found.readModuleManifest(scope);
    return {
      digest,
      manifest: bytes && admission.readModuleManifest(bytes, description),
    };
  } catch (thrown) {
    if (thrown instanceof LoaderError) return thrown;
    throw thrown;
  }
}
