import {
  fromBinary,
  type JsonObject,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { afterAll, describe, expect, it } from "vitest";

import {
  type RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import type { Logger } from "../../../src/common/ports.js";
import { LAST_APPLIED } from "../../../src/function/secrets/markers.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  recordingLogger,
  requestBytes,
  responseBytes,
  testAdmission,
} from "../fixtures.js";

type Request = Exclude<
  MessageInitShape<typeof RunFunctionRequestSchema>,
  { $typeName: string }
>;
type Response = MessageInitShape<typeof RunFunctionResponseSchema>;

const PASSWORD = "hunter2/of the database";
const base64 = (text: string) => Buffer.from(text).toString("base64");
const connectionDetails = { password: Buffer.from(PASSWORD) };
const data = { password: base64(PASSWORD) };
const secret = { apiVersion: "v1", kind: "Secret", data };
const observed = (resource: JsonObject): Request => ({
  observed: { resources: { a: { resource } } },
});
const applied = (object: JsonObject) =>
  observed({
    metadata: { annotations: { [LAST_APPLIED]: JSON.stringify(object) } },
  });

const policies = createTestPolicyEngine();
afterAll(() => policies.close());

/**
 * Drops debug lines, as the default level does, because they log policy requests with names that a
 * module chose.
 */
const logger: Logger = {
  ...recordingLogger().logger,
  debug: () => undefined,
  child: () => logger,
};

/** Runs a module that returns `response`, under a policy that permits no resource. */
async function call(request: Request, response: Response = {}) {
  const engine = fakeEngine(() => Promise.resolve(responseBytes(response)));
  const run = pipelineAround(engine, {
    admission: testAdmission({ engine: policies }),
    logger,
  });
  const compositionPolicy = `forbid (principal, action in [Action::"composeResource", Action::"requireResource"], resource);`;
  const outcome = await run(
    requestBytes({
      ...request,
      input: { ...greeterInput, ...request.input, compositionPolicy },
    }),
    openScope(),
  );
  if (outcome.kind !== "response") throw new Error(`got ${outcome.kind}`);
  const { results } = fromBinary(RunFunctionResponseSchema, outcome.bytes);
  return {
    hasSecrets: engine.runs[0]?.hasSecrets(),
    message: results[0]?.message,
  };
}

describe("function/secrets/request-secrets: a module's crash output", () => {
  it.each<[string, Request]>([
    [
      "the observed XR's connection details",
      { observed: { composite: { connectionDetails } } },
    ],
    [
      "observed connection details",
      { observed: { resources: { a: { connectionDetails } } } },
    ],
    [
      "the desired XR's connection details",
      { desired: { composite: { connectionDetails } } },
    ],
    [
      "desired connection details",
      { desired: { resources: { a: { connectionDetails } } } },
    ],
    ["an observed Secret", observed(secret)],
    [
      "a one-character value",
      observed({ kind: "Secret", stringData: { pin: "7" } }),
    ],
    [
      "a desired Secret",
      { desired: { resources: { a: { resource: secret } } } },
    ],
    [
      "a required Secret",
      { requiredResources: { a: { items: [{}, { resource: secret }] } } },
    ],
    [
      "an extra Secret",
      { extraResources: { a: { items: [{ resource: secret }] } } },
    ],
    ["a Secret in the context", { context: { found: [secret] } }],
    [
      "a Secret inside another object",
      observed({ spec: { manifest: secret } }),
    ],
    ["a Secret in the last-applied annotation", applied(secret)],
    [
      "a Secret with a lower-case kind",
      observed({ ...secret, kind: "secret" }),
    ],
    ["a list of Secrets", observed({ kind: "secretList", items: [{ data }] })],
    [
      "an annotation that is too large to inspect",
      applied({ kind: "Secret", spec: "a".repeat(300_000) }),
    ],
  ])("is withheld for a request with %s", async (_name, request) => {
    expect((await call(request)).hasSecrets).toBe(true);
  });

  it.each<[string, Request]>([
    ["a ConfigMap", observed({ kind: "ConfigMap", data: { a: "b" } })],
    ["a last-applied annotation", applied({ kind: "XApp", spec: { size: 1 } })],
    ["a Secret without values", observed({ kind: "Secret", data: { a: "" } })],
    ["another kind", observed({ kind: "SecretStore", data: { a: "b" } })],
    [
      "a credential that the module does not receive",
      {
        input: { module: { type: "Path", from: "spec.hook" } },
        observed: {
          composite: { resource: { spec: { hook: "greeter.wasm" } } },
        },
        credentials: {
          db: {
            source: {
              case: "credentialData",
              value: { data: connectionDetails },
            },
          },
        },
      },
    ],
  ])("is shown for a request with only %s", async (_name, request) => {
    expect((await call(request)).hasSecrets).toBe(false);
  });
});

describe("function/secrets/request-secrets: refusal messages", () => {
  const composing = (name: string, text = ""): Response => ({
    desired: {
      resources: {
        [name]: {
          resource: { apiVersion: "v1", kind: "ConfigMap", data: { text } },
        },
      },
    },
  });

  it.each<[string, Response]>([
    ["a resource name", composing(`user-${PASSWORD}`)],
    ["a name in base64", composing(base64(`app:${PASSWORD}`))],
    [
      "a name in a URL",
      composing(`postgres://app:${encodeURIComponent(PASSWORD)}@db`),
    ],
    ["a truncated name", composing("a".repeat(245) + PASSWORD)],
    [
      "the name of an oversized resource",
      composing(PASSWORD, "a".repeat(5 << 20)),
    ],
    [
      "a selector's label",
      {
        requirements: {
          resources: {
            a: {
              apiVersion: "v1",
              kind: "Pod",
              match: {
                case: "matchLabels",
                value: { labels: { a: PASSWORD } },
              },
            },
          },
        },
      },
    ],
  ])("redact a secret in %s", async (_name, response) => {
    const { message } = await call(observed(secret), response);

    expect(message).toContain('"(redacted)"');
    expect(message).not.toContain("hunter2");
  });

  it("redact every quoted name when the request has too many secrets to search", async () => {
    const large = { kind: "Secret", stringData: { a: "a".repeat(300_000) } };

    const { message } = await call(observed(large), composing("settings"));

    expect(message).toContain('core/ConfigMap "(redacted)"');
  });

  it("do not change when they quote no secret", async () => {
    const { message } = await call(observed(secret), composing("settings"));

    expect(message).toContain('"settings"');
    expect(message).toBe((await call({}, composing("settings"))).message);
  });
});
