import { create, fromBinary, toBinary, toJson } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  requestJson,
  secretPartsJson,
} from "../../../src/function/secrets/request-json.js";
import { forEachSecret } from "../../../src/function/secrets/secret-fields.js";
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

  it("finds the same secrets on the wire as in the decoded request", async () => {
    const embedded = JSON.stringify({ kind: "Secret", data: { a: "YQ==" } });
    const { object } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom(
          "Secret",
          "secretList",
          "ConfigMap",
          "connection.crossplane.io/v1alpha1",
          "YQ==",
          embedded,
          1,
        ),
        fc.array(tie("value"), { maxLength: 2 }),
        tie("object"),
      ),
      object: fc.dictionary(
        fc.constantFrom(
          "kind",
          "type",
          "data",
          "stringData",
          "items",
          "host",
          "spec",
        ),
        tie("value"),
      ),
    }));
    const secretsIn = (json) => {
      const secrets = [];
      forEachSecret(json, (secret) => secrets.push(secret));
      return secrets;
    };

    await fc.assert(
      fc.property(object, object, (context, observed) => {
        const bytes = toBinary(
          RunFunctionRequestSchema,
          create(RunFunctionRequestSchema, {
            context,
            observed: { resources: { a: { ...resource, resource: observed } } },
          }),
        );

        expect(secretsIn(secretPartsJson(bytes))).toEqual(
          secretsIn(requestJson(bytes)),
        );
      }),
    );
  });

  it("does not decode the fields beside a reference to a Secret", () => {
    const context = {
      a: new Array(200_000).fill(null),
      ref: { kind: "Secret" },
    };
    const bytes = toBinary(
      RunFunctionRequestSchema,
      create(RunFunctionRequestSchema, { context }),
    );

    expect(secretPartsJson(bytes, 10)).toEqual({
      context: { ref: context.ref },
    });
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
