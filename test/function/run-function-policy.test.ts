import { createHash } from "node:crypto";

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import type { AuthorizationRequest } from "../../src/admission/cedar/actions.js";
import type { CallOutcome } from "../../src/function/run-function.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
  StateSchema,
} from "../../src/gen/run_function_pb.js";
import type { ModuleManifestBytes } from "../../src/common/ports.js";
import {
  compiledPolicy,
  fakePolicyEngine,
} from "../admission/policy/fixtures.js";
import {
  concat,
  fakeEngine,
  fakeLoader,
  greeterInput,
  openScope,
  pipelineAround,
  recordingLogger,
  recordingMetrics,
  requestBytes,
  responseBytes,
  testAdmission,
  withoutDebug,
} from "./fixtures.js";

const okResponse = responseBytes({ meta: { tag: "own" } });
const digest = `sha256:${"a".repeat(64)}`;

/** A module manifest as read from a `wasmfn.yaml` file. */
function manifestBytes(yaml: string): ModuleManifestBytes {
  const bytes = new TextEncoder().encode(yaml);
  const hash = createHash("sha256").update(bytes).digest("hex");
  return { form: "file", bytes, digest: `sha256:${hash}` };
}

/**
 * A pipeline whose policy decisions come from `permits`, with its recorded calls, logs and metrics.
 */
function setUp(
  permits: (
    authRequest: AuthorizationRequest,
    policyText: string,
  ) => boolean = () => true,
  manifest: string | null = null,
  hasOperatorPolicy = true,
) {
  const evaluated: [string, AuthorizationRequest][] = [];
  const { logger, lines } = recordingLogger();
  const metrics = recordingMetrics();
  const engine = fakeEngine(() => Promise.resolve(okResponse));
  const policies = fakePolicyEngine((policy, principal, authRequest) => {
    evaluated.push([`${principal.namespace}/${principal.xrKind}`, authRequest]);
    return Promise.resolve({
      allowed: permits(authRequest, policy.text),
      rules: [],
    });
  });
  const run = pipelineAround(engine, {
    admission: testAdmission({
      engine: policies,
      operatorPolicy: () =>
        hasOperatorPolicy ? compiledPolicy("operator") : null,
    }),
    loader: fakeLoader(manifest === null ? null : manifestBytes(manifest)),
    logger,
    metrics,
  });
  return {
    evaluated,
    engine,
    lines,
    counted: metrics.counted,
    call: (bytes: Uint8Array) => run(bytes, openScope()),
    fatal: async (bytes: Uint8Array) => fatalOf(await run(bytes, openScope())),
  };
}

function decode(outcome: CallOutcome) {
  if (outcome.kind !== "response") throw new Error(`got ${outcome.kind}`);
  return fromBinary(RunFunctionResponseSchema, outcome.bytes);
}

function fatalOf(outcome: CallOutcome): string {
  const { results } = decode(outcome);
  expect(results).toMatchObject([{ severity: Severity.FATAL }]);
  return results[0]?.message ?? "";
}

const xr = {
  apiVersion: "example.org/v1",
  kind: "XApp",
  metadata: { name: "a", namespace: "team-a" },
};

function fromRequest(spec: object, module: object): Uint8Array {
  return requestBytes({
    meta: { tag: "a-tag" },
    observed: { composite: { resource: { ...xr, spec } as never } },
    desired: { resources: { kept: { ready: 1 } } },
    context: { key: "value" },
    input: {
      ...greeterInput,
      module,
      compositionPolicy: "composition",
    } as never,
  });
}

const path = { type: "Path", from: "spec.module" };
const oci = { type: "OCI", from: "spec.module" };

describe("function/run-function module.from", () => {
  it("runs the module that the composite resource names", async () => {
    const { call, evaluated, engine, counted } = setUp();

    const bytes = await call(fromRequest({ module: "greeter.wasm" }, path));

    expect(bytes).toEqual({ kind: "response", bytes: okResponse });
    expect(engine.runs).toHaveLength(1);
    expect(evaluated).toEqual([]);
    expect(counted).toEqual(["ok"]);
  });

  it("evaluates the compositionPolicy with the XR as principal", async () => {
    const { evaluated, fatal, engine, counted } = setUp(
      (authRequest) => authRequest.action !== "spendCredential",
    );

    const message = await fatal(
      fromRequest(
        { module: { ref: `a/b@${digest}`, credentials: "registry" } },
        oci,
      ),
    );

    expect(evaluated).toEqual([
      [
        "team-a/XApp",
        { action: "pullModule", location: "index.docker.io/a/b" },
      ],
      [
        "team-a/XApp",
        {
          action: "spendCredential",
          credential: "registry",
          repository: "index.docker.io/a/b",
        },
      ],
    ]);
    expect(message).toContain('names credentials "registry"');
    expect(engine.runs).toEqual([]);
    expect(counted).toEqual(["refused"]);
  });

  it("skips the step when the XR selects no module and allowEmpty is set", async () => {
    const { call, engine, lines, counted } = setUp();
    const unknown = Uint8Array.of(0xfa, 0x3e, 0x01, 0x07);
    const desired = concat(
      toBinary(StateSchema, {
        $typeName: "apiextensions.fn.proto.v1.State",
        resources: {},
      }),
      unknown,
    );
    const request = concat(
      fromRequest({}, { ...path, allowEmpty: true }),
      Uint8Array.of(0x1a, desired.length),
      desired,
    );

    const response = await call(request);

    const sent = fromBinary(RunFunctionRequestSchema, request);
    const got = decode(response);
    expect(got.desired?.resources).toEqual({
      kept: expect.anything() as unknown,
    });
    const unknownFields = (state = got.desired) =>
      state?.$unknown?.map(({ no, data }) => [no, [...data]]);
    expect(unknownFields()).toEqual(unknownFields(sent.desired));
    expect(unknownFields()).toHaveLength(1);
    expect(got.context).toEqual({ key: "value" });
    expect(got.meta).toMatchObject({ tag: "a-tag", ttl: { seconds: 60n } });
    expect(got.results).toEqual([]);
    expect(engine.runs).toEqual([]);
    expect(counted).toEqual(["skipped"]);
    expect(withoutDebug(lines)).toMatchObject([
      { level: "info", fields: { tag: "a-tag", outcome: "skipped" } },
    ]);
  });

  it("refuses an XR that selects no module without allowEmpty", async () => {
    const { fatal } = setUp();

    expect(await fatal(fromRequest({}, path))).toBe(
      "module.from: cannot read spec.module from the composite resource: module: no such field",
    );
  });

  it("refuses a compositionPolicy that does not compile, even for a static source", async () => {
    const { fatal } = setUp();
    const input = { ...greeterInput, compositionPolicy: "broken" };

    expect(await fatal(requestBytes({ input }))).toBe(
      "compositionPolicy is invalid: cannot compile the compositionPolicy as Cedar: unexpected end of input",
    );
  });
});

const credentials = {
  db: { url: "postgres://u:hunter2@db", password: "hunter2-db" },
  cmdb: { token: "hunter2-cmdb" },
  registry: { token: "hunter2-registry" },
};

const hookInput = {
  ...greeterInput,
  module: { type: "Path", from: "spec.hook" },
};

/** A request with three step credentials, by default for a `module.from` step. */
function credentialRequest(
  config: object = {},
  input: object = hookInput,
  entries = Object.entries(credentials),
): Uint8Array {
  return requestBytes({
    meta: { tag: "a-tag" },
    observed: {
      composite: { resource: { ...xr, spec: { hook: "greeter.wasm" } } },
    },
    input: { ...input, config } as never,
    credentials: Object.fromEntries(
      entries.map(([name, data]) => [
        name,
        {
          source: {
            case: "credentialData" as const,
            value: {
              data: Object.fromEntries(
                Object.entries(data).map(([key, value]) => [
                  key,
                  new TextEncoder().encode(value),
                ]),
              ),
            },
          },
        },
      ]),
    ),
  });
}

const requiresBoth = `
abi: 1
requires:
  env:
  - {name: DATABASE_URL, fromCredential: {name: db, key: url}}
  credentials: [cmdb]
`;

const withheldWarnings = (lines: readonly { message: string }[]) =>
  lines.filter(({ message }) => message.includes("credentials are withheld"));

describe("function/run-function manifest", () => {
  it.each([
    {
      name: "no manifest",
      manifest: null,
      want: /"cmdb", "db", "registry", because the module has no manifest: add them to requires\.credentials in a new module manifest/,
    },
    {
      name: "a manifest that omits it",
      manifest: requiresBoth,
      want: "module Path greeter.wasm would run without the step's credential \"registry\", because the module manifest does not require it: add it to requires.credentials in the module manifest; or remove it from the step's credentials",
    },
    {
      name: '"*" and a policy that denies it',
      manifest: '{abi: 1, requires: {credentials: ["*"]}}',
      want: /credential "registry", because a policy .*: permit spendCredential/,
    },
  ])(
    "refuses a pinned step for a withheld credential, given $name",
    async ({ manifest, want }) => {
      const { engine, fatal, lines } = setUp(
        (request) => !JSON.stringify(request).includes("registry"),
        manifest,
      );
      const reversed = Object.entries(credentials).reverse();

      const message = await fatal(credentialRequest({}, greeterInput));

      expect(message).toMatch(want);
      expect(await fatal(credentialRequest({}, greeterInput, reversed))).toBe(
        message,
      );
      expect(engine.runs).toEqual([]);
      expect(withheldWarnings(lines)).toEqual([]);
    },
  );

  it("runs a pinned step whose credentials are all received, whole or as variables", async () => {
    const { call, engine } = setUp(() => true, requiresBoth);
    const required = Object.entries(credentials).slice(0, 2);

    await call(credentialRequest({}, greeterInput, required));

    expect(engine.runs).toHaveLength(1);
  });

  it("gives a module only the secrets that it requires and is granted", async () => {
    const { call, engine, evaluated } = setUp(() => true, requiresBoth);

    await call(credentialRequest());

    const [run] = engine.runs;
    expect(run?.env).toEqual([
      { name: "DATABASE_URL", value: "postgres://u:hunter2@db" },
    ]);
    expect(run?.hasSecrets()).toBe(true);
    const seen = fromBinary(
      RunFunctionRequestSchema,
      run?.bytes ?? new Uint8Array(),
    );
    expect(Object.keys(seen.credentials).sort()).toEqual(["cmdb", "db"]);
    expect(Buffer.from(run?.bytes ?? []).includes("hunter2-registry")).toBe(
      false,
    );
    expect(evaluated.map(([, { action }]) => action)).toEqual([
      "setEnv",
      "spendCredential",
      "spendCredential",
    ]);
  });

  it.each([
    { name: "no manifest", manifest: null, want: ["db", "cmdb", "registry"] },
    {
      name: "a manifest that requires two of three credentials",
      manifest: requiresBoth,
      want: ["registry"],
    },
  ])(
    "warns once per module.from step about withheld credentials with $name",
    async ({ manifest, want }) => {
      const { call, lines } = setUp(() => true, manifest);

      const otherStep = { ...hookInput, limits: { timeout: "500ms" } };
      for (const input of [hookInput, hookInput, otherStep])
        await call(credentialRequest({}, input));

      const line = {
        level: "warn",
        message:
          "step credentials are withheld, because no module manifest requires them",
        fields: { module: "Path greeter.wasm", credentials: want },
      };
      expect(withheldWarnings(lines)).toMatchObject([line, line]);
    },
  );

  it("warns of withheld credentials once when Crossplane reorders map entries", async () => {
    const { call, lines } = setUp();
    const reordered = {
      module: { from: "spec.hook", type: "Path" },
      kind: "Input",
      apiVersion: "wasm.fn.crossplane.io/v1",
    };
    const reversed = Object.entries(credentials).reverse();

    await call(credentialRequest({ a: 1, b: 2 }));
    await call(credentialRequest({ b: 2, a: 1 }));
    await call(credentialRequest({ a: 1, b: 2 }, reordered, reversed));

    expect(withheldWarnings(lines)).toHaveLength(1);
  });

  it("warns separately for steps that share an Input but not their credentials", async () => {
    const { call, lines } = setUp();

    for (const entry of Object.entries(credentials))
      await call(credentialRequest({}, hookInput, [entry]));

    expect(withheldWarnings(lines)).toMatchObject(
      Object.keys(credentials).map((name) => ({
        fields: { credentials: [name] },
      })),
    );
  });

  it.each([
    {
      name: "allows snapshots for a module without a manifest",
      manifest: null,
      want: true,
    },
    {
      name: "allows snapshots when the manifest does not set snapshot",
      manifest: "abi: 1",
      want: true,
    },
    {
      name: "disables snapshots when the manifest sets snapshot: off",
      manifest: "{abi: 1, snapshot: off}",
      want: false,
    },
  ])("$name", async (row) => {
    const { call, engine } = setUp(() => true, row.manifest);

    await call(credentialRequest());

    expect(engine.snapshots).toEqual([row.want]);
  });

  it("warns on every call about a config format mismatch, and still runs the module", async () => {
    const { call, engine } = setUp(
      () => true,
      "{abi: 1, config: {schema: {properties: {greeting: {format: uri}}}}}",
    );

    for (const greeting of ["hello", "hello"]) {
      const { results } = decode(await call(credentialRequest({ greeting })));
      expect(results).toMatchObject([
        {
          severity: Severity.WARNING,
          message:
            'module Path greeter.wasm: config/greeting: does not match format "uri"',
        },
      ]);
    }
    expect(engine.runs).toHaveLength(2);
  });

  it("gives a module without a manifest no credentials or environment variables", async () => {
    const { call, engine } = setUp();

    await call(credentialRequest());

    const bytes = Buffer.from(engine.runs[0]?.bytes ?? []);
    expect(engine.runs[0]?.env).toEqual([]);
    expect(engine.runs[0]?.hasSecrets()).toBe(false);
    for (const secret of ["hunter2", "registry", "cmdb"])
      expect(bytes.includes(secret)).toBe(false);
  });

  it.each([
    {
      name: "no operator policy",
      operator: false,
      manifest: requiresBoth,
      want: /requires env \[DATABASE_URL\] .* no --sandbox-policy-file/,
    },
    {
      name: "an invalid manifest",
      manifest: "abi: 3",
      want: /^module Path greeter\.wasm: its manifest is invalid: abi: /,
    },
    {
      name: "a config that violates the schema",
      manifest:
        "{abi: 1, config: {schema: {properties: {greeting: {type: string}}}}}",
      want: /\/greeting: got number, want string$/,
    },
    {
      name: "a manifest that requires a newer runtime",
      manifest: "{abi: 1, minRuntime: v99.0.0}",
      want: /^module Path greeter\.wasm requires runtime v99\.0\.0 or newer, this is v/,
    },
    {
      name: "a binary of another ABI",
      manifest: "abi: 2",
      want: /declares abi 2, .* abi 1$/,
    },
    {
      name: "a credential that the step does not have",
      manifest: "{abi: 1, requires: {credentials: [vault]}}",
      want: /requires\.credentials\[0\]: .* no credential "vault"/,
    },
    {
      name: "a variable from a credential that the step does not have",
      manifest:
        "{abi: 1, requires: {env: [{name: A, fromCredential: {name: vault, key: k}}]}}",
      want: /requires\.env\[0\] \(A\): the request carries no credential "vault"/,
    },
  ])(
    "refuses to run the module given $name",
    async ({ operator, manifest, want }) => {
      const { fatal, engine, counted } = setUp(() => true, manifest, operator);

      const message = await fatal(credentialRequest({ greeting: 1 }));

      expect(message).toEqual(
        typeof want === "string" ? want : expect.stringMatching(want),
      );
      expect(engine.runs).toEqual([]);
      expect(counted).toEqual(["refused"]);
    },
  );

  it("grants a module the permitted egress hosts and private /tmp", async () => {
    const { call, engine } = setUp(
      () => true,
      "{abi: 1, requires: {filesystem: {privateTmp: true}, egress: {http: [{host: a.example.com, methods: [GET]}]}}}",
    );
    const plain = setUp(() => true, "{abi: 1}");

    await call(requestBytes());
    await plain.call(requestBytes());

    expect(engine.runs).toMatchObject([
      { privateTmp: true, egress: { send: expect.any(Function) as unknown } },
    ]);
    expect(plain.engine.runs).toMatchObject([
      { privateTmp: false, egress: null },
    ]);
  });

  it("refuses a requirement that an applicable policy layer denies", async () => {
    const byComposition = setUp(
      (_, text) => text !== "composition",
      requiresBoth,
    );
    const byOperator = setUp((_, text) => text !== "operator", requiresBoth);
    const input = { ...greeterInput, compositionPolicy: "composition" };

    // The fake compositionPolicy names no action, so only the operator policy is evaluated.
    expect(
      decode(await byComposition.call(requestBytes({ input }))).results[0]
        ?.message,
    ).toContain("the request carries no credential");
    expect(await byOperator.fatal(requestBytes({ input }))).toContain(
      "(--sandbox-policy-file) does not permit",
    );
  });

  it("validates the config of each distinct Input against the schema", async () => {
    const { call, engine } = setUp(
      () => true,
      "{abi: 1, config: {schema: {properties: {greeting: {type: string}}}}}",
    );

    const outcomes = [];
    for (const greeting of ["hi", "hi", 1, "hi", 2]) {
      const response = decode(await call(credentialRequest({ greeting })));
      outcomes.push(response.results.length === 0);
    }

    expect(outcomes).toEqual([true, true, false, true, false]);
    expect(engine.runs).toHaveLength(3);
  });
});
