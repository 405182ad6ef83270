/** Exports of an XR and its composed resources, with the faults that real exports have. */
import { PIPELINE_NAME } from "../generative/snapshot.js";
import type { Random } from "../generative/random.js";

export interface Export {
  /** The XR or the Operation. */
  owner;
  /** The contents of `--observed-resources`. */
  observed: object[];
}

/** The objects that an export is made from. */
export interface Source {
  owner;
  /** The objects that the XR references. */
  composed: object[];
  /** Those of them whose names the response omits. */
  omitted: object[];
  /** Objects that the XR controls, but does not reference. */
  leaked: object[];
  /** Objects that no XR has composed. */
  standalone: object[];
  /** Composed objects as the API server returns them in another version. */
  converted: object[];
  /** The connection Secret of a legacy XR. */
  secrets: object[];
}

const OTHER_UID = "99999999-0000-0000-0000-000000000000";

/** Copies an object under another name, without the fields that the API server sets. */
export function copyOf(object, suffix: string, pipelineName?: string) {
  const { annotations, labels, name, namespace, ownerReferences } =
    object.metadata;
  return structuredClone({
    ...object,
    metadata: {
      name: name + suffix,
      namespace,
      labels,
      annotations: {
        [PIPELINE_NAME]: pipelineName ?? annotations[PIPELINE_NAME],
      },
      ownerReferences,
    },
  });
}

/** Copies of all composed objects. They exist only in the export, because Kubernetes would delete them with their missing owner. */
function foreign(
  { composed }: Source,
  suffix: string,
  owner: object,
  metadata: object = {},
) {
  return composed.map((object) => {
    const copy = copyOf(object, suffix);
    Object.assign(copy.metadata, { uid: crypto.randomUUID() }, metadata);
    Object.assign(copy.metadata.ownerReferences[0], { uid: OTHER_UID }, owner);
    return copy;
  });
}

/** Objects that Crossplane does not observe. An export that has them is still complete. */
export const ADDITIONS: Record<string, (source: Source) => object[]> = {
  "leaked objects": ({ leaked }) => leaked,
  "standalone objects": ({ standalone }) => standalone,
  "another XR's objects": (source) =>
    foreign(source, "-other", { name: "other" }),
  "objects of an earlier XR with this name": (source) =>
    foreign(source, "-earlier", {}),
  "objects with the same names in another namespace": (source) =>
    foreign(source, "", {}, { namespace: "elsewhere" }),
};

interface Damage {
  /** Whether the function misses state that it gets in the cluster. Any response could then be another one. */
  hidesState: boolean;
  apply(exported: Export, source: Source, random: Random): void;
}

const isOneOf = (objects: object[]) => (object) =>
  objects.some(({ metadata }) => metadata.uid === object.metadata.uid);

function dropping(choose: (source: Source, random: Random) => object[]) {
  return {
    hidesState: true,
    apply(exported, source, random) {
      const isDropped = isOneOf(choose(source, random));
      exported.observed = exported.observed.filter((one) => !isDropped(one));
    },
  } satisfies Damage;
}

/** Applied in this order, because the first ones find their objects by UID. */
export const DAMAGE: Record<string, Damage> = {
  "drop the omitted objects": dropping(({ composed, omitted }, random) =>
    omitted.length > 0 ? omitted : [random.pick(...composed)],
  ),
  "drop one kind": dropping(({ composed }, random) => {
    const { kind } = random.pick(...composed);
    return composed.filter((one) => one.kind === kind);
  }),
  "drop all objects": dropping(({ composed }) => composed),
  "use another API version": {
    hidesState: true,
    apply(exported, { converted }) {
      exported.observed = exported.observed.map((one) =>
        structuredClone(converted.find(isOneOf([one])) ?? one),
      );
    },
  },
  "use the UID of an earlier XR as the controller": {
    hidesState: false,
    apply({ observed }, { composed, omitted }, random) {
      const stale = observed.filter(isOneOf(random.pick(composed, omitted)));
      for (const { metadata } of stale)
        metadata.ownerReferences[0].uid = OTHER_UID;
    },
  },
  "strip owner references": {
    hidesState: false,
    apply({ observed }) {
      for (const { metadata } of observed) delete metadata.ownerReferences;
    },
  },
  "strip UIDs": {
    hidesState: false,
    apply({ observed, owner }, _, random) {
      const objects = random.pick(observed, [owner], [owner, ...observed]);
      for (const { metadata } of objects) delete metadata.uid;
    },
  },
};

/** @param faults keys of ADDITIONS and DAMAGE */
export function exportOf(
  source: Source,
  faults: string[],
  random: Random,
): Export {
  const chosen = <T>(table: Record<string, T>) =>
    Object.keys(table)
      .filter((name) => faults.includes(name))
      .map((name) => table[name]);
  const added = chosen(ADDITIONS).flatMap((add) => add(source));
  const exported = structuredClone({
    owner: source.owner,
    observed: random.shuffle([...source.composed, ...source.secrets, ...added]),
  });
  for (const damage of chosen(DAMAGE)) damage.apply(exported, source, random);
  return exported;
}
