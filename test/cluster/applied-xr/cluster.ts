/** Applies triples to the cluster. The XRs are paused, so Crossplane only syncs the claims. */
import { spawnSync } from "node:child_process";

import { expect } from "vitest";

import type { Api } from "../api.js";
import { API_VERSION } from "../definitions.js";
import { create, createNamespace, kubectlEnv, waitFor } from "../kubectl.js";
import { COPY_TYPE } from "./copy-module.js";
import { type Fields, SPEC, type Triple } from "./triples.js";

export interface Variant {
  namespace: string;
  isClaim?: boolean;
  isServerSide?: boolean;
}

export const PAUSED = "crossplane.io/paused";
export const COMPOSITION = "applied-xr";
const CLAIM_KIND = "Parcel";
const CONCURRENCY = 8;
const SYNC_PATIENCE = { timeout: 180_000, interval: 3_000 };

/** The value of `spec.phase`, which shows whether a write has reached an XR. */
type Phase = "earlier" | "changed" | "new";

export const kindOf = ({ isClaim }: Variant) =>
  isClaim ? `X${CLAIM_KIND}` : "XPlot";

export function definitionOf(variant: Variant) {
  const kind = kindOf(variant);
  const plural = `${kind.toLowerCase()}s`;
  const [group, version] = API_VERSION.split("/");
  const properties = { ...SPEC.properties, phase: { type: "string" } };
  const openAPIV3Schema = {
    type: "object",
    properties: { spec: { ...SPEC, properties } },
  };
  const claimNames = {
    kind: CLAIM_KIND,
    plural: `${CLAIM_KIND.toLowerCase()}s`,
  };
  return {
    apiVersion: `apiextensions.crossplane.io/${variant.isClaim ? "v1" : "v2"}`,
    kind: "CompositeResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      names: { kind, plural },
      ...(variant.isClaim ? { claimNames } : { scope: "Namespaced" }),
      versions: [
        {
          name: version,
          served: true,
          referenceable: true,
          schema: { openAPIV3Schema },
        },
      ],
    },
  };
}

export function defineKind(variant: Variant): void {
  const xrd = definitionOf(variant);
  create(xrd);
  waitFor(variant.isClaim ? "Offered" : "Established", xrd);
}

/** The manifest of an XR or its claim. */
export function manifestOf(
  variant: Variant,
  name: string,
  { spec, ...maps }: Fields,
  phase?: Phase,
) {
  return {
    apiVersion: API_VERSION,
    kind: variant.isClaim ? CLAIM_KIND : kindOf(variant),
    metadata: { name, namespace: variant.namespace, ...maps },
    spec: { ...spec, phase, ...(variant.isClaim && { crossplane: undefined }) },
  };
}

/**
 * Returns the XRs before and after the new files were applied, without those whose earlier or new
 * file the API server rejected.
 */
export async function applyTriples(
  api: Api,
  variant: Variant,
  triples: readonly Triple[],
) {
  const { isClaim, namespace } = variant;
  const namesIn = async (phase: Phase) => {
    const kind = isClaim ? CLAIM_KIND : kindOf(variant);
    const objects = await api.list(API_VERSION, kind, namespace);
    const accepted = objects.filter((object) => !isRejectedClaim(object));
    return [...inPhase(accepted, phase).keys()];
  };
  const exportXrs = async (phase: Phase) => {
    const scope = isClaim ? "" : namespace;
    const read = async () =>
      inPhase(await api.list(API_VERSION, kindOf(variant), scope), phase);
    const unsynced = async () => {
      const xrs = await read();
      return (await namesIn(phase)).filter((name) => !xrs.has(name));
    };
    if (isClaim) await expect.poll(unsynced, SYNC_PATIENCE).toEqual([]);
    return read();
  };

  createNamespace(namespace);
  await inBatches(triples, ({ name }) => createPaused(api, variant, name));
  apply(
    variant,
    triples.map(({ name, earlier }) =>
      manifestOf(variant, name, earlier, "earlier"),
    ),
  );
  const names = await namesIn("earlier");
  const deployed = triples.filter(({ name }) => names.includes(name));
  await inBatches(deployed, ({ name, change }) => {
    const annotations = {
      ...change.annotations,
      ...(isClaim && { [PAUSED]: null }),
    };
    const fields = { ...change, annotations };
    const patch = manifestOf(variant, name, fields, "changed");
    return api.patch(patch, patch);
  });
  const before = await exportXrs("changed");
  apply(
    variant,
    deployed.map(({ name, file }) => manifestOf(variant, name, file, "new")),
  );
  const after = await exportXrs("new");
  return deployed
    .filter(({ name }) => before.has(name) && after.has(name))
    .map((triple) => ({
      ...triple,
      exported: before.get(triple.name),
      stored: after.get(triple.name),
    }));
}

/** Creates an XR with the fields that Crossplane would write, and its bound claim. */
async function createPaused(api: Api, variant: Variant, name: string) {
  const annotations = { [PAUSED]: "true" };
  const paused = (spec: Fields["spec"]) =>
    manifestOf(variant, name, { annotations, spec });
  const crossplane = {
    compositionRef: { name: COMPOSITION },
    resourceRefs: [{ ...COPY_TYPE, name }],
  };
  if (!variant.isClaim) return api.create(paused({ crossplane }));

  const type = { apiVersion: API_VERSION, kind: kindOf(variant) };
  const { namespace } = variant;
  const claimRef = { ...type, kind: CLAIM_KIND, namespace, name };
  await api.create({
    ...type,
    metadata: { name, annotations },
    spec: { ...crossplane, claimRef },
  });
  return api.create(paused({ resourceRef: { ...type, name } }));
}

/** kubectl continues after an object that the API server rejects. Any other error throws. */
function apply({ isServerSide }: Variant, items: object[]): void {
  const flags = isServerSide ? ["--server-side", "--force-conflicts"] : [];
  // kubectl validates a List itself, which is slow. The API server still validates each object.
  const { status, stderr } = spawnSync(
    "kubectl",
    ["apply", ...flags, "--validate=false", "--filename", "-"],
    {
      env: kubectlEnv(),
      encoding: "utf8",
      input: JSON.stringify({ apiVersion: "v1", kind: "List", items }),
    },
  );
  if (status !== 0 && !stderr.includes(" is invalid"))
    throw new Error(`kubectl apply failed: ${stderr}`);
}

/** Crossplane's server-side apply can turn an emptied object into a null, which the API server rejects. */
function isRejectedClaim({ status }): boolean {
  const { conditions = [] } = status ?? {};
  return conditions.some(({ message }) => message?.includes(" is invalid"));
}

function inPhase(objects, phase: Phase) {
  return new Map(
    objects
      .filter(({ spec }) => spec.phase === phase)
      .map((object) => [object.metadata.name, object]),
  );
}

async function inBatches<T>(
  items: readonly T[],
  send: (item: T) => Promise<unknown>,
): Promise<void> {
  for (let at = 0; at < items.length; at += CONCURRENCY)
    await Promise.all(items.slice(at, at + CONCURRENCY).map(send));
}
