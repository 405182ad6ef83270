/** Generates an XR's earlier file, someone else's change in the cluster, and its new file. */
import { Random } from "../generative/random.js";

interface Schema {
  type: string;
  properties?: Record<string, Schema>;
  items?: Schema;
  default?: unknown;
  nullable?: boolean;
}

/** The fields that the author of a file chooses. */
export interface Fields {
  labels?: Record<string, string | null> | null;
  annotations?: Record<string, string | null> | null;
  spec: Record<string, unknown>;
}

export interface Triple {
  name: string;
  earlier: Fields;
  /** A JSON merge patch. */
  change: Fields;
  file: Fields;
}

const TEXT = { type: "string" };
const objectOf = (properties: Record<string, Schema>) => ({
  type: "object",
  properties,
});

export const SPEC = objectOf({
  size: TEXT,
  tier: { ...TEXT, default: "basic" },
  note: { ...TEXT, nullable: true },
  zones: { type: "array", items: TEXT },
  rules: {
    type: "array",
    items: objectOf({ port: TEXT, protocol: { ...TEXT, default: "TCP" } }),
  },
  network: objectOf({
    cidr: TEXT,
    mode: { ...TEXT, default: "private" },
    dns: objectOf({ zone: TEXT, ttl: TEXT }),
  }),
  backup: {
    ...objectOf({ target: TEXT, period: { ...TEXT, default: "daily" } }),
    default: {},
  },
});
const METADATA_MAP = objectOf({ team: TEXT, "example.org/stage": TEXT });
const METADATA = objectOf({ labels: METADATA_MAP, annotations: METADATA_MAP });
const OWN_FIELDS = [{}, { compositionUpdatePolicy: "Automatic" }];

/** The gate refuses a file in which a single label or annotation is null. */
const nullsIn = (schema: Schema, percent: number) =>
  schema === METADATA_MAP ? 0 : percent;

export function generateTriple(seed: number, number: number): Triple {
  const random = new Random(seed, "applied-xr", number);
  // A server-side apply rejects most nulls, so only some triples have them.
  const nullPercent = random.pick(0, 0, 20);

  function valueOf(schema: Schema, nulls: number) {
    if (schema.properties)
      return editedObject(schema, {}, 55, nullsIn(schema, nulls));
    if (schema.items === undefined) return random.pick("a", "b", "c");
    const length = random.integer(0, 2);
    return Array.from({ length }, () => valueOf(schema.items, 0));
  }

  /** Sets, nulls or omits `percent` of the fields, and edits the other objects likewise. */
  function editedObject(schema: Schema, old, percent: number, nulls: number) {
    const result = { ...old };
    for (const [key, field] of Object.entries(schema.properties)) {
      if (!random.chance(percent)) {
        if (field.properties && old[key])
          result[key] = editedObject(
            field,
            old[key],
            percent,
            nullsIn(field, nulls),
          );
      } else if (random.chance(nulls)) result[key] = null;
      else if (key in old && random.chance(60)) result[key] = undefined;
      else result[key] = valueOf(field, nulls);
    }
    return JSON.parse(JSON.stringify(result));
  }

  const earlier = {
    ...editedObject(METADATA, {}, 70, nullPercent),
    spec: editedObject(SPEC, {}, 60, nullPercent),
  };
  const change = {
    labels: editedObject(METADATA_MAP, {}, 30, 30),
    annotations: editedObject(METADATA_MAP, {}, 30, 30),
    spec: editedObject(SPEC, {}, 30, 30),
  };
  const file = {
    ...editedObject(METADATA, earlier, 30, nullPercent),
    spec: editedObject(SPEC, earlier.spec, 30, nullPercent),
  };
  for (const { spec } of [earlier, file])
    if (random.chance(spec === file.spec ? 60 : 35))
      spec.crossplane = random.pick(...OWN_FIELDS);
  return { name: `case-${number}`, earlier, change, file };
}

/** The kinds of edit that the triples must cover. */
export const EDITS: Record<string, (triple: Triple) => unknown> = {
  "a shortened list": ({ earlier, file }) =>
    file.spec.zones?.length < earlier.spec.zones?.length,
  "a list item with a default": ({ file }) =>
    file.spec.rules?.some((rule) => !("protocol" in rule)),
  "a dropped default": ({ earlier, file }) =>
    earlier.spec.tier && !("tier" in file.spec),
  "a dropped nested field": ({ earlier, file }) =>
    earlier.spec.network?.cidr && file.spec.network && !file.spec.network.cidr,
  "a dropped object that someone else changed": ({ earlier, change, file }) =>
    earlier.spec.network && change.spec.network && !("network" in file.spec),
  "a field that only the cluster has": ({ earlier, change, file }) =>
    change.spec.size && !("size" in earlier.spec) && !("size" in file.spec),
  "dropped labels": ({ earlier, file }) =>
    earlier.labels && !("labels" in file),
  "dropped annotations": ({ earlier, file }) =>
    earlier.annotations && !("annotations" in file),
  "empty labels": ({ file }) =>
    file.labels && Object.keys(file.labels).length === 0,
  "empty annotations": ({ file }) =>
    file.annotations && Object.keys(file.annotations).length === 0,
  "a new null": ({ earlier, file }) =>
    nullKeys(file).some((key) => earlier.spec[key]),
  "the same null in both files": ({ earlier, change, file }) =>
    nullKeys(file).some(
      (key) => earlier.spec[key] === null && change.spec[key],
    ),
  "an absent spec.crossplane": ({ earlier, file }) =>
    !earlier.spec.crossplane && !file.spec.crossplane,
  "an emptied spec.crossplane": emptiesOwnFields,
  "a dropped spec.crossplane": dropsOwnFields,
};

export function dropsOwnFields({ earlier, file }: Triple): boolean {
  return "crossplane" in earlier.spec && !("crossplane" in file.spec);
}

function emptiesOwnFields({ earlier, file }: Triple): boolean {
  const [empty, filled] = OWN_FIELDS;
  return earlier.spec.crossplane === filled && file.spec.crossplane === empty;
}

function nullKeys({ spec }: Fields): string[] {
  return Object.keys(spec).filter((key) => spec[key] === null);
}
