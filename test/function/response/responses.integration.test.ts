import { createHash } from "node:crypto";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import {
  create,
  fromBinary,
  toBinary,
  type JsonObject,
  type MessageInitShape,
} from "@bufbuild/protobuf";
import { Client, credentials } from "@grpc/grpc-js";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../../../bench/server-process.js";
import {
  type ResourcesSchema,
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { guest } from "../../support/guests.js";
import { missingTool } from "../../support/tools.js";
import { goGuest } from "../../support/go-guests.js";

const RUN_FUNCTION =
  "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";

/** Tests the built program's responses for deterministic output and TTL. */
describe("integration/server/responses", () => {
  let dir: string;
  let server: ServerProcess;
  let client: Client;
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), "responses-test-"));
    await mkdir(join(dir, "modules"));
    server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, "cache"),
    });
    client = new Client(server.address, credentials.createInsecure());
  });
  afterAll(async () => {
    client.close();
    await server.stop();
    await rm(dir, { recursive: true, force: true });
  });

  function call(request: Uint8Array): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      client.makeUnaryRequest(
        RUN_FUNCTION,
        (bytes: Uint8Array) => Buffer.from(bytes),
        (bytes) => bytes,
        request,
        { deadline: Date.now() + 120_000 },
        (error, response) => {
          if (error !== null) reject(error);
          else resolve(response ?? Buffer.alloc(0));
        },
      );
    });
  }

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
