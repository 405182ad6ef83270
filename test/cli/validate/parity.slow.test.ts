import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { afterAll, describe, expect, it } from "vitest";

import {
  compileOperatorPolicy,
  createAdmission,
  type JsonObject,
} from "../../../src/admission/index.js";
import {
  inputCeilings,
  loaderOptions,
  schemeOptions,
} from "../../../src/runtime/settings.js";
import { EngineError, type Engine } from "../../../src/engine/index.js";
import { createRunFunction } from "../../../src/function/index.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { createLoader } from "../../../src/loader/index.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { sourceParsers } from "../../support/source-parsers.js";
import {
  fakeEngine,
  openScope,
  realClock,
  recordingLogger,
  recordingMetrics,
  requestBytes,
} from "../../function/fixtures.js";
import { settingsOf } from "../settings-of.js";
import {
  compositionOf,
  inputOf,
  jsonLines,
  policies,
  validate,
} from "./fixtures.js";
import { tempDir, dirOf } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const zeros = "0".repeat(64);
const pinned = `ghcr.io/example/greeter@sha256:${zeros}`;

const moduleDir = tempDir();
const cacheDir = tempDir();
const put = (name: string, content: string) => {
  writeFileSync(join(moduleDir, name), content);
};
put("m.wasm", "module");
put("huge.wasm", "x".repeat(2 * 1024 * 1024));
put("plain.yaml", "abi: 1\n");
put("abi2.yaml", "abi: 2\n");
put("broken.yaml", "abi: 3\n");
put("newer.yaml", "abi: 1\nminRuntime: 99.0.0\n");
put(
  "config.yaml",
  "abi: 1\nconfig: {schema: {type: object, properties: {greeting: {type: string}}}}\n",
);
put("tmp.yaml", "abi: 1\nrequires: {filesystem: {privateTmp: true}}\n");
put(
  "env.yaml",
  "abi: 1\nrequires: {env: [{name: TOKEN, fromCredential: {name: db, key: token}}]}\n",
);
put("credentials.yaml", "abi: 1\nrequires: {credentials: [cmdb, db]}\n");
const permitGrants =
  'permit(principal, action in [Action::"grantEgress", Action::"setEnv", Action::"spendCredential", Action::"usePrivateTmp"], resource)';
put(
  "operator.cedar",
  `${permitGrants} unless { resource == Credential::"secret" };\n`,
);
put(
  "signed.cedar",
  'permit (principal, action == Action::"requireSignature", resource);\n',
);
put(
  "kind.cedar",
  'permit(principal, action == Action::"spendCredential", resource) when { principal.xrKind == "Other" };\n',
);
put(
  "namespace.cedar",
  `${permitGrants}; forbid(principal, action == Action::"spendCredential", resource) when { principal.namespace == "dev" };\n`,
);

const registry = await startScriptedRegistry();
registry.intercept(({ path: requested }) => {
  if (requested === "/redirected.wasm") {
    const location = registry.url.replace("127.0.0.1", "localhost");
    return { status: 302, headers: { location: `${location}/m.wasm` } };
  }
  if (requested === "/m.wasm") return { status: 200, body: "module" };
  return requested === "/no.wasm" ? { status: 405 } : "pass";
});
const published = (name: string, wasm = Buffer.from("module")) => {
  const { manifestDigest } = registry.addModule(name, { wasm, tag: "1" });
  return `${registry.authority}/${name}@${manifestDigest}`;
};
const inRegistry = (ref: string, fields: JsonObject = {}): JsonObject =>
  inputOf({ module: { type: "OCI", oci: { ref, ...fields } } });
const onServer = (file: string, more: JsonObject = {}): JsonObject =>
  inputOf({
    module: {
      type: "HTTP",
      http: { url: `${registry.url}/${file}`, digest: sha256("module") },
      ...more,
    },
  });

const operatorFlags = (file: string) => [
  "--sandbox-policy-file",
  join(moduleDir, file),
];
const path = (manifest?: string, more: JsonObject = {}): JsonObject =>
  inputOf({
    module: {
      type: "Path",
      path: "m.wasm",
      ...(manifest !== undefined && { manifestPath: manifest }),
    },
    ...more,
  });
const oci = (fields: JsonObject, more: JsonObject = {}): JsonObject =>
  inputOf({
    module: { type: "OCI", oci: { ref: pinned, ...fields } },
    ...more,
  });
const from = (policy: string | null, more: JsonObject = {}): JsonObject =>
  inputOf({
    module: { type: "OCI", from: "spec.module", ...more },
    ...(policy !== null && { compositionPolicy: policy }),
  });
const xr = (module: unknown) => ({ spec: { module } }) as JsonObject;
/** An XR with a claimRef to a claim in the namespace "dev". */
const claimed = (module: unknown, metadata: JsonObject = {}) =>
  ({
    metadata: { name: "one", ...metadata },
    spec: {
      module,
      claimRef: { kind: "Thing", namespace: "dev", name: "one" },
    },
  }) as JsonObject;
const permitGhcr =
  'permit(principal, action == Action::"pullModule", resource in Repository::"ghcr.io/example");';
/** The rounded value of 9007199254740993, which is the number written to the file. */
const rounded = 2 ** 53;
const deep = (levels: number): JsonObject =>
  JSON.parse(`${'{"a":'.repeat(levels)}1${"}".repeat(levels)}`) as JsonObject;

interface Row {
  readonly name: string;
  /** Omitted if the step has no input. */
  readonly input?: JsonObject;
  readonly xr?: JsonObject;
  readonly credentials?: readonly string[];
  readonly flags?: readonly string[];
  readonly engine?: Partial<Engine>;
  readonly code: string;
}

const rows: readonly Row[] = [
  { name: "no input", code: "input-missing" },
  { name: "an empty input", input: {}, code: "input-version" },
  {
    name: "a deeply nested Input",
    input: path(undefined, { limits: deep(40) }),
    code: "input-unreadable",
  },
  {
    name: "a null module.oci",
    input: inputOf({ module: { type: "OCI", oci: null } }),
    code: "input-invalid",
  },
  {
    name: "a field name with control characters",
    input: path(undefined, { "a\u202eb\n": 1 }),
    code: "field-unknown",
  },
  {
    name: "a memory limit above the ceiling",
    input: path(undefined, { limits: { memory: "1Gi" } }),
    code: "limit-exceeded",
  },
  {
    name: "a memory limit too large for a safe integer",
    input: path(undefined, { limits: { memory: rounded } }),
    code: "limit-exceeded",
  },
  {
    name: "a timeout above the ceiling",
    input: path(undefined, { limits: { timeout: "1h" } }),
    code: "limit-exceeded",
  },
  {
    name: "a fractional memory limit",
    input: path(undefined, { limits: { memory: 1.5 } }),
    code: "input-invalid",
  },
  {
    name: "a config that is not an object",
    input: path(undefined, { config: "text" }),
    code: "input-invalid",
  },
  {
    name: "an unpinned tag",
    input: oci({ ref: "ghcr.io/example/greeter:1" }),
    code: "source-refused",
  },
  {
    name: "a URL with a password",
    input: inputOf({
      module: {
        type: "HTTP",
        http: {
          url: "https://u:hunter2@example.com/m",
          digest: `sha256:${zeros}`,
        },
      },
    }),
    code: "input-invalid",
  },
  {
    name: "module.from without a compositionPolicy",
    input: from(null),
    code: "policy-missing",
  },
  {
    name: "a policy that does not parse",
    input: path(undefined, { compositionPolicy: "permit(" }),
    code: "policy-invalid",
  },
  {
    name: "a module.from field that the XR has not set",
    input: from(permitGhcr),
    xr: { spec: {} },
    code: "from-unset",
  },
  {
    name: "a module.from field that is null in the XR",
    input: from(permitGhcr),
    xr: xr(null),
    code: "from-unset",
  },
  {
    name: "a module.from field that is not a valid source",
    input: from(permitGhcr),
    xr: xr({ reff: pinned }),
    code: "from-invalid",
  },
  {
    name: "a repository that the policy forbids to the claim's namespace",
    input: from(
      `${permitGhcr} forbid(principal, action, resource) when { principal.namespace == "dev" };`,
    ),
    xr: claimed({ ref: pinned }),
    code: "pull-refused",
  },
  {
    name: "a namespaced XR with a forged claimRef",
    input: from(
      permitGhcr.replace(";", ' when { principal.namespace == "dev" };'),
    ),
    xr: claimed({ ref: pinned }, { namespace: "other" }),
    code: "pull-refused",
  },
  {
    name: "a pull credential that the policy does not permit",
    input: from(permitGhcr),
    xr: xr({ ref: pinned, credentials: "registry" }),
    credentials: ["registry"],
    code: "spend-refused",
  },
  {
    name: "a required signature without a key to verify it",
    input: oci({}),
    flags: operatorFlags("signed.cedar"),
    code: "signature-unverifiable",
  },
  {
    name: "a missing module file",
    input: inputOf({ module: { type: "Path", path: "gone.wasm" } }),
    code: "module-not-found",
  },
  {
    name: "a path outside the module directory",
    input: inputOf({ module: { type: "Path", path: "../m.wasm" } }),
    code: "path-outside-module-dir",
  },
  {
    name: "a module file that is too large",
    input: inputOf({ module: { type: "Path", path: "huge.wasm" } }),
    code: "module-too-large",
  },
  {
    name: "an invalid module manifest",
    input: path("broken.yaml"),
    code: "manifest-invalid",
  },
  {
    name: "a module manifest for another ABI",
    input: path("abi2.yaml"),
    code: "abi-mismatch",
  },
  {
    name: "a module for a newer runtime",
    input: path("newer.yaml"),
    code: "runtime-too-old",
  },
  {
    name: "a config with a rounded integer that violates the schema",
    input: path("config.yaml", { config: { greeting: rounded } }),
    code: "config-invalid",
  },
  {
    name: "a config that is nested too deeply",
    input: path("config.yaml", { config: deep(140) }),
    code: "input-unreadable",
  },
  {
    name: "a configFrom field that the XR has not set",
    input: path(undefined, { configFrom: "spec.config" }),
    xr: { spec: {} },
    code: "config-unset",
  },
  {
    name: "a configFrom value that is not an object",
    input: path(undefined, { configFrom: "spec.config" }),
    xr: { spec: { config: "hunter2" } },
    code: "config-invalid",
  },
  {
    name: "a configFrom value that violates the schema",
    input: path("config.yaml", { configFrom: "spec.config" }),
    xr: { spec: { config: { greeting: 7 } } },
    code: "config-invalid",
  },
  {
    name: "a requirement without an operator policy",
    input: path("tmp.yaml"),
    code: "operator-policy-missing",
  },
  {
    name: "a requirement that the compositionPolicy refuses",
    input: path("tmp.yaml", {
      compositionPolicy:
        'forbid(principal, action == Action::"usePrivateTmp", resource);',
    }),
    flags: operatorFlags("operator.cedar"),
    code: "composition-refused",
  },
  {
    name: "a requirement that the operator policy grants only to another XR kind",
    input: path("credentials.yaml"),
    xr: { kind: "XThing" },
    flags: operatorFlags("kind.cedar"),
    credentials: ["cmdb", "db"],
    code: "operator-refused",
  },
  {
    name: "a requirement that the operator policy forbids to the claim's namespace",
    input: path("credentials.yaml"),
    xr: claimed(null),
    flags: operatorFlags("namespace.cedar"),
    credentials: ["cmdb", "db"],
    code: "operator-refused",
  },
  {
    name: "a required credential that the step does not declare",
    input: path("credentials.yaml"),
    flags: operatorFlags("operator.cedar"),
    credentials: ["cmdb"],
    code: "credential-missing",
  },
  {
    name: "an environment variable from an undeclared credential",
    input: path("env.yaml"),
    flags: operatorFlags("operator.cedar"),
    credentials: ["cmdb"],
    code: "credential-missing",
  },
  {
    name: "a module that is missing from the registry",
    input: inRegistry(`${registry.authority}/gone/x@sha256:${zeros}`),
    code: "module-not-found",
  },
  {
    name: "a tag that resolves to another digest",
    input: inRegistry(`${published("moved").split("@")[0]}:1`, {
      expectedDigest: `sha256:${zeros}`,
    }),
    code: "expected-digest-mismatch",
  },
  {
    name: "an image without a module layer",
    input: inRegistry(
      `${registry.authority}/image@${registry.addManifest("image", { schemaVersion: 2, config: {}, layers: [] })}`,
    ),
    code: "artifact-invalid",
  },
  {
    name: "a layer that is too large",
    input: inRegistry(published("large", Buffer.alloc(2 * 1024 * 1024))),
    code: "module-too-large",
  },
  {
    name: "a module from a registry that does not compile",
    input: inRegistry(published("uncompiled")),
    engine: failing("compile-failed", "the compiler ran out of memory"),
    code: "compile-failed",
  },
  {
    name: "an HTTP 405 from the web server",
    input: onServer("no.wasm"),
    code: "registry-refused",
  },
  {
    name: "a module with the wrong digest",
    input: inputOf({
      module: {
        type: "HTTP",
        http: { url: `${registry.url}/m.wasm`, digest: `sha256:${zeros}` },
      },
    }),
    code: "digest-mismatch",
  },
  {
    name: "an XR's URL that redirects to a host that the policy does not permit",
    input: inputOf({
      module: { type: "HTTP", from: "spec.module" },
      compositionPolicy: `permit(principal, action == Action::"pullModule", resource in Repository::"${registry.url}");`,
    }),
    xr: xr({
      url: `${registry.url}/redirected.wasm`,
      digest: sha256("module"),
    }),
    code: "pull-refused",
  },
  {
    name: "a file that is not a WebAssembly module",
    input: path("plain.yaml"),
    engine: failing(
      "module-invalid",
      "module Path m.wasm is not a WebAssembly module",
    ),
    code: "module-invalid",
  },
];

function failing(
  code: "compile-failed" | "module-invalid",
  message: string,
): Partial<Engine> {
  return { load: () => Promise.reject(new EngineError(code, message)) };
}

const unused = () => {
  throw new Error("it ran");
};

describe("cli/validate parity with the server", () => {
  afterAll(async () => {
    await registry.stop();
  });

  it.each(rows)(
    "refuses $name with the same code and message as the server",
    async (row) => {
      const server = await runServer(row);

      const { code, verdict, message, stderr } = await runValidate(row);

      expect(stderr).toBe("");
      expect({ code, message }).toEqual(server);
      expect(code).toBe(row.code);
      expect(verdict).toBe("refused");
      // The message must be one printable line, for both the terminal and the log.
      expect(message).toMatch(/^[^\p{C}\p{Zl}\p{Zp}]+$/u);
      expect(message).not.toContain("hunter2");
    },
  );

  const flagsOf = ({ flags = [] }: Row) => [
    "--module-dir",
    moduleDir,
    "--max-module-size=1Mi",
    ...flags,
  ];

  async function runServer(row: Row) {
    const config = settingsOf(flagsOf(row));
    const { logger, lines } = recordingLogger();
    const file = config.sandboxPolicyFile;
    const operator =
      file === null ? null : await compileOperatorPolicy(file, policies);
    const loader = createLoader(
      { ...loaderOptions(config, schemeOptions(config), {}), cacheDir },
      { clock: realClock, logger, metrics: recordingMetrics() },
    );
    const runFunction = createRunFunction({
      admission: createAdmission({
        ceilings: inputCeilings(config),
        parsers: sourceParsers,
        engine: policies,
        operatorPolicy: () => operator,
        gate: null,
      }),
      loader,
      engine: {
        ...fakeEngine(() => Promise.reject(new Error("it ran"))),
        ...row.engine,
      },
      egress: { open: unused },
      recorder: null,
      ttlNanos: 60_000_000_000n,
      clock: realClock,
      logger,
      metrics: recordingMetrics(),
    });
    const source = { case: "credentialData", value: {} } as const;
    const outcome = await runFunction(
      requestBytes({
        ...(row.input && { input: row.input as never }),
        ...(row.xr && {
          observed: { composite: { resource: row.xr as never } },
        }),
        credentials: Object.fromEntries(
          (row.credentials ?? []).map((name) => [name, { source }]),
        ),
      }),
      openScope(),
    );
    await loader.close();
    if (outcome.kind !== "response") throw new Error(outcome.kind);
    const response = fromBinary(RunFunctionResponseSchema, outcome.bytes);
    const line = lines.find(({ message }) => message.startsWith("request "));
    return {
      code: line?.fields["code"],
      message: response.results[0]?.message,
    };
  }

  async function runValidate(row: Row) {
    const { input, credentials = [] } = row;
    const step: JsonObject = {
      ...(input && { input }),
      credentials: credentials.map((name) => ({
        name,
        source: "Secret",
        secretRef: { namespace: "a", name: "b" },
      })),
    };
    const composition = compositionOf([step]);
    const xrType = { apiVersion: "example.org/v1", kind: "XThing" };
    const dir = dirOf({
      "composition.json": JSON.stringify(composition).replace(
        String(rounded),
        "9007199254740993",
      ),
      "xr.json": JSON.stringify({ ...xrType, ...row.xr }),
    });
    const outcome = await validate(
      [
        join(dir, "composition.json"),
        "--function-name=function-wasm",
        "--output=json",
        "--resolve",
        ...(row.xr ? ["--xr", join(dir, "xr.json")] : []),
        ...flagsOf(row),
      ],
      row.engine ? { engine: row.engine } : {},
    );
    const { code, verdict, message } = jsonLines(outcome.stdout)[0] ?? {};
    return { code, verdict, message: String(message), stderr: outcome.stderr };
  }
});
