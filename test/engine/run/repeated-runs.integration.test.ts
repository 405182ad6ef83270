import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { RunEgress } from "../../../src/common/ports.js";
import { MiB, startEngine, type TestEngine } from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";

describe("engine/run/repeated-runs runs", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine({ maxTotalRunMemoryBytes: 1024 * MiB });
  });
  afterAll(() => engine.close());

  it.each([
    {
      name: "retries a tenant run that is denied memory after only GET and HEAD requests",
      methods: ["GET", "head"],
      attempts: 2,
    },
    {
      name: "does not retry a tenant run that is denied memory after a POST and a GET request",
      methods: ["POST", "GET"],
      attempts: 1,
    },
    {
      name: "does not retry a tenant run that is denied memory after an OPTIONS request",
      methods: ["OPTIONS"],
      attempts: 1,
    },
  ])("$name", async ({ attempts, methods }) => {
    const sent: string[] = [];
    const egress: RunEgress = {
      send({ method }) {
        sent.push(method);
        const body = new Uint8Array();
        return Promise.resolve({
          kind: "response",
          status: 200,
          headers: [],
          body,
        });
      },
    };
    const options = { egress, tenant: "a", memoryBytes: 256 * MiB };

    await expect(
      engine.call(await exceedsMemoryAfter(methods), options),
    ).rejects.toMatchObject({ code: "run-memory" });

    expect(sent).toEqual(Array<string[]>(attempts).fill(methods).flat());
  });
});

/** A module that accepts a memory limit as Go modules do, sends requests, and then needs 1 GiB. */
function exceedsMemoryAfter(methods: readonly string[]): Promise<Uint8Array> {
  const documents = methods.map((method) =>
    JSON.stringify({ method, url: "https://api.example.com/" }),
  );
  const data = documents.map(
    (text, index) =>
      `(data (i32.const ${index * 256}) ${JSON.stringify(text)})`,
  );
  const calls = documents.map(
    (text, index) =>
      `(drop (call $http (i32.const ${index * 256}) (i32.const ${text.length})))`,
  );
  return assembleText(`(module
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 2)
    ${data.join("")}
    (func (export "wasmfn_set_memory_limit") (param i64))
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 65536))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      ${calls.join("")}
      (drop (memory.grow (i32.const 16384)))
      (unreachable)))`);
}
