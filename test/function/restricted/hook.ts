import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { afterAll } from "vitest";
import { parse } from "yaml";

import {
  Capability,
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import { textOf } from "../../support/committed-files.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  requestBytes,
  testAdmission,
} from "../fixtures.js";
import { namespacedXr } from "../response-policy/pipeline.js";

/** The Input of the cookbook's tenant hook. */
export const RECIPE = parse(
  textOf("examples/cookbook/tenant-hook/composition.yaml"),
).spec.pipeline.at(-1).input;

export const PERMIT_ALL = "permit (principal, action, resource);";

const CEILINGS = {
  timeoutMs: 30_000,
  timeoutText: "30s",
  memoryBytes: 512 * 1024 * 1024,
  memoryText: "512Mi",
  moduleDirSet: true,
  allowUnpinnedTags: false,
};

/** A module that adds resources to the desired state that it received. */
export const adding = (resources) => (response) => {
  Object.assign(response.desired.resources, resources);
};

/**
 * Returns a function that calls a restricted step through the request pipeline, with real Cedar policies.
 * Its `module` edits a copy of the desired state and context that it received, as an SDK's function does,
 * and may return bytes to append to its response. A null field of `input` is omitted.
 */
export function useHook() {
  const engine = createTestPolicyEngine();
  afterAll(() => engine.close());
  return async ({
    policy = PERMIT_ALL,
    operator = null,
    input = {},
    request = {},
    module = () => undefined,
    ceilings = {},
    options = {},
  }) => {
    const compiled = operator && (await engine.compile(operator, "operator"));
    const wasm = fakeEngine(({ bytes }) => {
      const seen = fromBinary(RunFunctionRequestSchema, bytes);
      const { desired = { resources: {} }, context } = seen;
      const response = {
        desired: { composite: desired.composite, resources: desired.resources },
        context,
      };
      const appended = module(response, seen) ?? new Uint8Array();
      const own = toBinary(
        RunFunctionResponseSchema,
        create(RunFunctionResponseSchema, response),
      );
      return Promise.resolve(Buffer.concat([own, appended]));
    });
    const run = pipelineAround(wasm, {
      admission: testAdmission({
        engine,
        operatorPolicy: () => compiled?.policy ?? null,
        ceilings: { ...CEILINGS, ...ceilings },
      }),
      ...options,
    });
    const { append = new Uint8Array(), ...fields } = request;
    const sent = requestBytes({
      meta: { tag: "a-tag", capabilities: [Capability.CAPABILITIES] },
      observed: { composite: namespacedXr },
      input: Object.fromEntries(
        Object.entries({
          ...greeterInput,
          profile: "restricted",
          compositionPolicy: policy,
          ...input,
        }).filter(([, value]) => value !== null),
      ),
      ...fields,
    });
    const { bytes } = await run(Buffer.concat([sent, append]), openScope());
    const response = fromBinary(
      RunFunctionResponseSchema,
      new Uint8Array(bytes),
    );
    const fatal = response.results.find(
      ({ severity }) => severity === Severity.FATAL,
    );
    const [ran] = wasm.runs;
    return {
      bytes: Buffer.from(bytes),
      response,
      sent: fromBinary(RunFunctionRequestSchema, sent),
      /** "" when there is no fatal result. */
      refusal:
        fatal?.message.replace(/^module Path greeter\.wasm:? /u, "") ?? "",
      limits: ran?.limits,
      seenBytes: ran && Buffer.from(ran.bytes),
      seen:
        ran && fromBinary(RunFunctionRequestSchema, new Uint8Array(ran.bytes)),
    };
  };
}
