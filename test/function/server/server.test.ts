import { createServer, Server as NetServer } from "node:net";

import { fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { type Client, status } from "@grpc/grpc-js";
import {
  HealthImplementation,
  service as healthService,
} from "grpc-health-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { EngineError } from "../../../src/engine/index.js";
import { bytesField, WireReader } from "../../../src/function/protobuf/wire.js";
import type { RequestScope } from "../../../src/common/ports.js";
import {
  concat,
  fakeEngine,
  realClock,
  requestBytes,
  responseBytes,
} from "../fixtures.js";
import {
  call,
  clientOf,
  decode,
  echoEngine,
  failure,
  serve,
  v1,
  v1beta1,
} from "./grpc.js";

/** Longer than the test timeout. */
const HOUR_MS = 3_600_000;

/** An engine that records each run's scope and runs until it is cancelled. */
function waitingEngine() {
  const scopes: RequestScope[] = [];
  let started: () => void = () => undefined;
  let ended: () => void = () => undefined;
  const whenStarted = new Promise<void>((resolve) => (started = resolve));
  const whenEnded = new Promise<void>((resolve) => (ended = resolve));
  const engine = fakeEngine((_request, scope) => {
    scopes.push(scope);
    started();
    return new Promise((_resolve, reject) => {
      scope.onCancel(() => {
        ended();
        reject(new EngineError("run-cancelled", "cancelled"));
      });
    });
  });
  return { engine, scopes, whenStarted, whenEnded };
}

/** An engine that responds only after `release` is called. */
function heldEngine() {
  let started: () => void = () => undefined;
  let release: () => void = () => undefined;
  const whenStarted = new Promise<void>((resolve) => (started = resolve));
  const held = new Promise<void>((resolve) => (release = resolve));
  const engine = fakeEngine(async () => {
    started();
    await held;
    return responseBytes({ meta: { tag: "held" } });
  });
  return { engine, whenStarted, release: () => release() };
}

describe("function/server/server", () => {
  it.each([{ path: v1 }, { path: v1beta1 }])(
    "returns the module's response bytes on $path",
    async ({ path }) => {
      const client = clientOf(await serve(echoEngine()));
      const bytes = requestBytes();

      const response = await call(client, bytes, { path });

      const echoed = bytesField(1023, bytes);
      expect(response.subarray(0, echoed.length)).toEqual(Buffer.from(echoed));
      expect(decode(response).meta?.tag).toBe("a-tag");
    },
  );

  it("serves 100 concurrent calls on one connection", async () => {
    const client = clientOf(await serve(echoEngine()));

    const tags = await Promise.all(
      Array.from({ length: 100 }, async (_, i) => {
        const bytes = concat(
          requestBytes(),
          requestBytes({ meta: { tag: `tag-${i}` } }),
        );
        return decode(await call(client, bytes)).meta?.tag;
      }),
    );

    expect(tags).toEqual(Array.from({ length: 100 }, (_, i) => `tag-${i}`));
  });

  it("returns status OK and a fatal result when the module fails", async () => {
    const engine = fakeEngine(() =>
      Promise.reject(new EngineError("run-trap", "it trapped")),
    );
    const client = clientOf(await serve(engine));

    const response = decode(await call(client, requestBytes()));

    expect(response.results[0]?.message).toBe(
      "module Path greeter.wasm: it trapped",
    );
  });

  it("returns a fatal result for a request without an Input", async () => {
    const client = clientOf(await serve(echoEngine()));

    const response = decode(await call(client, new Uint8Array()));

    expect(response.results[0]?.message).toContain("the step has no input");
  });

  it("returns INVALID_ARGUMENT for malformed protobuf, and keeps serving", async () => {
    const client = clientOf(await serve(echoEngine()));

    const error = await failure(call(client, Buffer.from("<html>")));

    expect(error.code).toBe(status.INVALID_ARGUMENT);
    expect(error.details).toContain("not a protobuf message");
    expect(await call(client, requestBytes())).toBeInstanceOf(Buffer);
  });

  it("returns RESOURCE_EXHAUSTED and names the flag for an oversized request", async () => {
    const client = clientOf(await serve(echoEngine()));
    const big = bytesField(2, new Uint8Array(5 * 1024 * 1024));

    const error = await failure(call(client, big));

    expect(error.code).toBe(status.RESOURCE_EXHAUSTED);
    expect(error.details).toMatch(
      /^Received message larger than max \(5242\d+ vs 4194304\): raise --max-recv-message-size$/,
    );
  });

  it("accepts a larger request when maxReceiveBytes is raised", async () => {
    const engine = fakeEngine(({ bytes }) =>
      Promise.resolve(responseBytes({ meta: { tag: `${bytes.length}` } })),
    );
    const maxReceiveBytes = 8 * 1024 * 1024;
    const client = clientOf(await serve(engine, { maxReceiveBytes }));
    const bytes = concat(
      requestBytes(),
      bytesField(2, new Uint8Array(5 * 1024 * 1024)),
    );

    const response = decode(await call(client, bytes));

    expect(response.meta?.tag).toBe(`${bytes.length}`);
  });

  it("cancels the run at the deadline, and the caller gets DEADLINE_EXCEEDED", async () => {
    const { engine, scopes } = waitingEngine();
    const client = clientOf(await serve(engine));

    const error = await failure(
      call(client, requestBytes(), { deadlineMs: 300 }),
    );

    expect(error.code).toBe(status.DEADLINE_EXCEEDED);
    await expect
      .poll(() => scopes.every(({ cancelled }) => cancelled))
      .toBe(true);
  });

  it.each([
    { name: "is correct", aheadMs: 0 },
    // After this jump, the wall clock is an hour past the deadline.
    { name: "jumps forward", aheadMs: 2 * HOUR_MS },
  ])(
    "passes the deadline to the run when the wall clock $name",
    async ({ aheadMs }) => {
      const { engine, scopes, whenStarted } = waitingEngine();
      const nowMs = () => Date.now() + aheadMs;
      const client = clientOf(await serve(engine, {}, { ...realClock, nowMs }));
      const calledAtMs = performance.now();

      call(client, requestBytes(), { deadlineMs: HOUR_MS }).catch(
        () => undefined,
      );
      await whenStarted;

      // Half a second is reserved for the response.
      const arrivedAtMs = (scopes[0]?.deadlineAtMs ?? 0) - (HOUR_MS - 500);
      expect(arrivedAtMs).toBeGreaterThan(calledAtMs - 10);
      expect(arrivedAtMs).toBeLessThan(performance.now() + 10);
    },
  );

  it("sets the run's deadline to Infinity when the caller has none", async () => {
    const { engine, scopes, whenStarted } = waitingEngine();
    const client = clientOf(await serve(engine));
    const controller = new AbortController();

    const failed = failure(
      call(client, requestBytes(), { signal: controller.signal }),
    );
    await whenStarted;
    controller.abort();

    expect(scopes[0]?.deadlineAtMs).toBe(Infinity);
    expect((await failed).code).toBe(status.CANCELLED);
  });

  it("cancels the run when its caller cancels or disconnects", async () => {
    for (const how of ["cancel", "close"] as const) {
      const { engine, scopes, whenStarted, whenEnded } = waitingEngine();
      const client = clientOf(await serve(engine));
      const controller = new AbortController();

      const failed = failure(
        call(client, requestBytes(), { signal: controller.signal }),
      );
      await whenStarted;
      expect(scopes[0]?.cancelled).toBe(false);
      if (how === "cancel") controller.abort();
      else client.close();

      if (how === "cancel") await failed;
      else controller.abort();
      await whenEnded;
      expect(scopes[0]?.cancelled).toBe(true);
    }
  });

  it("returns INVALID_ARGUMENT, not UNIMPLEMENTED, for a unary call without a message", async () => {
    const client = clientOf(await serve(echoEngine()));
    const stream = client.makeClientStreamRequest(
      v1,
      (value: Uint8Array) => Buffer.from(value),
      (value) => value,
      () => undefined,
    );
    const code = new Promise((resolve) =>
      stream.on("status", (each) => resolve(each.code)),
    );

    // A unary call without its message.
    stream.end();

    expect(await code).toBe(status.INVALID_ARGUMENT);
    const unknown = await failure(
      call(client, requestBytes(), { path: "/other.Service/Method" }),
    );
    expect(unknown.code).toBe(status.UNIMPLEMENTED);
  });

  describe("health", () => {
    const check = (client: Client, service: string): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const method = healthService["Check"];
        if (method === undefined) throw new Error("no Check");
        client.makeUnaryRequest(
          method.path,
          method.requestSerialize,
          method.responseDeserialize,
          { service },
          (error, value) => (error === null ? resolve(value) : reject(error)),
        );
      });

    it.each([
      { service: "" },
      { service: "apiextensions.fn.proto.v1.FunctionRunnerService" },
      { service: "apiextensions.fn.proto.v1beta1.FunctionRunnerService" },
    ])(
      "reports SERVING for the service $service only after setServing",
      async ({ service }) => {
        const server = await serve(echoEngine());
        const client = clientOf(server);

        expect(await check(client, service)).toEqual({ status: "NOT_SERVING" });
        server.setServing();
        expect(await check(client, service)).toEqual({ status: "SERVING" });
      },
    );

    it("serves calls before it reports SERVING", async () => {
      const client = clientOf(await serve(echoEngine()));

      expect(await call(client, requestBytes())).toBeInstanceOf(Buffer);
    });

    it("returns NOT_FOUND for an unknown service", async () => {
      const client = clientOf(await serve(echoEngine()));

      const error = await failure(check(client, "other"));

      expect(error).toMatchObject({
        code: status.NOT_FOUND,
        details: "no such service",
      });
    });

    it("registers no watcher for an unknown service", async () => {
      const watched = vi.spyOn(
        HealthImplementation.prototype as unknown as { addWatcher(): void },
        "addWatcher",
      );
      const method = healthService["Watch"];
      if (method === undefined) throw new Error("no Watch");
      const client = clientOf(await serve(echoEngine()));
      const first = (service: string) => {
        const watch = client.makeServerStreamRequest(
          method.path,
          method.requestSerialize,
          method.responseDeserialize,
          { service },
        );
        watch.on("error", () => undefined);
        return new Promise((resolve) => watch.once("data", resolve));
      };

      expect(await first("other")).toEqual({ status: "SERVICE_UNKNOWN" });
      expect(watched).not.toHaveBeenCalled();
      expect(await first("")).toEqual({ status: "NOT_SERVING" });
      expect(watched).toHaveBeenCalledTimes(1);
    });

    it("reports NOT_SERVING to watchers for the whole drain, and does not wait for them", async () => {
      const server = await serve(echoEngine());
      server.setServing();
      const method = healthService["Watch"];
      if (method === undefined) throw new Error("no Watch");
      const watch = clientOf(server).makeServerStreamRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        { service: "" },
      );
      watch.on("error", () => undefined);
      const seen: unknown[] = [];
      const first = new Promise<void>((resolve) => {
        watch.on("data", (each) => {
          seen.push(each);
          resolve();
        });
      });
      await first;

      const drained = server.drain(HOUR_MS);
      // Simulates a startup that finishes after the drain began.
      server.setServing();
      await drained;

      expect(seen).toEqual([{ status: "SERVING" }, { status: "NOT_SERVING" }]);
    });
  });

  describe("reflection", () => {
    // Field numbers are those of grpc.reflection.v1's request and response.
    const listServices = bytesField(7, new Uint8Array());
    const fileContainingSymbol = (symbol: string) =>
      bytesField(4, Buffer.from(symbol));

    async function reflect(
      version: string,
      request: Uint8Array,
    ): Promise<Buffer> {
      const client = clientOf(await serve(echoEngine()));
      const stream = client.makeBidiStreamRequest(
        `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
        (value: Uint8Array) => Buffer.from(value),
        (value) => value,
      );
      const response = new Promise<Buffer>((resolve, reject) => {
        stream.on("data", resolve);
        stream.on("error", reject);
      });
      stream.write(request);
      const result = await response;
      stream.end();
      return result;
    }

    /** The values at a path of field numbers in nested protobuf messages. */
    function valuesAt(
      bytes: Buffer,
      [first, ...rest]: readonly number[],
    ): Buffer[] {
      if (first === undefined) return [bytes];
      const values: Buffer[] = [];
      const reader = new WireReader(bytes);
      while (reader.next()) {
        if (reader.fieldNumber !== first) continue;
        const value = bytes.subarray(reader.valueStart, reader.valueEnd);
        values.push(...valuesAt(value, rest));
      }
      return values;
    }

    it.each([{ version: "v1" }, { version: "v1alpha" }])(
      "lists the services in $version",
      async ({ version }) => {
        const response = await reflect(version, listServices);

        expect(valuesAt(response, [6, 1, 1]).map(String)).toEqual([
          "apiextensions.fn.proto.v1.FunctionRunnerService",
          "apiextensions.fn.proto.v1beta1.FunctionRunnerService",
          "grpc.health.v1.Health",
        ]);
      },
    );

    it("describes the v1beta1 service in its own protobuf package", async () => {
      const symbol = "apiextensions.fn.proto.v1beta1.FunctionRunnerService";

      const response = await reflect("v1", fileContainingSymbol(symbol));

      const files = valuesAt(response, [4, 1]).map((bytes) =>
        fromBinary(FileDescriptorProtoSchema, bytes),
      );
      expect(files.map((file) => file.name).sort()).toEqual([
        "google/protobuf/duration.proto",
        "google/protobuf/struct.proto",
        "run_function_v1beta1.proto",
      ]);
      const beta = files.find((file) => file.name.startsWith("run_function"));
      expect(beta?.package).toBe("apiextensions.fn.proto.v1beta1");
      expect(beta?.service[0]?.method[0]?.inputType).toBe(
        ".apiextensions.fn.proto.v1beta1.RunFunctionRequest",
      );
      expect(JSON.stringify(beta?.messageType)).not.toContain("proto.v1.");
    });
  });

  describe("drain", () => {
    it("lets calls in progress finish, and refuses new ones", async () => {
      const { engine, whenStarted, release } = heldEngine();
      const server = await serve(engine);
      const client = clientOf(server);
      const response = call(client, requestBytes());
      await whenStarted;

      const drained = server.drain(HOUR_MS);
      const late = await failure(call(clientOf(server), requestBytes()));
      release();

      expect(decode(await response).meta?.tag).toBe("held");
      await drained;
      expect(late.code).toBe(status.UNAVAILABLE);
    });

    it("cancels the remaining calls after the grace period", async () => {
      const { engine, scopes, whenStarted } = waitingEngine();
      const server = await serve(engine);
      const failed = failure(call(clientOf(server), requestBytes()));
      await whenStarted;

      await server.drain(50);

      expect(scopes[0]?.cancelled).toBe(true);
      expect([status.CANCELLED, status.UNAVAILABLE]).toContain(
        (await failed).code,
      );
    });

    it("resolves immediately when there are no connections", async () => {
      const server = await serve(echoEngine());

      const first = await Promise.race([
        server.drain(HOUR_MS).then(() => "drained"),
        new Promise((resolve) => setImmediate(resolve, "still waiting")),
      ]);

      expect(first).toBe("drained");
    });
  });

  describe("address", () => {
    it("listens on all interfaces when no host is given", async () => {
      const server = await serve(echoEngine(), {
        address: { host: null, port: 0 },
      });

      expect(server.address).toMatch(/^(\[::\]|0\.0\.0\.0):[1-9]\d*$/);
      expect(await call(clientOf(server), requestBytes())).toBeInstanceOf(
        Buffer,
      );
    });

    it("falls back to all IPv4 interfaces when IPv6 is unavailable", async () => {
      const withoutIpv6 = Object.assign(new Error("listen EAFNOSUPPORT"), {
        code: "EAFNOSUPPORT",
      });
      vi.spyOn(NetServer.prototype, "listen").mockImplementationOnce(function (
        this: NetServer,
      ) {
        process.nextTick(() => this.emit("error", withoutIpv6));
        return this;
      });
      onTestFinished(() => {
        vi.restoreAllMocks();
      });

      const server = await serve(echoEngine(), {
        address: { host: null, port: 0 },
      });

      expect(server.address).toMatch(/^0\.0\.0\.0:[1-9]\d*$/);
    });

    it("refuses to start when the port is in use", async () => {
      const occupant = createServer();
      await new Promise<void>((resolve) => {
        occupant.listen(0, "127.0.0.1", resolve);
      });
      const address = occupant.address();
      const port =
        address === null || typeof address === "string" ? 0 : address.port;

      await expect(
        serve(echoEngine(), { address: { host: "127.0.0.1", port } }),
      ).rejects.toThrow(
        `cannot listen on --address 127.0.0.1:${port}: listen EADDRINUSE`,
      );
      occupant.close();
    });
  });
});
