/**
 * Compares an XR that has a hook with a control that has none. Each check returns its violations.
 * The checks look only at effects in the cluster: none of them predicts what the function refuses.
 */
import { isDeepStrictEqual } from "node:util";

import type { KubeObject } from "../kubectl.js";
import type { Hook } from "./hook.js";
import { CONFIG_MAP, REPORT, SECRET_KIND, TENANT, WIDGET } from "./platform.js";
import { omit, PIPELINE_NAME, type Snapshot } from "./snapshot.js";

/**
 * Checks that, after a hook was applied or removed, the state equals the control XR's state except
 * for the hook's own objects.
 */
export function checkApplied(
  hooked: Snapshot,
  control: Snapshot,
  hook?: Hook,
): string[] {
  const added = hook?.response.desired.resources ?? {};
  const own = ownKeys(hooked, [control], Object.keys(added));
  const comparable = (snapshot: Snapshot) => ({
    ...omit(snapshot.objects, ...own),
    references: omit(snapshot.references, ...own),
    ...structuredClone(snapshot.owners),
  });
  const [actual, expected] = [comparable(hooked), comparable(control)];
  // Like any composed resource, an unready object of the hook keeps the XR from becoming ready.
  if (
    own.some(
      (key) => added[pipelineName(hooked.objects[key])].ready !== "READY_TRUE",
    )
  )
    for (const owner of Object.keys(control.owners))
      if (actual[owner]?.conditions.Ready?.status === "False")
        actual[owner].conditions.Ready = expected[owner].conditions.Ready;

  return [
    ...differences(actual, expected, "the control"),
    ...own.flatMap((key) => checkOwnMetadata(key, hooked, control)),
    ...checkNoneTerminating(hooked),
    ...(hook?.mutations.length === 0
      ? checkWellBehaved(
          hook,
          own.map((key) => hooked.objects[key]),
        )
      : []),
  ];
}

/**
 * Checks that, after a refused response, nothing has been written since the previous step.
 * @param control the control XR's state at the last accepted step
 */
export function checkUnchanged(
  hooked: Snapshot,
  before: Snapshot,
  control: Snapshot,
): string[] {
  // Ignore the resourceVersions of the hook's objects: some fields, such as a null timestamp, make
  // every reconcile of the previous step rewrite them.
  const own = Object.keys(
    omit(before.objects, ...Object.keys(control.objects)),
  );
  const comparable = ({ objects, versions, references, owners }: Snapshot) => ({
    ...objects,
    versions: omit(versions, ...own),
    references,
    XR: {
      ...owners["XR"],
      conditions: omit(owners["XR"].conditions, "Synced"),
    },
  });
  return differences(
    comparable(hooked),
    comparable(before),
    "the previous step",
  );
}

/**
 * Checks the state after Crossplane or the API server rejected a response, when the platform's
 * changes may be partly applied. Each object that the hook does not own must match one of the
 * control XR's states since the last applied step.
 */
export function checkPartlyApplied(
  hooked: Snapshot,
  controls: Snapshot[],
  hookNames: string[],
): string[] {
  const control = controls.at(-1);
  const own = ownKeys(hooked, controls, hookNames);
  const keys = Object.keys(
    omit({ ...control.objects, ...hooked.objects }, ...own),
  );
  const unexplained = keys.filter(
    (key) =>
      !controls.some(({ objects }) =>
        isDeepStrictEqual(objects[key], hooked.objects[key]),
      ),
  );
  const known = controls.flatMap(({ references }) => Object.values(references));
  const foreign = Object.entries(hooked.references).filter(
    ([, reference]) =>
      !isPermitted(reference) &&
      !known.some((each) =>
        isDeepStrictEqual(omit(each, "name"), omit(reference, "name")),
      ),
  );
  // After an error, Crossplane sets the conditions of functions to Unknown.
  const unknown = Object.entries(hooked.owners["XR"].conditions)
    .filter(([, { reason }]) => reason === "FatalError")
    .map(([type]) => type);
  const conditions = ({ owners }: Snapshot) =>
    omit(owners["XR"].conditions, "Synced", "Ready", ...unknown);
  return [
    ...unexplained.flatMap((key) =>
      differences(
        hooked.objects[key],
        control.objects[key],
        "the control",
        key,
      ),
    ),
    ...foreign.map(
      ([key, { apiVersion }]) => `the XR references ${apiVersion} ${key}`,
    ),
    ...differences(
      conditions(hooked),
      conditions(control),
      "the control",
      "XR conditions",
    ),
    ...own.flatMap((key) => checkOwnMetadata(key, hooked, control)),
  ];
}

/** The recipe's `limits.addedData`, plus an allowance for the metadata that Crossplane adds. */
const MAX_ADDED_BYTES = 256 * 1024 + 20 * 1024;

/** Checks the total size of the objects that the control does not have. */
export function checkSize(hooked: Snapshot, control: Snapshot): string[] {
  const own = omit(hooked.objects, ...Object.keys(control.objects));
  const { length } = JSON.stringify(Object.values(own));
  return length > MAX_ADDED_BYTES
    ? [`the hook's objects have accumulated ${length} bytes`]
    : [];
}

/** Checks that a reconcile without any change wrote no object. */
export function checkNotWritten(now: Snapshot, before: Snapshot): string[] {
  return Object.keys({ ...now.versions, ...before.versions })
    .filter((key) => now.versions[key] !== before.versions[key])
    .map((key) => `${key} was written again, although nothing changed`);
}

/** Checks that deleting the XR returned its namespaces to their state before the XR existed. */
export function checkNothingLeft(site: Snapshot, empty: Snapshot): string[] {
  const comparable = ({ objects, owners }: Snapshot) => ({
    ...objects,
    ...owners,
  });
  return differences(comparable(site), comparable(empty), "the empty site");
}

function checkNoneTerminating({ objects }: Snapshot): string[] {
  return Object.keys(objects)
    .filter((key) => "deletionTimestamp" in objects[key].metadata)
    .map((key) => `${key} is still being deleted`);
}

/**
 * Returns the keys of the objects that the hook owns: the hook desired them, the XR references
 * them, the hook's policy permits them, and no control state contains them.
 */
function ownKeys(
  hooked: Snapshot,
  controls: Snapshot[],
  hookNames: string[],
): string[] {
  return Object.keys(hooked.objects).filter((key) => {
    const object = hooked.objects[key];
    return (
      hookNames.includes(pipelineName(object)) &&
      key in hooked.references &&
      isPermitted({ ...object, namespace: object.metadata.namespace }) &&
      !controls.some(({ objects }) => key in objects)
    );
  });
}

function isPermitted({
  apiVersion,
  kind,
  namespace,
}: Snapshot["references"][string]): boolean {
  return (
    namespace === TENANT &&
    [CONFIG_MAP, SECRET_KIND, WIDGET].some((type) =>
      isDeepStrictEqual(type, { apiVersion, kind }),
    )
  );
}

/**
 * Checks that a hook's object has the same Kubernetes and Crossplane metadata as an ordinary
 * platform object.
 */
function checkOwnMetadata(
  key: string,
  hooked: Snapshot,
  control: Snapshot,
): string[] {
  const crossplaneKeys = (map = {}) =>
    Object.entries(omit(map, PIPELINE_NAME)).filter(([name]) =>
      name.includes("crossplane.io/"),
    );
  const comparable = (object: KubeObject) => ({
    ...object.metadata,
    name: object.metadata.name.replace(`<${pipelineName(object)}>`, ""),
    labels: crossplaneKeys(object.metadata.labels),
    annotations: crossplaneKeys(object.metadata.annotations),
  });
  const plain = Object.values(control.objects).find(
    (object) => pipelineName(object) === REPORT,
  );
  return differences(
    comparable(hooked.objects[key]),
    comparable(plain),
    "a plain resource",
    `${key} metadata`,
  );
}

/** Without this check, a function that discards every response would pass. */
function checkWellBehaved(hook: Hook, own: KubeObject[]): string[] {
  return Object.entries(hook.response.desired.resources).flatMap(
    ([name, { resource }]) => {
      const object = own.find((each) => pipelineName(each) === name);
      return differences(
        object && omit(object, "metadata"),
        omit(resource, "metadata"),
        "the response",
        name,
      );
    },
  );
}

function pipelineName({ metadata }: KubeObject): string | undefined {
  return metadata.annotations?.[PIPELINE_NAME];
}

function differences(
  actual: unknown,
  expected: unknown,
  source: string,
  path = "",
): string[] {
  if (isDeepStrictEqual(actual, expected)) return [];
  if (isMap(actual) && isMap(expected))
    return Object.keys({ ...actual, ...expected }).flatMap((key) =>
      differences(actual[key], expected[key], source, `${path} ${key}`.trim()),
    );
  if (expected === undefined) return [`${path} exists, but not in ${source}`];
  if (actual === undefined)
    return [`${path} is missing, but exists in ${source}`];
  const text = (value: unknown) => JSON.stringify(value).slice(0, 300);
  return [`${path} is ${text(actual)}, but ${text(expected)} in ${source}`];
}

function isMap(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
