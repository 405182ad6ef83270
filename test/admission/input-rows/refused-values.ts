import type { JsonValue } from "../../../src/admission/index.js";
import {
  fromModule,
  DIGEST,
  HEX,
  httpModule,
  withEnv,
  withLimits,
  ociModule,
  pathModule,
  type RefusedRow,
  restricted,
  rowsOf,
  taggedModule,
  MODULE_URL,
} from "./row.js";

const NOT_STRINGS: readonly JsonValue[] = [5, true, {}, ["a"]];
const NOT_DIGESTS: readonly JsonValue[] = [
  ...["", HEX, `sha256:${HEX.slice(1)}`, `${DIGEST}0`, ` ${DIGEST}`],
  ...[`sha256:${HEX.toUpperCase()}`, `SHA256:${HEX}`, `sha512:${HEX}${HEX}`],
  ...[`${DIGEST}\n`, ...NOT_STRINGS],
];
const NOT_URLS: readonly JsonValue[] = [
  ...["", "example.com/a", "//example.com/a", "https:/example.com/a"],
  ...["https://", "ftp://example.com/a", "file:///a", "oci://a.b/c"],
  ...[
    ` ${MODULE_URL}`,
    `${MODULE_URL} `,
    `${MODULE_URL}\n`,
    "https://example.com/a b",
  ],
  ...[`${MODULE_URL}#`, `${MODULE_URL}#a`, String.raw`https://example.com\a`],
  ...[`https://example.com/${"a".repeat(4077)}`, ...NOT_STRINGS],
];
const NOT_PATHS: readonly JsonValue[] = ["a".repeat(4097), ...NOT_STRINGS];

const WHOLE_INPUT: readonly RefusedRow[] = [
  ...rowsOf(
    "apiVersion",
    [
      ...["wasm.fn.crossplane.io/v2", "wasm.fn.crossplane.io/V1", "v1", ""],
      ...["wasm.fn.crossplane.io", "example.com/v1", null, ...NOT_STRINGS],
    ],
    (apiVersion) => ({ ...pathModule(), apiVersion }),
  ),
  ...rowsOf("kind", ["input", "Inputs", "", null, ...NOT_STRINGS], (kind) => ({
    ...pathModule(),
    kind,
  })),
  ...rowsOf(
    "compositionPolicy",
    ["", " ", "\t\r\n", "/".repeat(1024 * 1024 + 1), ...NOT_STRINGS],
    (compositionPolicy) => ({ ...ociModule(), compositionPolicy }),
  ),
];

const NOT_FIELD_PATHS = [
  ...["", "spec", "status", "spec.", ".spec.a", "metadata.name", "Spec.a"],
  ...["spec.a.", "spec..a", "spec.a b", "spec.0a", "spec.é", "specs.a"],
  ...[
    "spec[a b]",
    "spec[*]",
    "spec[+1]",
    "spec[-a]",
    "spec['a']",
    'spec["a]',
    'spec["a"',
    'spec["a"]b',
  ],
  ...["spec[", "spec[]", "spec[-1]", "spec[01]", "spec[10000]", "spec[0"],
  ...['spec["\n"]', String.raw`spec["\x"]`, String.raw`spec["\u12"]`],
  ...[" spec.a", "spec.a ", "spec.a\n", `spec${".a".repeat(32)}`],
  ...[`spec.${"a".repeat(1020)}`, ...NOT_STRINGS],
];

const MODULE: readonly RefusedRow[] = [
  ...rowsOf(
    "module.type",
    ["", "oci", "http", "path", "PATH", "Git", "Path ", ...NOT_STRINGS],
    (type) => pathModule({ type }),
  ),
  ...rowsOf("module.path", ["", ...NOT_PATHS], (path) => pathModule({ path })),
  ...rowsOf("module.manifestPath", NOT_PATHS, (manifestPath) =>
    pathModule({ manifestPath }),
  ),
  ...rowsOf("module.from", NOT_FIELD_PATHS, (from) =>
    fromModule("OCI", { from }),
  ),
  ...rowsOf("configFrom", NOT_FIELD_PATHS, (configFrom) => ({
    ...pathModule(),
    configFrom,
  })),
  ...rowsOf("module.allowEmpty", ["true", "", 0, 1, {}, [true]], (allowEmpty) =>
    fromModule("OCI", { allowEmpty }),
  ),
];

const OCI: readonly RefusedRow[] = [
  ...rowsOf(
    "module.oci.ref",
    [
      ...["a.b/C", "a.b/c..d", "a.b/-c", "a.b/c_", "a.b/c___d", "a.b//c", "/a"],
      ...["a.b/", "a.b/c/", "a.b:0/c", "a.b:x/c", "a.b/%63", "a.b/é", ""],
      ...["-.b/c", "[::1/c", "[::1]c", "[/c"],
      ...["user:pw@ghcr.io/c", "ghcr.io#.evil.example/c", "ghcr.io?y/c"],
      ...["https://ghcr.io/c", "oci://ghcr.io/c", String.raw`a.b\c`],
      ...[" a.b/c", "a.b/c ", "a.b/c:", "a.b/c:v1:v2", "a.b/c:-v"],
      ...[`a.b/c:${"t".repeat(129)}`, `a.b/c@${DIGEST}`],
      `a.b/${"c".repeat(949)}`,
    ],
    (ref) => ociModule({ ref: `${ref}@${DIGEST}` }),
  ),
  ...rowsOf(
    "module.oci.ref",
    [
      ...["", "a.b/c", "a.b/c:", "a.b/c@", `a.b/c@sha256:${HEX.slice(1)}`],
      ...[`a.b/c@sha256:${HEX.toUpperCase()}`, `a.b/c@sha512:${HEX}${HEX}`],
      ...[`a.b/c@${DIGEST}\n`, `a.b/c@${DIGEST} `, "a.b/c:v1\n"],
    ],
    // With expectedDigest, a bare tag is valid, so only the reference's syntax is tested.
    (ref) => ociModule({ ref, expectedDigest: DIGEST }),
  ),
  ...rowsOf("module.oci.ref", NOT_STRINGS, (ref) => ociModule({ ref })),
  ...rowsOf(
    "module.oci.expectedDigest",
    NOT_DIGESTS.filter((text) => text !== ""),
    (expectedDigest) => taggedModule({ expectedDigest }),
  ),
  ...rowsOf(
    "module.oci.credentials",
    [
      ...["-a", "a-", ".a", "a b", "a/b", "é", "a\n", " a", "a".repeat(254)],
      ...NOT_STRINGS,
    ],
    (credentials) => ociModule({ credentials }),
  ),
];

const HTTP: readonly RefusedRow[] = [
  ...rowsOf("module.http.url", NOT_URLS, (url) => httpModule({ url })),
  ...rowsOf("module.http.digest", NOT_DIGESTS, (digest) =>
    httpModule({ digest }),
  ),
  ...rowsOf("module.http.manifestURL", NOT_URLS, (manifestURL) =>
    httpModule({ manifestURL, manifestDigest: DIGEST }),
  ),
  ...rowsOf("module.http.manifestDigest", NOT_DIGESTS, (manifestDigest) =>
    httpModule({ manifestURL: MODULE_URL, manifestDigest }),
  ),
];

const LIMITS: readonly RefusedRow[] = [
  ...rowsOf(
    "limits.timeout",
    [
      ...["", "0", "0s", "0h0m", "-5s", "-0s", "5", "1d", "s", ".s", "5 s"],
      ...[" 5s", "5s ", "5s\n", "5S", "1h-5m", "++5s", "1e3s", "0x5s", "5,5s"],
      ...["Infinity", "1.5.5s", `${"0".repeat(127)}5s`, ...NOT_STRINGS],
    ],
    (timeout) => withLimits({ timeout }),
  ),
  ...rowsOf(
    "responseCache.maxAge",
    [
      "",
      "0",
      "0s",
      "-1h",
      "60",
      "1d",
      "1 h",
      `${"0".repeat(127)}5s`,
      null,
      ...NOT_STRINGS,
    ],
    (maxAge) => ({ ...pathModule(), responseCache: { maxAge } }),
  ),
  ...rowsOf(
    "ttl",
    ["", "-1h", "60", "1d", "1 h", `${"0".repeat(127)}5s`, ...NOT_STRINGS],
    (ttl) => ({
      ...pathModule(),
      ttl,
    }),
  ),
  ...rowsOf("responseCache", [{}, true, "1h", ["1h"]], (responseCache) => ({
    ...pathModule(),
    responseCache,
  })),
  ...rowsOf(
    "limits.memory",
    [
      ...["", "0", "0Mi", "0.0", "0e5", "-1", "-1Mi", "Mi", ".", "+", "1 Gi"],
      ...["128mi", "128MiB", "128MB", " 128Mi", "128Mi ", "128Mi\n", "1K"],
      ...["1ki", "1e", "1e1001", "1e-1001", "1e1.5", "1.5.5", "++1", "0x10"],
      ...["1_000", "Infinity", `${"0".repeat(126)}1Mi`, 0, -1, 1.5, true],
      ...[{}, ["1Mi"]],
    ],
    (memory) => withLimits({ memory }),
  ),
  ...rowsOf(
    "limits.concurrency",
    [0, -1, 1.5, Number.MAX_SAFE_INTEGER + 1, "1", true, {}, [1]],
    (concurrency) => withLimits({ concurrency }),
  ),
  ...rowsOf("profile", ["", "Restricted", "baseline", true, {}], (profile) =>
    restricted({ profile }),
  ),
  ...rowsOf(
    "namePrefix",
    ["", " ", "-a", "hook-*", "p".repeat(64), 1],
    (namePrefix) => restricted({ namePrefix }),
  ),
  ...["resources", "selectors"].flatMap((name) =>
    rowsOf(
      `limits.${name}`,
      [-1, 1.5, Number.MAX_SAFE_INTEGER + 1, "1"],
      (count) => restricted({ limits: { [name]: count } }),
    ),
  ),
  ...rowsOf(
    "limits.addedData",
    [0, "0", "1 MB", true, 1.5, "1".repeat(129)],
    (addedData) => restricted({ limits: { addedData } }),
  ),
];

const ENV: readonly RefusedRow[] = [
  ...rowsOf(
    "env",
    [
      { A: "b" },
      ["A=b"],
      Array.from({ length: 129 }, (_, index) => ({ name: `V${index}` })),
    ],
    withEnv,
  ),
  ...rowsOf("env[0].name", [null, "", "A=b", "É", "A".repeat(254), 1], (name) =>
    withEnv([{ name }]),
  ),
  ...rowsOf(
    "env[0].value",
    ["a\0b", "a".repeat(16_385), ...NOT_STRINGS],
    (value) => withEnv([{ name: "A", value }]),
  ),
  ...rowsOf("env[0].valueFrom", [{ secretKeyRef: {} }], (valueFrom) =>
    withEnv([{ name: "A", valueFrom }]),
  ),
];

/** Inputs with one invalid field value. */
export const refusedValues = [
  ...WHOLE_INPUT,
  ...MODULE,
  ...OCI,
  ...HTTP,
  ...LIMITS,
  ...ENV,
];
