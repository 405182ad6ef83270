import { setTimeout as sleep } from "node:timers/promises";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { EgressResult, RunEgress } from "../../../src/common/ports.js";
import { textOf } from "../../support/committed-files.js";
import { startEngine, type TestEngine } from "../../support/engine.js";
import { wrapText } from "../../support/guests.js";

const OK: EgressResult = {
  kind: "response",
  status: 200,
  headers: [],
  body: new Uint8Array(),
};
const NEVER = new Promise<never>(() => undefined);

function failure(error: string) {
  return {
    kind: "refused",
    error,
    summary: error,
    afterRedirect: false,
  } as const;
}

/** The guest starts a request to /a, then one to /b, and traps as soon as the second has ended. */
describe("engine/run/concurrent-requests wasi:http requests", () => {
  let engine: TestEngine;
  let guest: Uint8Array;
  beforeAll(async () => {
    engine = await startEngine();
    guest = await wrapText(GUEST, textOf("test/guests/p2/http-options.wit"));
  });
  afterAll(() => engine.close());

  function resultOf(
    a: RunEgress["send"],
    b: RunEgress["send"],
    hasBody = false,
  ): Promise<string> {
    const egress: RunEgress = {
      send: (request, ...rest) =>
        (request.url.endsWith("/a") ? a : b)(request, ...rest),
    };
    const request = Buffer.alloc(hasBody ? 1 : 0);
    return engine.call(guest, { egress, request }).then(() => "ok", String);
  }

  it.each([
    { name: "in order", aMs: 0, bMs: 30 },
    { name: "simultaneously", aMs: 0, bMs: 0 },
    { name: "in reverse order, 30 ms apart", aMs: 30, bMs: 0 },
    { name: "in reverse order, 400 ms apart", aMs: 400, bMs: 0 },
  ])(
    "reports the first request's error when both requests fail $name",
    async ({ aMs, bMs }) => {
      const result = await resultOf(
        () => sleep(aMs, failure("a failed")),
        () => sleep(bMs, failure("b failed")),
      );

      expect(result).toMatch(/; an HTTP request failed: a failed$/u);
    },
  );

  it("reports the second request's error when the first request succeeds later", async () => {
    const result = await resultOf(
      () => sleep(30, OK),
      () => sleep(0, failure("b failed")),
    );

    expect(result).toMatch(/: b failed$/u);
  });

  it("delivers a failure even if the guest never finishes an earlier request's body", async () => {
    const result = await resultOf(
      async ({ body }) => {
        if (typeof body === "function") await body();
        return OK;
      },
      () => sleep(0, failure("b failed")),
      true,
    );

    expect(result).toMatch(/: b failed$/u);
  });

  it.each([
    { name: "a response", b: OK },
    {
      name: "a timeout that the guest set",
      b: { ...failure("timeout"), timeout: "read" } as const,
    },
  ])("delivers $name without waiting for an earlier request", async ({ b }) => {
    const result = await resultOf(
      () => NEVER,
      () => sleep(0, b),
    );

    expect(result).toContain("`unreachable`");
  });
});

/** With a non-empty RunFunctionRequest, /a announces a body that the guest never writes. */
const GUEST = `(module
  (import "wasi:http/types@0.2.0" "[constructor]fields" (func $fields (result i32)))
  (import "wasi:http/types@0.2.0" "[method]fields.append" (func $append (param i32 i32 i32 i32 i32 i32)))
  (import "wasi:http/types@0.2.0" "[constructor]outgoing-request" (func $request (param i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.body" (func $body (param i32 i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-authority" (func $authority (param i32 i32 i32 i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]outgoing-request.set-path-with-query" (func $path (param i32 i32 i32 i32) (result i32)))
  (import "wasi:http/types@0.2.0" "[method]future-incoming-response.subscribe" (func $subscribe (param i32) (result i32)))
  (import "wasi:http/outgoing-handler@0.2.0" "handle" (func $handle (param i32 i32 i32 i32)))
  (import "wasi:io/poll@0.2.0" "[method]pollable.block" (func $block (param i32)))
  (memory (export "memory") 2)
  (data (i32.const 512) "api.example.com/a/bcontent-length3")
  (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) (i32.const 65536))
  (func $send (param $path i32) (param $has-body i32) (result i32)
    (local $request i32) (local $fields i32)
    (local.set $fields (call $fields))
    (if (local.get $has-body)
      (then (call $append (local.get $fields) (i32.const 531) (i32.const 14) (i32.const 545) (i32.const 1) (i32.const 256))))
    (local.set $request (call $request (local.get $fields)))
    (if (local.get $has-body) (then (call $body (local.get $request) (i32.const 256))))
    (drop (call $authority (local.get $request) (i32.const 1) (i32.const 512) (i32.const 15)))
    (drop (call $path (local.get $request) (i32.const 1) (local.get $path) (i32.const 2)))
    (call $handle (local.get $request) (i32.const 0) (i32.const 0) (i32.const 256))
    (i32.load (i32.const 264)))
  (func (export "run") (param i32) (param $size i32) (result i32)
    (drop (call $send (i32.const 527) (local.get $size)))
    (call $block (call $subscribe (call $send (i32.const 529) (i32.const 0))))
    (unreachable)))`;
