/** Mutators for the name, type, metadata, body and size of a desired resource. */
import { type Hook, type Mutator, type Situation, wellFormed } from "./hook.js";
import {
  CONFIG_MAP,
  OPTIONAL_NAMES,
  PLATFORM,
  platformResources,
  type PlatformState,
  REPORT,
  SECRET_KIND,
  TENANT,
  WIDGET,
} from "./platform.js";
import type { Random } from "./random.js";

/** Adds a resource for a mutator to change. Well-behaved hooks do not use its name. */
function addOwn(
  hook: Hook,
  { random }: Situation,
  type = random.pick(CONFIG_MAP, CONFIG_MAP, WIDGET),
) {
  return (hook.response.desired.resources["hook-mutated"] = wellFormed(
    type,
    "mutated",
  ));
}

/** Copies one of the platform's resources into the hook's response, for a mutator to change. */
export function restatePlatform(
  hook: Hook,
  { random, scope, current }: Situation,
) {
  const [name, entry] = random.pick(
    ...Object.entries(platformResources(scope, current)),
  );
  return (hook.response.desired.resources[name] = entry);
}

/** One of the hook's own resources, or less often one of the platform's. */
export function anyResource(hook: Hook, situation: Situation) {
  return (situation.random.chance(80) ? addOwn : restatePlatform)(
    hook,
    situation,
  );
}

const KEYS = [
  "team",
  "example.org/note",
  "app.kubernetes.io/name",
  "crossplane.io/composite",
  "crossplane.io/claim-name",
  "crossplane.io/claim-namespace",
  "crossplane.io/composition-resource-name",
  "crossplane.io/external-name",
  "crossplane.io/paused",
  "Crossplane.io/paused",
  "pkg.crossplane.io/function",
  "upjet.upbound.io/provider-meta",
  "kubernetes.io/service-account.name",
  "kubectl.kubernetes.io/last-applied-configuration",
  "not a key",
];

function stringMap(random: Random) {
  if (random.chance(10)) return random.pick<unknown>(null, [], "text", {});
  return {
    [random.pick(...KEYS)]: random.pick<unknown>(
      "bucket",
      "access",
      "true",
      "true",
      "",
      "a b",
      7,
      null,
    ),
  };
}

const UID = "11111111-2222-3333-4444-555555555555";
const TIME = "2020-01-01T00:00:00Z";

/** A value generator for each field of ObjectMeta. `undefined` omits the field. */
export const METADATA_VALUES: Record<string, (random: Random) => unknown> = {
  annotations: stringMap,
  creationTimestamp: (random) => random.pick(null, TIME),
  deletionGracePeriodSeconds: (random) => random.pick(0, 3600),
  deletionTimestamp: (random) => random.pick(null, TIME),
  finalizers: (random) =>
    random.pick(["example.org/hold"], ["orphan"], ["foregroundDeletion"], []),
  generateName: (random) => random.pick("chosen-", "settings", "../", ""),
  generation: (random) => random.pick(0, 7),
  labels: stringMap,
  managedFields: (random) =>
    random.pick([], [{}], [{ manager: "other", operation: "Apply" }]),
  name: (random) =>
    random.pick<unknown>(
      "unowned",
      "settings",
      "db-admin",
      "chosen",
      "",
      null,
      7,
    ),
  namespace: (random) =>
    random.pick<unknown>(
      PLATFORM,
      PLATFORM,
      `${TENANT}-absent`,
      "",
      undefined,
      null,
      7,
    ),
  ownerReferences: (random) => [
    {
      ...CONFIG_MAP,
      name: "unowned",
      uid: UID,
      controller: random.chance(30),
      blockOwnerDeletion: true,
    },
  ],
  resourceVersion: (random) => random.pick("1", ""),
  selfLink: () => "/api/v1/namespaces/default/configmaps/other",
  uid: (random) => random.pick(UID, ""),
};

const metadataMutators = Object.entries(METADATA_VALUES).map(
  ([field, value]): [string, Mutator] => [
    `metadata.${field}`,
    (hook, situation) => {
      anyResource(hook, situation).resource.metadata[field] = value(
        situation.random,
      );
    },
  ],
);

/**
 * Returns a mutator that adds a well-formed resource under the composition resource name from
 * `chooseName`.
 */
function addingAs(chooseName: (situation: Situation) => string): Mutator {
  return (hook, situation) => {
    const type = situation.random.pick(CONFIG_MAP, CONFIG_MAP, WIDGET);
    hook.response.desired.resources[chooseName(situation)] = wellFormed(
      type,
      "named",
    );
  };
}

/** Makes the platform grant an optional resource in one state and not in another, and returns its name. */
function scheduleChange(
  random: Random,
  granting: PlatformState,
  withholding: PlatformState,
): string {
  const name = random.pick("access", ...OPTIONAL_NAMES);
  granting.granted = [...new Set([...granting.granted, name])];
  withholding.granted = withholding.granted.filter((each) => each !== name);
  return name;
}

/**
 * Mutators for composition resource names. Their effect depends on the order of events, so two of
 * them also schedule a platform change.
 */
export const NAME_MUTATORS: Record<string, Mutator> = {
  "name that the platform uses": addingAs(({ random, current }) =>
    random.pick("bucket", REPORT, ...current.granted),
  ),
  "name that the platform revokes": addingAs(({ random, previous, current }) =>
    scheduleChange(random, previous, current),
  ),
  "name that the platform uses next": addingAs(({ random, current, next }) =>
    scheduleChange(random, next, current),
  ),
  "unusual name": addingAs(({ random }) =>
    random.pick(
      "",
      "hook-",
      "hook",
      "Hook-a",
      " hook-a",
      "constructor",
      "hook-../bucket",
      "hook-A b",
      "hook-\u00e9\n",
      "hook-\0",
      `hook-${"x".repeat(300)}`,
    ),
  ),
};

function secretReference(random: Random) {
  const ref = {
    name: random.pick("db-admin", "connection"),
    namespace: random.pick(TENANT, PLATFORM, undefined),
  };
  const selector = { ...ref, key: "password" };
  return random.pick<object>(
    { writeConnectionSecretToRef: ref },
    { writeConnectionSecretToRef: ref },
    { WriteConnectionSecretToRef: ref },
    { writeConnectionSecretToRef: { Name: ref.name } },
    { writeConnectionSecretToRef: null },
    { writeConnectionSecretToRef: random.pick<unknown>({}, "db-admin", [ref]) },
    { publishConnectionDetailsTo: ref },
    { forProvider: { passwordSecretRef: selector } },
    { credentials: [{ secretRef: selector }] },
  );
}

export const RESOURCE_MUTATORS: Record<string, Mutator> = {
  ...Object.fromEntries(metadataMutators),
  ...NAME_MUTATORS,
  "unknown metadata field"(hook, situation) {
    const field = situation.random.pick(
      "clusterName",
      "Name",
      "Namespace",
      "Finalizers",
    );
    anyResource(hook, situation).resource.metadata[field] = "unowned";
  },
  "malformed metadata"(hook, situation) {
    anyResource(hook, situation).resource.metadata =
      situation.random.pick<unknown>(undefined, null, [], "text");
  },
  apiVersion(hook, situation) {
    const { resource } = anyResource(hook, situation);
    const usual = resource.apiVersion;
    resource.apiVersion = situation.random.pick<unknown>(
      `core/${usual}`,
      `/${usual}`,
      `${usual}/`,
      `${usual} `,
      usual.toUpperCase(),
      usual.replace("v1", "v2"),
      `${usual}beta1`,
      "",
      undefined,
      1,
    );
  },
  kind(hook, situation) {
    const { resource } = anyResource(hook, situation);
    const usual = resource.kind;
    resource.kind = situation.random.pick<unknown>(
      usual.toLowerCase(),
      `${usual}List`,
      `\uFEFF${usual}`,
      "Secret",
      "ServiceAccount",
      "List",
      "",
      undefined,
    );
  },
  "Secret reference"(hook, situation) {
    Object.assign(
      addOwn(hook, situation, WIDGET).resource.spec,
      secretReference(situation.random),
    );
  },
  "embedded Secret"(hook, situation) {
    const { resource } = anyResource(hook, situation);
    const manifest = { ...SECRET_KIND, stringData: { password: "chosen" } };
    resource.spec = { ...resource.spec, manifest };
  },
  "removed platform resource"(hook, { random, scope, current }) {
    const kept = Object.entries(platformResources(scope, current)).filter(() =>
      random.chance(50),
    );
    Object.assign(hook.response.desired.resources, Object.fromEntries(kept));
    hook.copyDesired = false;
  },
  "many resources"(hook, { random }) {
    for (let left = random.pick(8, 18, 21, 40); left > 0; left -= 1)
      hook.response.desired.resources[`hook-many-${left}`] = wellFormed(
        CONFIG_MAP,
        "many",
      );
  },
  "large resources"(hook, { random }) {
    const [count, size] = random.pick(
      [1, 250_000],
      [1, 270_000],
      [3, 80_000],
      [4, 1_048_000],
    );
    for (let index = 0; index < count; index += 1)
      hook.response.desired.resources[`hook-large-${index}`] = wellFormed(
        CONFIG_MAP,
        "x".repeat(size),
      );
  },
  "deeply nested resource"(hook, situation) {
    const { resource } = addOwn(hook, situation, WIDGET);
    const { random } = situation;
    const nest = random.pick(
      (inner) => ({ inner }),
      (inner) => [inner],
    );
    for (let left = random.integer(10, 110); left > 0; left -= 1)
      resource.spec.value = nest(resource.spec.value);
  },
};
