import { createHash } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import {
  create,
  fromBinary,
  toBinary,
  type JsonObject,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../../support/harness/server.js";
import {
  type ResourcesSchema,
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { guest } from "../../support/guests.js";
import { missingTool } from "../../support/tools.js";
import { goGuest } from "../../support/go-guests.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../support/harness/client.js";
import { tempDir } from "../../support/harness/workspace.js";

/** Tests the built program's responses for deterministic output and TTL. */
describe("function/response/responses", () => {
  let dir: string;
  let server: ServerProcess;
  let client: FunctionClient;
  beforeAll(async () => {
    dir = tempDir();
    await mkdir(join(dir, "modules"));
    server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, "cache"),
    });
    client = connectFunction(server.address);
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  const call = (request: Uint8Array) => client.call(request);

  function requestOf(
    path: string,
    config: JsonObject,
    requiredResources: Record<
      string,
      MessageInitShape<typeof ResourcesSchema>
    > = {},
  ): Uint8Array {
    const input = {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module: { type: "Path", path },
      config,
    };
    return toBinary(
      RunFunctionRequestSchema,
      create(RunFunctionRequestSchema, {
        meta: { tag: "c0ffee" },
        input,
        requiredResources,
      }),
    );
  }

  describe.skipIf(missingTool("go"))(
    "a Go module that iterates over maps",
    () => {
      beforeAll(async () => {
        await writeFile(
          join(dir, "modules", "go-maps.wasm"),
          await goGuest("go-maps"),
        );
      }, 300_000);

      async function digestsOf(order: string, calls: number) {
        const request = requestOf("go-maps.wasm", { order });
        const digests = new Set<string>();
        for (let i = 0; i < calls; i++) {
          const response = await call(request);
          const { results, desired } = fromBinary(
            RunFunctionResponseSchema,
            response,
          );
          expect(results).toEqual([]);
          expect(Object.keys(desired?.resources ?? {})).toHaveLength(40);
          digests.add(createHash("sha256").update(response).digest("hex"));
        }
        return digests;
      }

      it("returns identical bytes for 100 identical requests when it sorts the keys", async () => {
        expect((await digestsOf("sorted", 100)).size).toBe(1);
      });

      // docs/module-authors.md describes this pitfall. This test also proves that the sorted-keys
      // test can fail.
      it("returns different bytes when it does not sort the keys", async () => {
        expect((await digestsOf("as-it-comes", 10)).size).toBeGreaterThan(1);
      });
    },
  );

  it.each([
    { ttl: "0 s", name: "no required resources", carried: {}, wantSeconds: 0n },
    {
      ttl: "0 s",
      name: "a different required resource",
      carried: { other: {} },
      wantSeconds: 0n,
    },
    {
      ttl: "60 s",
      name: "an empty result for the required resource",
      carried: { config: {} },
      wantSeconds: 60n,
    },
    {
      ttl: "60 s",
      name: "the required resource",
      carried: { config: { items: [{ resource: { kind: "ConfigMap" } }] } },
      wantSeconds: 60n,
    },
  ])(
    "sets the TTL to $ttl when a module requires a resource and the request has $name",
    async ({ carried, wantSeconds }) => {
      await writeFile(
        join(dir, "modules", "requirements.wasm"),
        await guest("v1/requirements"),
      );

      const response = await call(requestOf("requirements.wasm", {}, carried));

      const { meta, requirements } = fromBinary(
        RunFunctionResponseSchema,
        response,
      );
      expect(requirements?.resources).toMatchObject({
        config: { apiVersion: "v1", kind: "ConfigMap" },
      });
      expect(meta).toMatchObject({
        tag: "c0ffee",
        ttl: { seconds: wantSeconds, nanos: 0 },
      });
    },
  );
});
