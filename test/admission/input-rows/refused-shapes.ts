import type { JsonObject, JsonValue } from "../../../src/admission/index.js";
import {
  fromModule,
  DIGEST,
  httpModule,
  withLimits,
  objectOf,
  ociModule,
  OTHER_DIGEST,
  pathModule,
  POLICY,
  type RefusedRow,
  rowsOf,
  TYPES,
  MODULE_URL,
} from "./row.js";

const NOT_OBJECTS: readonly JsonValue[] = [5, true, "text", []];

const MISSING: readonly RefusedRow[] = [
  { name: "no module", fields: {}, wantMessage: "module is required" },
  {
    name: "no maxAge",
    fields: { ...pathModule(), responseCache: {} },
    wantMessage: "maxAge is required",
  },
  {
    name: "module null",
    fields: { module: null },
    wantMessage: "module is required",
  },
  {
    name: "an empty module",
    fields: { module: {} },
    wantMessage: "module.type is required",
  },
  {
    name: "no module.type",
    fields: { module: objectOf("Path") },
    wantMessage: "module.type is required",
  },
  {
    name: "module.type null",
    fields: pathModule({ type: null }),
    wantMessage: "module.type is required",
  },
  {
    name: "only an unknown module.type",
    fields: { module: { type: "Git" } },
    wantMessage: "module.type: expected",
  },
  {
    name: "an OCI module without ref",
    fields: { module: { type: "OCI", oci: {} } },
    wantMessage: "module.oci.ref is required",
  },
  {
    name: "an OCI module with ref null",
    fields: ociModule({ ref: null }),
    wantMessage: "module.oci.ref is required",
  },
  {
    name: "an HTTP module without url",
    fields: { module: { type: "HTTP", http: { digest: DIGEST } } },
    wantMessage: "module.http.url is required",
  },
  {
    name: "an HTTP module without digest",
    fields: { module: { type: "HTTP", http: { url: MODULE_URL } } },
    wantMessage: "module.http.digest is required",
  },
];

const WRONG_OBJECTS: readonly RefusedRow[] = [
  ...rowsOf("metadata", NOT_OBJECTS, (metadata) => ({
    ...pathModule(),
    metadata,
  })),
  ...rowsOf("module", NOT_OBJECTS, (module) => ({ module })),
  ...rowsOf("module.oci", NOT_OBJECTS, (oci) => ({
    module: { type: "OCI", oci },
  })),
  ...rowsOf("module.http", NOT_OBJECTS, (http) => ({
    module: { type: "HTTP", http },
  })),
  ...rowsOf("limits", NOT_OBJECTS, (limits) => withLimits(limits)),
  ...rowsOf("config", NOT_OBJECTS, (config) => ({ ...pathModule(), config })),
];

/** A module needs exactly one source: `from`, or the field that matches its type. */
const WRONG_SOURCES: readonly RefusedRow[] = TYPES.flatMap((type) => [
  {
    name: `no source field with type ${type}`,
    fields: { module: { type }, compositionPolicy: POLICY },
    wantMessage: "is required with module.type",
  },
  {
    name: `from together with the source field of type ${type}`,
    fields: fromModule(type, objectOf(type)),
    wantMessage: "are both set",
  },
  ...TYPES.filter((other) => other !== type).flatMap((other) => [
    {
      name: `the source field of ${other} with type ${type}`,
      fields: { module: { type, ...objectOf(other) } },
      wantMessage: "is not allowed with module.type",
    },
    {
      name: `the source fields of ${type} and ${other} with type ${type}`,
      fields: { module: { type, ...objectOf(type), ...objectOf(other) } },
      wantMessage: "is not allowed with module.type",
    },
    {
      name: `from and the source field of ${other} with type ${type}`,
      fields: fromModule(type, objectOf(other)),
      wantMessage: "is not allowed with module.type",
    },
  ]),
]);

const CONFLICTS: readonly RefusedRow[] = [
  ...(["OCI", "HTTP"] as const).flatMap((type) => [
    {
      name: `${type} chosen by the XR without a compositionPolicy`,
      fields: { module: { type, from: "status.module" } },
      wantMessage: "has no compositionPolicy",
    },
    ...rowsOf(
      "compositionPolicy",
      [null, "", " \n"],
      (compositionPolicy): JsonObject => ({
        ...fromModule(type, { from: `spec.${type}` }),
        compositionPolicy,
      }),
    ),
    {
      name: `manifestPath with ${type} chosen by the XR`,
      fields: fromModule(type, { manifestPath: "wasmfn.yaml" }),
      wantMessage: "module.manifestPath is not allowed",
    },
    {
      name: `manifestPath with type ${type}`,
      fields: {
        module: { type, ...objectOf(type), manifestPath: "wasmfn.yaml" },
      },
      wantMessage: "module.manifestPath is not allowed",
    },
  ]),
  ...[{}, { from: null }].map((extra) => ({
    name: `allowEmpty with ${JSON.stringify(extra)}`,
    fields: pathModule({ allowEmpty: true, ...extra }),
    wantMessage: "module.allowEmpty is set",
  })),
  {
    name: "configFrom together with config",
    fields: { ...pathModule(), config: {}, configFrom: "spec.config" },
    wantMessage: "configFrom are both set",
  },
  {
    name: "an expectedDigest that differs from the digest in ref",
    fields: ociModule({ expectedDigest: OTHER_DIGEST }),
    wantMessage: "is pinned to",
  },
  {
    name: "manifestURL without manifestDigest",
    fields: httpModule({ manifestURL: MODULE_URL }),
    wantMessage: "module.http.manifestDigest is not",
  },
  {
    name: "manifestDigest without manifestURL",
    fields: httpModule({ manifestURL: null, manifestDigest: DIGEST }),
    wantMessage: "module.http.manifestURL is not",
  },
];

/** Unknown fields are refused with any value, so that a misspelled restriction is not ignored. */
const UNKNOWN: readonly RefusedRow[] = [null, "text", {}].flatMap((unknown) => [
  ...[
    { name: "the Input", fields: { ...pathModule(), unknown } },
    { name: "module", fields: pathModule({ unknown }) },
    { name: "module.oci", fields: ociModule({ unknown }) },
    { name: "module.http", fields: httpModule({ unknown }) },
    { name: "limits", fields: withLimits({ unknown }) },
  ].map(({ name, fields }) => ({
    name: `${JSON.stringify(unknown)} in an unknown field of ${name}`,
    fields,
    wantMessage: "unknown field",
  })),
]);

const MISSPELT: readonly RefusedRow[] = [
  ...["compositionpolicy", "composition_policy", "Limits", "spec"].map(
    (field) => ({
      name: `${field} in the Input`,
      fields: { ...ociModule(), [field]: POLICY },
      wantMessage: "unknown field",
    }),
  ),
  ...["ref", "url", "digest", "credentials", "From", "OCI"].map((field) => ({
    name: `${field} in module`,
    fields: pathModule({ [field]: "text" }),
    wantMessage: "unknown field",
  })),
  {
    name: "__proto__ in module",
    fields: pathModule(JSON.parse('{"__proto__": {}}') as JsonObject),
    wantMessage: "unknown field",
  },
  ...["policy", "sandbox"].flatMap((field) =>
    [null, {}, POLICY].map((value) => ({
      name: `${field}, which was removed, set to ${JSON.stringify(value)}`,
      fields: { ...pathModule(), [field]: value },
      wantMessage: "was removed",
    })),
  ),
];

/** Inputs with fields that are missing, unknown, not objects, or mutually exclusive. */
export const refusedShapes = [
  ...MISSING,
  ...WRONG_OBJECTS,
  ...WRONG_SOURCES,
  ...CONFLICTS,
  ...UNKNOWN,
  ...MISSPELT,
];
