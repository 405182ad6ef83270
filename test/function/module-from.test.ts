import { fromBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { afterAll, describe, expect, it } from "vitest";

import { EngineError } from "../../src/engine/index.js";
import { bytesField, varintField } from "../../src/function/protobuf/wire.js";
import { readTtlNanos } from "../../src/function/response/response-ttl.js";
import { createTenantThrottle } from "../../src/function/tenants/throttle.js";
import {
  RunFunctionResponseSchema,
  Severity,
  Target,
} from "../../src/gen/run_function_pb.js";
import { LoaderError } from "../../src/loader/index.js";
import { digestOf } from "../engine/fixtures.js";
import { createTestPolicyEngine } from "../support/policy-engine.js";
import {
  concat,
  fakeEngine,
  fakeLoader,
  greeterInput,
  MESSAGE_WITHHELD,
  openScope,
  pipelineAround,
  realClock,
  recordingLogger,
  recordingMetrics,
  requestBytes,
  responseBytes,
  testAdmission,
  withoutDebug,
} from "./fixtures.js";

const policies = createTestPolicyEngine();
afterAll(() => policies.close());

const fromInput = {
  ...greeterInput,
  module: { type: "Path", from: "spec.module" },
};
const claimRef = { kind: "AppClaim", name: "shop", namespace: "team-a" };

/** A pipeline whose module returns `result`, or whose engine throws it. */
function pipeline(result, options = {}, operatorPolicy = null) {
  const run = pipelineAround(
    fakeEngine(() =>
      result instanceof Error
        ? Promise.reject(result)
        : Promise.resolve(responseBytes(result)),
    ),
    {
      admission: testAdmission({
        engine: policies,
        operatorPolicy: () => operatorPolicy,
      }),
      ...options,
    },
  );
  return async ({
    input = fromInput,
    spec = { module: "a.wasm" },
    metadata = {},
    resources = {},
  } = {}) => {
    const resource = {
      apiVersion: "example.org/v1",
      kind: "App",
      metadata,
      spec,
    };
    const observed = { composite: { resource }, resources };
    const { bytes } = await run(requestBytes({ input, observed }), openScope());
    return fromBinary(RunFunctionResponseSchema, bytes);
  };
}

describe("function manifest cache", () => {
  it.each([
    { name: "a tenant", input: fromInput, isKept: true },
    { name: "the platform", input: greeterInput, isKept: false },
  ])(
    "keeps the platform's manifest when $name fills the cache: $isKept",
    async ({ input, isKept }) => {
      const manifestOf = (id) => ({
        form: "layer",
        digest: digestOf(id),
        bytes: Buffer.from('{"abi": 1}'.padEnd(60_000)),
      });
      let calls = 0;
      const admission = testAdmission();
      const call = pipeline(
        {},
        {
          admission,
          loader: { resolve: () => fakeLoader(manifestOf(++calls)).resolve() },
          throttle: createTenantThrottle(realClock, recordingMetrics()),
        },
      );
      const platforms = admission.readModuleManifest(manifestOf(0), "");

      for (let n = 0; n < 100; n++) await call({ input });

      const again = admission.readModuleManifest(manifestOf(0), "");
      expect(again === platforms).toBe(isKept);
    },
  );
});

describe("function minimum TTL", () => {
  const minModuleTtlNanos = 10_000_000_000n;
  const ttl = (seconds: number, nanos = 0) => ({
    seconds: BigInt(seconds),
    nanos,
  });

  it.each([
    {
      name: "raises a TTL of 1 ms to the minimum",
      own: ttl(0, 1_000_000),
      want: ttl(10),
    },
    {
      name: "raises a TTL just below the minimum",
      own: ttl(9, 999_999_999),
      want: ttl(10),
    },
    {
      name: "raises a TTL that negative nanos bring below the minimum",
      own: ttl(10, -999_999_999),
      want: ttl(10),
    },
    { name: "raises a negative TTL", own: ttl(-5), want: ttl(10) },
    {
      name: "keeps a TTL above the minimum",
      own: ttl(10, 1),
      want: ttl(10, 1),
    },
    { name: "keeps a TTL of 0", own: ttl(0), want: ttl(0) },
    {
      name: "keeps the TTL of a module that the Composition chose",
      input: greeterInput,
      own: ttl(1),
      want: ttl(1),
    },
    {
      name: "is disabled by a minimum of 0",
      minimum: 0n,
      own: ttl(1),
      want: ttl(1),
    },
  ])("$name", async ({ own, want, input, minimum = minModuleTtlNanos }) => {
    const call = pipeline(
      { meta: { tag: "own", ttl: own } },
      { minModuleTtlNanos: minimum },
    );

    expect((await call({ input })).meta).toMatchObject({
      tag: "own",
      ttl: want,
    });
  });

  it("adds no TTL to a meta that has none", async () => {
    const call = pipeline({ meta: { tag: "own" } }, { minModuleTtlNanos });

    expect((await call()).meta.ttl).toBeUndefined();
  });

  it("reads a TTL that is split across several fields as a protobuf decoder does", async () => {
    const whole = fc.record(
      {
        seconds: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
        nanos: fc.integer(),
      },
      { requiredKeys: [] },
    );
    const piece = fc.oneof(
      whole.map((each) => responseBytes({ meta: { ttl: each } })),
      fc
        .constantFrom(1, 2, 3)
        .map((field) => bytesField(1, bytesField(2, varintField(field, 0)))),
      fc.constant(responseBytes({ meta: { tag: "a" } })),
    );

    await fc.assert(
      fc.property(fc.array(piece), (pieces) => {
        const bytes = concat(...pieces);
        const { seconds = 0n, nanos = 0 } =
          fromBinary(RunFunctionResponseSchema, bytes).meta?.ttl ?? {};

        expect(readTtlNanos(bytes)).toBe(
          seconds * 1_000_000_000n + BigInt(nanos),
        );
      }),
    );
  });
});

describe("function step TTL (the Input's ttl)", () => {
  const input = { ...fromInput, ttl: "2s" };
  const meta = (seconds: number, nanos = 0) => ({
    tag: "own",
    ttl: { seconds: BigInt(seconds), nanos },
  });
  const fatal = [{ severity: Severity.FATAL, message: "no" }];
  const requirements = {
    resources: { a: { apiVersion: "v1", kind: "ConfigMap" } },
  };
  const failing = (code) => ({
    loader: { resolve: () => Promise.reject(new LoaderError(code, "no")) },
  });

  it.each([
    {
      name: "replaces the module's TTL",
      result: { meta: meta(60, 5) },
      want: 2,
    },
    { name: "replaces a TTL of 0", result: { meta: meta(0) }, want: 2 },
    { name: "applies to a response without meta", result: {}, want: 2 },
    {
      name: "applies to a fatal result",
      result: { meta: meta(60), results: fatal },
      want: 2,
    },
    {
      name: "applies to a permanent error",
      spec: {},
      want: 2,
    },
    {
      name: "applies to a skipped step",
      fields: { module: { ...input.module, allowEmpty: true } },
      spec: {},
      want: 2,
    },
    {
      name: "may be 0",
      result: { meta: meta(60) },
      fields: { ttl: "0s" },
      want: 0,
    },
    {
      name: "does not replace the TTL of 0 for a transient error",
      options: failing("registry-unreachable"),
      want: 0,
    },
    {
      name: "does not replace the TTL of 0 for a module's fatal result",
      result: { meta: meta(0), results: fatal },
      want: 0,
    },
    {
      name: "is replaced by 0 when requirements are unmet",
      result: { meta: meta(60), requirements },
      want: 0,
    },
    {
      name: "is replaced by 0 when requirements are unmet and the response has no meta",
      result: { requirements },
      want: 0,
    },
  ])("$name", async ({ fields, options, result = {}, spec, want }) => {
    const call = pipeline(result, {
      minModuleTtlNanos: 10_000_000_000n,
      ...options,
    });

    const response = await call({ input: { ...input, ...fields }, spec });

    expect(response.meta.ttl).toMatchObject({
      seconds: BigInt(want),
      nanos: 0,
    });
  });
});

describe("function claim warning", () => {
  const spec = { module: "a.wasm", claimRef };
  const trap = new EngineError(
    "run-trap",
    "module Path greeter.wasm failed: unreachable",
  );
  const missing = {
    resolve: () =>
      Promise.reject(new LoaderError("module-not-found", "no module a.wasm")),
  };
  const withPolicy = (
    compositionPolicy: string,
    module = fromInput.module,
  ) => ({ ...fromInput, module, compositionPolicy });
  const ownFatal = {
    results: [{ severity: Severity.FATAL, message: "bad region" }],
  };

  it.each([
    {
      name: "a refused module",
      input: withPolicy(
        'forbid (principal, action == Action::"pullModule", resource);',
        { type: "OCI", from: "spec.module" },
      ),
      spec: {
        claimRef,
        module: { ref: `example.org/a@sha256:${"0".repeat(64)}` },
      },
      want: "(pullModule)",
    },
    {
      name: "a missing module",
      options: { loader: missing },
      want: "no module a.wasm",
    },
    {
      name: "an unset module.from field",
      spec: { claimRef },
      want: "spec.module",
    },
    { name: "a module crash", result: trap, want: "unreachable" },
    {
      name: "a refused response",
      input: withPolicy(
        'forbid (principal, action == Action::"setContext", resource);',
      ),
      result: { context: { a: 1 } },
      want: "(setContext)",
    },
    {
      name: "a missing configFrom value",
      input: { ...greeterInput, configFrom: "spec.config" },
      want: "spec.config",
    },
  ])(
    "precedes the fatal result for $name",
    async ({ result = {}, options, want, ...request }) => {
      const { results } = await pipeline(result, options)({ spec, ...request });

      expect(results).toMatchObject([
        {
          severity: Severity.WARNING,
          target: Target.COMPOSITE_AND_CLAIM,
          message: results[1]?.message,
        },
        { severity: Severity.FATAL, message: expect.stringContaining(want) },
      ]);
    },
  );

  it.each([
    { name: "an XR without a claim", result: trap, spec: { module: "a.wasm" } },
    {
      name: "a claimRef in a namespaced XR",
      result: trap,
      metadata: { namespace: "team-b" },
    },
    {
      name: "a module that the Composition chose",
      result: trap,
      input: greeterInput,
    },
    {
      name: "a fatal result from a module that the Composition chose",
      result: ownFatal,
      input: greeterInput,
    },
    { name: "an invalid policy", input: withPolicy("permit") },
    {
      name: "an overloaded runtime",
      result: new EngineError("slot-wait", "no slot"),
    },
    { name: "an internal error", result: new Error("a bug") },
  ])("is not sent for $name", async ({ result = {}, ...request }) => {
    const { results } = await pipeline(result)({ spec, ...request });

    expect(results).toMatchObject([{ severity: Severity.FATAL }]);
  });

  it("repeats the fatal result of an XR-chosen module, unless the request has secrets", async () => {
    const resources = {
      db: { connectionDetails: { password: Buffer.from("hunter2") } },
    };

    const plain = await pipeline(ownFatal)({ spec });
    const withSecrets = await pipeline(ownFatal)({ spec, resources });

    const prefix = "module Path greeter.wasm returned a fatal result";
    expect(plain.results).toMatchObject([
      {
        severity: Severity.WARNING,
        target: Target.COMPOSITE_AND_CLAIM,
        message: `${prefix}: bad region`,
      },
      ...ownFatal.results,
    ]);
    expect(withSecrets.results[0].message).toBe(
      `${prefix}; ${MESSAGE_WITHHELD}`,
    );
  });
});

describe("function unrestricted module.from steps", () => {
  const rule = (effect: string, action: string, rest = "") =>
    `${effect} (principal, action == Action::"${action}", resource) ${rest};`;
  const ownNamespace = rule(
    "permit",
    "composeResource",
    "when { context has objectNamespace && context.objectNamespace == principal.namespace }",
  );
  const [namespaces, required, conditions, context] = [
    "namespaces",
    "required resources",
    "conditions",
    "context",
  ];
  const logged = (lines) =>
    lines
      .filter(({ fields }) => fields.unrestricted)
      .map(({ fields }) => fields.unrestricted);

  it.each([
    {
      name: "logs the unrestricted response fields when there is no policy",
      want: [[namespaces, required, conditions, context]],
    },
    {
      name: "logs the response fields that an add-only policy leaves unrestricted",
      policy:
        rule(
          "permit",
          "composeResource",
          'when { context.change == "add" } // objectNamespace\n',
        ) + rule("forbid", "requireResource"),
      want: [[namespaces, conditions, context]],
    },
    {
      name: "logs the response fields that unconditional permits leave unrestricted",
      policy:
        ownNamespace +
        rule("permit", "composeResource") +
        rule("permit", "setContext") +
        rule("forbid", "setCondition"),
      want: [[namespaces, required, context]],
    },
    {
      name: "logs nothing when the two policy layers together restrict every field",
      policy: ownNamespace + rule("forbid", "requireResource"),
      operator:
        rule("forbid", "setCondition") +
        rule("permit", "setContext", 'when { context.change == "add" }'),
      want: [],
    },
  ])("$name", async ({ policy, operator, want }) => {
    const { logger, lines } = recordingLogger();
    const compiled = operator
      ? (await policies.compile(operator, "operator")).policy
      : null;

    await pipeline(
      {},
      { logger },
      compiled,
    )({
      input: { ...fromInput, ...(policy && { compositionPolicy: policy }) },
    });

    expect(logged(lines)).toEqual(want);
  });

  it("omits the fields that the default for tenants restricts", async () => {
    const { logger, lines } = recordingLogger();
    const input = {
      ...greeterInput,
      module: { type: "OCI", from: "spec.module" },
      compositionPolicy: rule("permit", "pullModule"),
    };
    const ref = `ghcr.io/teams/hook@sha256:${"a".repeat(64)}`;

    await pipeline(
      {},
      { logger },
    )({ input, spec: { module: { ref } }, metadata: { namespace: "team-a" } });

    expect(logged(lines)).toEqual([[conditions, context]]);
  });

  it("logs once per step, regardless of the Input's key order", async () => {
    const { logger, lines } = recordingLogger();
    const call = pipeline({}, { logger });

    await call();
    await call({
      input: Object.fromEntries(Object.entries(fromInput).reverse()),
    });
    await call({ input: greeterInput });
    await call({
      input: { ...fromInput, module: { type: "Path", from: "spec.other" } },
      spec: { other: "a.wasm" },
    });

    expect(
      withoutDebug(lines).map(({ level, fields }) => [level, fields.from]),
    ).toEqual([
      ["warn", "spec.module"],
      ["warn", "spec.other"],
    ]);
  });
});
