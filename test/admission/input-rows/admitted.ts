import {
  fromModule,
  DIGEST,
  httpModule,
  type InputRow,
  withEnv,
  withLimits,
  ociModule,
  OTHER_DIGEST,
  pathModule,
  POLICY,
  restricted,
  rowsOf,
  taggedModule,
  TYPES,
  MODULE_URL,
} from "./row.js";

const WHOLE_INPUTS: readonly InputRow[] = [
  { name: "a Path module", fields: pathModule() },
  { name: "an OCI module", fields: ociModule() },
  { name: "an HTTP module", fields: httpModule() },
  {
    name: "a Path module with every field set",
    fields: {
      metadata: { name: "greeter", labels: { a: "b" } },
      ...pathModule({ manifestPath: "wasmfn.yaml", allowEmpty: false }),
      compositionPolicy: POLICY,
      limits: { timeout: "5s", memory: "128Mi", concurrency: 3 },
      responseCache: { maxAge: "1h" },
      ttl: "10m",
      config: { greeting: "hello", list: [1, null, { deep: true }] },
    },
  },
  {
    name: "an OCI module with every field set",
    fields: {
      ...ociModule({ expectedDigest: DIGEST, credentials: "registry" }),
      compositionPolicy: POLICY,
    },
  },
  {
    name: "an HTTP module with every field set",
    fields: {
      ...httpModule({ manifestURL: MODULE_URL, manifestDigest: OTHER_DIGEST }),
      compositionPolicy: POLICY,
    },
  },
  ...TYPES.map((type) => ({
    name: `${type} chosen by the XR`,
    fields: fromModule(type),
  })),
  {
    name: "Path chosen by the XR, which needs no compositionPolicy",
    fields: { module: { type: "Path", from: "spec.module" } },
  },
  {
    name: "Path chosen by the XR, with the Input's manifest",
    fields: fromModule("Path", { manifestPath: "wasmfn.yaml" }),
  },
  ...[true, false].map((allowEmpty) => ({
    name: `allowEmpty ${String(allowEmpty)} with from`,
    fields: fromModule("OCI", { allowEmpty }),
  })),
  {
    name: "allowEmpty false without from",
    fields: pathModule({ allowEmpty: false }),
  },
  {
    name: "a tag with an expectedDigest",
    fields: taggedModule({ expectedDigest: DIGEST }),
  },
  {
    name: "a bare tag, with --allow-unpinned-tags",
    fields: taggedModule(),
    allowUnpinnedTags: true,
  },
  {
    name: "a compositionPolicy that is not valid Cedar, which is checked later",
    fields: { ...ociModule(), compositionPolicy: "no Cedar" },
  },
  {
    name: "a compositionPolicy of 1 MiB",
    fields: { ...ociModule(), compositionPolicy: "/".repeat(1024 * 1024) },
  },
  { name: "empty limits", fields: withLimits({}) },
  { name: "an empty config", fields: { ...pathModule(), config: {} } },
];

const NULLS: readonly InputRow[] = [
  {
    name: "null for the optional fields that restrict nothing",
    fields: {
      ...pathModule(),
      metadata: null,
      limits: null,
      config: null,
      configFrom: null,
    },
  },
  {
    name: "a null config together with configFrom",
    fields: { ...pathModule(), config: null, configFrom: "spec.config" },
  },
  {
    name: "null for every optional field of a Path module",
    fields: pathModule({
      oci: null,
      http: null,
      from: null,
      allowEmpty: null,
      manifestPath: null,
    }),
  },
  {
    name: "null for every optional field of an OCI module",
    fields: ociModule({ expectedDigest: null, credentials: null }),
  },
  {
    name: "a blank expectedDigest",
    fields: ociModule({ expectedDigest: " " }),
  },
  {
    name: "null for every optional field of an HTTP module",
    fields: httpModule({ manifestURL: null, manifestDigest: null }),
  },
  {
    name: "null for every limit",
    fields: withLimits({ timeout: null, memory: null, concurrency: null }),
  },
];

/** Blank values, as Helm templates and XRD defaults produce them. */
const BLANKS: readonly InputRow[] = ["", " ", "\t\r\n"].flatMap((blank) => [
  {
    name: `credentials ${JSON.stringify(blank)}`,
    fields: ociModule({ credentials: blank }),
  },
  {
    name: `manifestURL and manifestDigest ${JSON.stringify(blank)}`,
    fields: httpModule({ manifestURL: blank, manifestDigest: blank }),
  },
  {
    name: `manifestURL ${JSON.stringify(blank)} alone`,
    fields: httpModule({ manifestURL: blank }),
  },
  {
    name: `manifestPath ${JSON.stringify(blank)}`,
    fields: pathModule({ manifestPath: blank }),
  },
]);

const FIELD_PATHS = [
  "spec.module",
  "status.module",
  "spec.a.b-c._d",
  "status.list[0]",
  'spec["a.b"]',
  'status["a"][9999]["b"]',
  'spec[""]',
  'spec["["]',
  String.raw`spec["\"\\\/\b\f\n\r\t\u00Ff"]`,
  "spec.nested[a.b].c",
  "spec[example.org/a][0]",
  "spec[1.0][é]",
  'spec["é\u2028😀"].x',
  `spec${".a".repeat(31)}`,
  `spec.${"a".repeat(1019)}`,
];

const VALUES: readonly InputRow[] = [
  ...rowsOf(
    "module.oci.ref",
    [
      "ubuntu",
      "library/ubuntu",
      "docker.io/example/greeter",
      "GHCR.IO/example/greeter",
      "LocalHost/greeter",
      "localhost:5000/a",
      "ghcr.io:443/example/greeter",
      "ghcr.io./example/greeter",
      "[::1]:5000/a",
      "[2001:db8::A]/a",
      "127.0.0.1:5000/a",
      "a-b.c/d",
      "a.b/c.d_e__f---g/h",
      "a.b/c:v1",
      "a.b/c:V_1.2-3",
      "a.b/c:_",
      `a.b/c:${"t".repeat(128)}`,
    ],
    (ref) => ociModule({ ref: `${ref}@${DIGEST}` }),
  ),
  ...rowsOf(
    "module.oci.credentials",
    ["a", "registry", "REGISTRY_1", "a.b-c", "9", "a".repeat(253)],
    (credentials) => ociModule({ credentials }),
  ),
  ...rowsOf(
    "module.http.url",
    [
      "HTTPS://example.com",
      "https://example.com:8443/a/b.wasm?c=d&e",
      "http://localhost/a",
      "http://127.0.0.1:8080/",
      "http://[::1]",
      "https://example.com/caf%C3%A9",
      "https://bücher.example/ü",
      `https://example.com/${"a".repeat(4076)}`,
    ],
    (url) => httpModule({ url }),
  ),
  ...rowsOf(
    "module.path",
    ["a", "dir/a.wasm", "/modules/a.wasm", " ", "a".repeat(4096)],
    (path) => pathModule({ path }),
  ),
  ...rowsOf("module.from", FIELD_PATHS, (from) => fromModule("OCI", { from })),
  ...rowsOf("configFrom", FIELD_PATHS, (configFrom) => ({
    ...pathModule(),
    configFrom,
  })),
  ...rowsOf(
    "limits.timeout",
    [
      "5s",
      "1h30m",
      "1.5s",
      ".5s",
      "5.s",
      "+5s",
      "1s1s",
      "0h5m",
      "5m0s",
      "1ns",
      "1us",
      "1\u00b5s",
      "1\u03bcs",
      "1ms",
      "0.000001ms",
      `${"0".repeat(126)}5s`,
    ],
    (timeout) => withLimits({ timeout }),
  ),
  ...rowsOf(
    "limits.memory",
    [
      "128Mi",
      "0.5Gi",
      ".5Gi",
      "5.",
      "+1Gi",
      "500M",
      "134217728",
      "100m",
      "1e3",
      "1E3",
      "1E",
      "1e+3",
      "1e-3",
      "1e1000",
      "1e-01000",
      "1n",
      "1u",
      "1k",
      "1G",
      "1T",
      "1P",
      "1Ki",
      "1Ti",
      "1Pi",
      "1Ei",
      "0.0001",
      `${"0".repeat(125)}1Mi`,
      1,
      134217728,
    ],
    (memory) => withLimits({ memory }),
  ),
  ...rowsOf("ttl", ["0", "0s", "1ns", "1h30m"], (ttl) => ({
    ...pathModule(),
    ttl,
  })),
  ...rowsOf("responseCache.maxAge", ["1ns", "1h30m", "8760h"], (maxAge) => ({
    ...pathModule(),
    responseCache: { maxAge },
  })),
  ...rowsOf(
    "limits.concurrency",
    [1, 64, Number.MAX_SAFE_INTEGER],
    (concurrency) => withLimits({ concurrency }),
  ),
  ...rowsOf(
    "env",
    [
      null,
      [],
      [{ name: "A" }, { name: "log.level-1", value: "é $(A) $$(B) $" }],
      [{ name: "A", value: null }],
      Array.from({ length: 128 }, (_, index) => ({ name: `V${index}` })),
    ],
    withEnv,
  ),
  ...rowsOf("profile", ["restricted"], (profile) => restricted({ profile })),
  ...rowsOf(
    "namePrefix",
    ["x", "Team_a.hooks/-", "p".repeat(63), null],
    (namePrefix) => restricted({ namePrefix }),
  ),
  ...["resources", "selectors"].flatMap((name) =>
    rowsOf(`limits.${name}`, [0, 50, null], (count) =>
      restricted({ limits: { [name]: count } }),
    ),
  ),
  ...rowsOf("limits.addedData", [1, "1Mi", null], (addedData) =>
    restricted({ limits: { addedData } }),
  ),
];

/** Valid Inputs. */
export const admittedRows = [...WHOLE_INPUTS, ...NULLS, ...BLANKS, ...VALUES];
