import { fromBinary, type MessageInitShape } from "@bufbuild/protobuf";
import { afterAll } from "vitest";

import { generatedName } from "../../../src/function/index.js";
import {
  Capability,
  type RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import type { Logger, RequestScope } from "../../../src/common/ports.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  requestBytes,
  responseBytes,
  testAdmission,
} from "../fixtures.js";

export type Request = MessageInitShape<typeof RunFunctionRequestSchema>;
export type Response = MessageInitShape<typeof RunFunctionResponseSchema>;

export interface Exchange {
  readonly composition?: string;
  readonly operator?: string;
  readonly logger?: Logger;
  readonly request?: Request;
  readonly response: Response | Uint8Array;
  /** Receives the request that the module gets. */
  readonly onRun?: (bytes: Uint8Array) => unknown;
  /** Receives each authorization request for the policy engine, also if its decision is cached. */
  readonly onDecision?: (request: object) => unknown;
  readonly scope?: RequestScope;
  /** More options of the request pipeline. */
  readonly options?: object;
}

const UID = "0fcde164-eaed-483f-8010-81ea6b6dc699";

const xr = (metadata: object, spec: object = {}) => ({
  resource: {
    apiVersion: "example.org/v1",
    kind: "App",
    metadata: {
      name: "shop",
      uid: UID,
      creationTimestamp: "2026-01-02T00:00:00Z",
      labels: { "crossplane.io/composite": "shop" },
      ...metadata,
    },
    spec,
  },
});

/** The XR `shop` of the tenant `team-a`, in each scope. */
export const namespacedXr = xr({ namespace: "team-a" });
export const claimedXr = xr(
  {},
  { claimRef: { kind: "AppClaim", name: "shop", namespace: "team-a" } },
);
export const clusterXr = xr({});

/** The name that Crossplane generates for a resource of `shop`. */
export const generated = (resourceName: string, prefix = "shop-") =>
  generatedName(prefix, UID, resourceName);

export const object = (
  apiVersion: string,
  kind: string,
  metadata: object = {},
) => ({
  resource: { apiVersion, kind, metadata: { ...metadata } },
});
export const configMap = (metadata: object = {}) =>
  object("v1", "ConfigMap", metadata);

/**
 * Returns a function that sends a module's response through the request pipeline with real Cedar
 * policies, and resolves to the refusal without the module's name, or "" when the response passes.
 */
export function useRefusals(): (exchange: Exchange) => Promise<string> {
  const engine = createTestPolicyEngine();
  afterAll(() => engine.close());
  return async ({
    composition,
    operator,
    logger,
    onDecision,
    onRun,
    options,
    request,
    response,
    scope = openScope(),
  }) => {
    const compiled =
      operator === undefined
        ? null
        : await engine.compile(operator, "operator");
    if (compiled?.kind === "error") throw new Error(compiled.message);
    const own =
      response instanceof Uint8Array ? response : responseBytes(response);
    const run = pipelineAround(
      fakeEngine(({ bytes }) => {
        onRun?.(bytes);
        return Promise.resolve(own);
      }),
      {
        ...options,
        ...(logger && { logger }),
        admission: testAdmission({
          engine: {
            ...engine,
            decide(policy, principal, asked, ...rest) {
              onDecision?.(asked);
              return engine.decide(policy, principal, asked, ...rest);
            },
          },
          operatorPolicy: () => compiled?.policy ?? null,
        }),
      },
    );
    const outcome = await run(
      requestBytes({
        meta: { capabilities: [Capability.CAPABILITIES] },
        observed: { composite: namespacedXr },
        input: {
          ...greeterInput,
          ...(composition && { compositionPolicy: composition }),
        },
        ...request,
      }),
      scope,
    );
    if (outcome.kind !== "response") throw new Error(outcome.kind);
    if (
      Buffer.compare(outcome.bytes.subarray(0, own.length), own) === 0 &&
      own.length > 0
    )
      return "";
    const { results, conditions } = fromBinary(
      RunFunctionResponseSchema,
      outcome.bytes,
    );
    const fatal = results.find(({ severity }) => severity === Severity.FATAL);
    if (fatal && conditions.length > 0)
      throw new Error("a refusal kept the module's conditions");
    return fatal?.message.replace(/^module Path greeter\.wasm:? /u, "") ?? "";
  };
}
