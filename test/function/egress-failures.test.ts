import { fromBinary, type JsonObject } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import {
  RunFunctionResponseSchema,
  Severity,
  Target,
} from "../../src/gen/run_function_pb.js";
import {
  fakeEngine,
  greeterInput,
  MESSAGE_WITHHELD,
  openScope,
  pipelineAround,
  requestBytes,
  responseBytes,
} from "./fixtures.js";

const FAILURE = {
  error: 'sandbox.egress: no rule for host "api.example.com"',
  summary: "sandbox.egress: no rule for the host",
  afterRedirect: false,
};
const FATAL = "module Path greeter.wasm returned a fatal result";
const FAILED = "an HTTP request failed:";

/** The warnings for a module that returns the fatal result `message` after a failed request. */
async function warnings(
  message: string,
  isClaim: boolean,
  hasSecrets: boolean,
) {
  const engine = fakeEngine(({ onEgressFailures }) => {
    onEgressFailures?.([FAILURE]);
    return Promise.resolve(
      responseBytes({ results: [{ severity: Severity.FATAL, message }] }),
    );
  });
  const resource: JsonObject = {
    apiVersion: "example.org/v1",
    kind: "XApp",
    spec: {
      module: "greeter.wasm",
      claimRef: {
        apiVersion: "example.org/v1",
        kind: "App",
        namespace: "a",
        name: "a",
      },
    },
  };
  const connectionDetails = hasSecrets ? { key: Buffer.from("hunter2") } : {};
  const input = isClaim
    ? { ...greeterInput, module: { type: "Path", from: "spec.module" } }
    : greeterInput;

  const outcome = await pipelineAround(engine)(
    requestBytes({
      input,
      observed: { composite: { resource, connectionDetails } },
    }),
    openScope(),
  );

  const { results } = fromBinary(RunFunctionResponseSchema, outcome.bytes);
  expect(results.pop()).toMatchObject({ severity: Severity.FATAL, message });
  for (const { severity, target } of results) {
    expect(severity).toBe(Severity.WARNING);
    expect(target).toBe(isClaim ? Target.COMPOSITE_AND_CLAIM : undefined);
  }
  return results.map((result) => result.message);
}

describe("function/run-function, a fatal result after a failed HTTP request", () => {
  it.each([
    {
      name: "adds a warning with the egress error",
      want: [`${FATAL}; ${FAILED} ${FAILURE.error}`],
    },
    {
      name: "does not repeat an egress error that the module already reported",
      message: `cannot fetch: ${FAILURE.error}`,
      want: [],
    },
    {
      name: "omits the host when the request has secrets",
      hasSecrets: true,
      want: [`${FATAL}; ${FAILED} ${FAILURE.summary}`],
    },
    {
      name: "adds the egress error to the claim's warning",
      isClaim: true,
      want: [`${FATAL}: NetworkError; ${FAILED} ${FAILURE.error}`],
    },
    {
      name: "gives the claim only a summary when the request has secrets",
      message: FAILURE.error,
      isClaim: true,
      hasSecrets: true,
      want: [`${FATAL}; ${MESSAGE_WITHHELD}; ${FAILED} ${FAILURE.summary}`],
    },
  ])("$name", async (row) => {
    const {
      message = "NetworkError",
      isClaim = false,
      hasSecrets = false,
    } = row;

    expect(await warnings(message, isClaim, hasSecrets)).toEqual(row.want);
  });
});
