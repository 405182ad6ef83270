import { create, fromBinary, toBinary, toJson } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { requestJson } from "../../../src/function/secrets/request-json.js";
import {
  Capability,
  Ready,
  RunFunctionRequestSchema,
} from "../../../src/gen/run_function_pb.js";

const resource = {
  resource: { kind: "XApp", spec: { a: [1, null, true, "é", {}] } },
  connectionDetails: { a: Buffer.from("hunter2") },
  ready: Ready.TRUE,
};
const data = { a: Buffer.from("hunter2") };

describe("function/secrets/request-json", () => {
  it("converts every field like the generated decoder", () => {
    const request = create(RunFunctionRequestSchema, {
      meta: {
        tag: "c0ffee",
        capabilities: [Capability.CREDENTIALS, Capability.CONDITIONS],
      },
      observed: { composite: resource, resources: { a: resource, b: {} } },
      desired: { resources: { a: resource } },
      input: { kind: "Input" },
      context: {},
      extraResources: { a: { items: [resource, {}] } },
      credentials: {
        db: { source: { case: "credentialData", value: { data } } },
      },
      requiredResources: { a: { items: [resource] }, none: {} },
      requiredSchemas: { a: { openapiV3: { type: "object" } } },
    });
    const unset = RunFunctionRequestSchema.fields.filter(
      ({ localName }) => !(localName in request),
    );
    expect(unset).toEqual([]);
    const bytes = toBinary(RunFunctionRequestSchema, request);

    expect(JSON.parse(JSON.stringify(requestJson(bytes)))).toEqual(
      toJson(
        RunFunctionRequestSchema,
        fromBinary(RunFunctionRequestSchema, bytes),
      ),
    );
  });

  it("limits the total number of values across all fields", () => {
    const context = { a: new Array(200_000).fill(null) as null[] };
    const request = (more: object) =>
      toBinary(
        RunFunctionRequestSchema,
        create(RunFunctionRequestSchema, { context, ...more }),
      );

    expect(requestJson(request({}))).toEqual({ context });
    expect(() => requestJson(request({ input: context }))).toThrow(
      "cannot read the request: it has more than 300000 values",
    );
  });
});
