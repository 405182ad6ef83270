import { mkdir, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";

import {
  create,
  fromBinary,
  toBinary,
  type JsonObject,
} from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../support/harness/server.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
  type RunFunctionResponse,
} from "../../src/gen/run_function_pb.js";
import { guest } from "../support/guests.js";
import { precompiledFile } from "../support/hostile-modules.js";
import {
  connectFunction,
  type FunctionClient,
} from "../support/harness/client.js";
import { tempDir } from "../support/harness/workspace.js";

const MB = 1_000_000;
const services = ["v1", "v1beta1"].map(
  (version) =>
    `/apiextensions.fn.proto.${version}.FunctionRunnerService/RunFunction`,
);
const [v1Path = ""] = services;

/** For any bad input, the caller gets a one-line error and the next caller is still served. */
describe("admission/bad-input", () => {
  let dir: string;
  let moduleDir: string;
  let server: ServerProcess;
  let client: FunctionClient;
  beforeAll(async () => {
    dir = tempDir();
    moduleDir = join(dir, "modules");
    await mkdir(join(moduleDir, "directory"), { recursive: true });
    const flags = ["--max-module-size", "1", "--module-memory-limit", "64"];
    server = await startFunction({
      moduleDir,
      cacheDir: join(dir, "cache"),
      flags,
    });
    client = connectFunction(server.address);
    await writeModule("good.wasm", await guest("v1/hello"));
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  async function writeModule(name: string, bytes: Uint8Array): Promise<void> {
    await writeFile(join(moduleDir, name), bytes);
  }

  afterEach(async () => {
    const response = await call(requestFor("good.wasm"));

    expect(response.results.map(({ message }) => message)).toEqual([
      "hello world",
    ]);
  });

  /** Sends raw bytes. Resolves to the raw response, or rejects with the gRPC error. */
  function send(bytes: Uint8Array, path = v1Path): Promise<Buffer> {
    return client.call(bytes, { path, deadlineMs: 30_000 });
  }

  async function call(
    bytes: Uint8Array,
    path = v1Path,
  ): Promise<RunFunctionResponse> {
    return fromBinary(RunFunctionResponseSchema, await send(bytes, path));
  }

  /** Asserts that the response has exactly one fatal result, and returns its message. */
  async function fatalOf(bytes: Uint8Array, path?: string): Promise<string> {
    const response = await call(bytes, path);

    expect(response.meta?.tag).toBe("c0ffee");
    expect(response.results).toHaveLength(1);
    const [result] = response.results;
    expect(result?.severity).toBe(Severity.FATAL);
    const message = result?.message ?? "";
    expect(message).toMatch(/^[^\p{Cc}]*[^\p{Cc}.]$/u);
    return message;
  }

  it.each([
    {
      name: "does not exist",
      file: "missing.wasm",
      want: ["no such file", "--module-dir"],
    },
    {
      name: "is outside --module-dir",
      file: "../secret.wasm",
      want: ["--module-dir"],
    },
  ])("refuses a module path that $name", async ({ file, want }) => {
    const message = await fatalOf(requestFor(file));

    for (const part of want) expect(message).toContain(part);
  });

  it("refuses a module over --max-module-size", async () => {
    await writeModule("large.wasm", Buffer.alloc(0));
    await truncate(join(moduleDir, "large.wasm"), 2 * MB);

    expect(await fatalOf(requestFor("large.wasm"))).toMatch(
      /module Path large\.wasm.*2000000 bytes, --max-module-size/,
    );
  });

  const guests = [
    {
      name: "exports nothing",
      guest: "shape/no-exports",
      want: /export wasmfn_run: expected .*no such/,
    },
    {
      name: "declares more memory than --module-memory-limit",
      guest: "hostile/memory-too-large",
      want: /--module-memory-limit/,
    },
    {
      name: "returns an out-of-bounds response",
      guest: "hostile/response-outside",
      want: /returned 16 bytes at .*expected .*memory/,
    },
    {
      name: "returns invalid protobuf",
      guest: "hostile/response-garbage",
      want: /not a RunFunctionResponse/,
    },
    {
      name: "returns a message that is not UTF-8",
      guest: "hostile/response-bad-utf8",
      want: /not a RunFunctionResponse.*UTF-8/,
    },
    {
      name: "executes unreachable",
      guest: "hostile/unreachable",
      want: /unreachable/,
    },
    {
      name: "overflows its stack",
      guest: "hostile/stack-overflow",
      want: /call stack exhausted/,
    },
    {
      name: "loops in wasmfn_run",
      guest: "hostile/loop-run",
      want: /limits\.timeout.*1s/,
    },
    {
      name: "returns an error",
      guest: "v2/error",
      want: /failed: run returned an error: no greeting in config$/,
    },
    {
      name: "exits with 0",
      guest: "wasi/exit-0",
      want: /exited with status 0/,
    },
  ];
  it.each(guests)(
    "returns a fatal result for a guest that $name",
    async (row) => {
      await writeModule("module.wasm", await guest(row.guest));

      const message = await fatalOf(
        requestFor("module.wasm", { timeout: "1s" }),
      );

      expect(message).toContain("module Path module.wasm");
      expect(message).toMatch(row.want);
    },
  );

  it.each([
    ["v1/abort", "the abort message of a module"],
    ["v2/error", "the error text of a component"],
  ])("withholds $1 when the request has connection details", async (name) => {
    await writeModule("module.wasm", await guest(name));
    const request = create(RunFunctionRequestSchema, {
      meta: { tag: "c0ffee" },
      input: inputFor("module.wasm"),
      observed: {
        resources: {
          db: { connectionDetails: { password: Buffer.from("hunter2") } },
        },
      },
    });

    const message = await fatalOf(toBinary(RunFunctionRequestSchema, request));

    expect(message).toMatch(
      /failed: (the module called abort|run returned an error); .* runtime's log$/,
    );
  });

  it.each([
    {
      name: "a module file of arbitrary bytes",
      make: () => Buffer.alloc(512, "\xf7\x03\x91"),
      want: /expected a WebAssembly module or component, got 512 bytes/,
    },
    {
      name: "a module file of native code",
      make: precompiledFile,
      want: /precompiled/,
    },
    {
      name: "an empty module file",
      make: () => Buffer.alloc(0),
      want: /empty/,
    },
    {
      name: "a truncated module file",
      make: async () => (await guest("v1/echo")).subarray(0, 60),
      want: /not a valid WebAssembly module|ends before/,
    },
  ])("returns a fatal result for $name", async ({ make, want }) => {
    await writeModule("module.wasm", await make());

    const message = await fatalOf(requestFor("module.wasm"));

    expect(message).toContain("module Path module.wasm");
    expect(message).toMatch(want);
  });

  it.each([
    { name: "a request without an Input", input: undefined, want: /no input/ },
    {
      name: "a misspelt field",
      input: { ...inputFor("good.wasm"), compositionPolcy: "" },
      want: /compositionPolcy.*compositionPolicy/,
    },
    {
      name: "a module in an unreachable registry",
      input: {
        ...inputFor("good.wasm"),
        module: {
          type: "OCI",
          oci: { ref: `127.0.0.1:1/example/greeter@sha256:${"0".repeat(64)}` },
        },
      },
      want: /^cannot resolve module: module OCI 127\.0\.0\.1:1\/example\/greeter@sha256:0{64}: 127\.0\.0\.1:1: connection refused/,
    },
    {
      name: "a memory limit above the ceiling",
      input: { ...inputFor("good.wasm"), limits: { memory: "1Gi" } },
      want: /limits\.memory 1Gi exceeds the runtime's --module-memory-limit of 64Mi/,
    },
    {
      name: "a timeout above the ceiling",
      input: { ...inputFor("good.wasm"), limits: { timeout: "1h" } },
      want: /limits\.timeout 1h exceeds the runtime's --module-timeout of 30s/,
    },
  ])("returns a fatal result for $name", async ({ input, want }) => {
    expect(await fatalOf(requestWith(input))).toMatch(want);
  });

  it.each(services.map((path) => ({ path })))(
    "returns INVALID_ARGUMENT for malformed protobuf on $path",
    async ({ path }) => {
      for (const hex of [
        "ff",
        "0aff",
        "0a05616263",
        "07",
        "6869206d756d",
        "22ffffffff0f",
      ]) {
        await expect(send(Buffer.from(hex, "hex"), path)).rejects.toMatchObject(
          {
            code: status.INVALID_ARGUMENT,
          },
        );
      }
    },
  );

  it.each(services.map((path) => ({ path })))(
    "returns a fatal result for an empty request on $path",
    async ({ path }) => {
      const { results } = await call(new Uint8Array(), path);

      expect(results[0]?.severity).toBe(Severity.FATAL);
      expect(results[0]?.message).toMatch(/no input/);
    },
  );

  it("refuses an Input nested 3,000 levels deep without crashing", async () => {
    // Builds Value { struct_value: Struct { fields: {"": Value {…}} } } from the inside out.
    let value: Buffer = Buffer.alloc(0);
    for (let depth = 0; depth < 3_000; depth++) {
      value = field(5, field(1, field(2, value)));
    }
    const request = Buffer.concat([
      requestFor("good.wasm"),
      field(
        4,
        field(
          1,
          Buffer.concat([field(1, Buffer.from("deep")), field(2, value)]),
        ),
      ),
    ]);

    const outcome = await send(request).then(
      (bytes) =>
        fromBinary(RunFunctionResponseSchema, bytes).results[0]?.severity,
      (error: unknown) => (error as { code: number }).code,
    );

    expect([Severity.FATAL, status.INVALID_ARGUMENT]).toContain(outcome);
  });

  it("returns TTL 0 for a transient failure", async () => {
    const { meta } = await call(requestFor("missing.wasm"));

    expect(meta?.ttl?.seconds ?? 0n).toBe(0n);
    expect(meta?.ttl?.nanos ?? 0).toBe(0);
  });

  it("returns TTL 60 s for a failure that only a new Input can fix", async () => {
    const { meta } = await call(requestWith({}));

    expect(meta?.ttl?.seconds).toBe(60n);
  });

  it("survives 100 concurrent failing calls", async () => {
    const names = await Promise.all(
      ["hostile/unreachable", "hostile/response-garbage", "shape/no-run"].map(
        async (name, index) => {
          await writeModule(`bad-${index}.wasm`, await guest(name));
          return `bad-${index}.wasm`;
        },
      ),
    );

    const messages = await Promise.all(
      Array.from({ length: 100 }, (_, index) =>
        fatalOf(requestFor(names[index % 3] ?? "")),
      ),
    );

    expect(messages).toHaveLength(100);
  });
});

function inputFor(path: string, limits?: JsonObject): JsonObject {
  return {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "Path", path },
    ...(limits === undefined ? {} : { limits }),
  };
}

function requestFor(path: string, limits?: JsonObject): Uint8Array {
  return requestWith(inputFor(path, limits));
}

function requestWith(input: JsonObject | undefined): Uint8Array {
  const request = create(RunFunctionRequestSchema, {
    meta: { tag: "c0ffee" },
    ...(input === undefined ? {} : { input }),
  });
  return toBinary(RunFunctionRequestSchema, request);
}

/** Encodes a length-delimited protobuf field. */
function field(number: number, payload: Buffer): Buffer {
  const length: number[] = [];
  let rest = payload.length;
  for (; rest >= 128; rest = Math.floor(rest / 128))
    length.push((rest % 128) + 128);
  return Buffer.concat([Buffer.of(number * 8 + 2, ...length, rest), payload]);
}
