import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";

import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  vi,
} from "vitest";

import {
  BODY_BYTES,
  httpComponent,
  repeat,
  steps,
} from "../../../bench/http-guests.js";
import { noMetrics, silentLogger } from "../../../src/runtime/noop.js";
import { createEgress, type Egress } from "../../../src/egress/index.js";
import type { RunEgress } from "../../../src/common/ports.js";
import {
  clock,
  messages,
  MiB,
  refusal,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";

const memoryBytes = 16 * MiB;
const OUT_OF_MEMORY =
  /^module Path module-\d+\.wasm failed: it ran out of memory, limits\.memory is 16Mi: host memory for its HTTP requests, responses, streams and handles counts against the limit$/;

let engine: TestEngine;
let client: Egress;
let upstream: Server;
let port: number;
let authority: string;
/** The size of each request body that the upstream server received. */
let received: number[];

beforeAll(async () => {
  engine = await startEngine();
  client = createEgress({
    clock,
    metrics: noMetrics,
    maxRequests: 16,
    ratePerMinute: 0,
    rateBurst: 0,
  });
  const body = Buffer.alloc(BODY_BYTES);
  upstream = createServer((request, response) => {
    let bytes = 0;
    request.on("data", (chunk: Buffer) => (bytes += chunk.length));
    request.once("end", () => {
      received.push(bytes);
      response.end(body);
    });
  });
  await once(upstream.listen(0, "127.0.0.1"), "listening");
  ({ port } = upstream.address() as AddressInfo);
  authority = `127.0.0.1:${port}`;
});
beforeEach(() => {
  received = [];
});
afterAll(async () => {
  await client.close();
  upstream.closeAllConnections();
  upstream.close();
  await engine.close();
});

describe.each(["p2", "p3"] as const)(
  "engine/run/host-memory wasi:http %s",
  (wasi) => {
    const call = async (body: string, egress?: RunEgress) =>
      await engine.call(await httpComponent(wasi, body, authority), {
        memoryBytes,
        timeoutMs: 30_000,
        ...(egress && { egress }),
      });

    it.each([
      { name: "fields", body: repeat(200, steps.holdFields) },
      { name: "methods", body: repeat(3, steps.holdMethod) },
      { name: "authorities", body: repeat(400, steps.holdAuthority) },
    ])("fails a run that retains too many HTTP $name", async ({ body }) => {
      const error = await refusal(call(body));

      expect(error.code).toBe("run-memory");
      expect(error.message).toMatch(OUT_OF_MEMORY);
    });

    it("stops a run at the host call that exceeds the host memory budget", async () => {
      const body = repeat(200, steps.holdFields) + steps.get;
      const send = vi.fn<RunEgress["send"]>();

      await refusal(call(body, { send }));

      expect(send).not.toHaveBeenCalled();
    });

    it("stops counting resources against the budget once the guest drops them", async () => {
      expect(await call(repeat(1_000, steps.dropFields))).toHaveLength(0);
    });

    it("fails a run that retains too many responses, without affecting other runs", async () => {
      const leaking = refusal(call(repeat(15, steps.get), grant()));
      const neighbour = call(repeat(4, steps.get, steps.read), grant());

      expect((await leaking).message).toMatch(OUT_OF_MEMORY);
      expect(await neighbour).toHaveLength(0);
    });

    it("fails a run that retains too many unfinished request bodies", async () => {
      const error = await refusal(call(repeat(16, steps.startPost), grant()));

      expect(error.message).toMatch(OUT_OF_MEMORY);
      expect(received).toEqual([]);
    });

    it("allows 16 sequential maximum-size requests when guest memory is full", async () => {
      await call(
        steps.fillMemory + repeat(16, steps.post, steps.read),
        grant(),
      );

      expect(received).toEqual(Array(16).fill(BODY_BYTES));
    });

    it("frees a request body when its request completes, without a garbage collection", async () => {
      const egress = grant();
      const bodies: Uint8Array[] = [];
      const send: RunEgress["send"] = (request, ...rest) => {
        const body = async () => (bodies[0] = await request.body());
        return egress.send({ ...request, body }, ...rest);
      };

      await call(steps.post, { send });

      expect(received).toEqual([BODY_BYTES]);
      expect(bodies.map(({ buffer }) => buffer.byteLength)).toEqual([0]);
    });

    it("allows a large response when guest memory is full", async () => {
      expect(await call(steps.fillMemory + steps.respondLarge)).toHaveLength(
        4_000_006,
      );
    });

    // Twenty buffered bodies would exceed the budget.
    it.each([
      {
        name: "there is no grant",
        egress: () => undefined,
        before: "",
        want: "no egress is granted to this module",
      },
      {
        name: "no rule admits the request",
        egress: () => grant(["GET"]),
        before: "",
        want: "no rule for an IP address admits POST /",
        count: 15,
      },
      {
        name: "the request budget is exhausted",
        egress: () => grant(),
        before: repeat(16, steps.get, steps.read),
        want: "a run may make 16 requests",
      },
    ])(
      "does not buffer a request body when $name",
      async ({ egress, before, want, count = 20 }) => {
        const body = before + repeat(count, steps.startPost) + steps.post;

        const error = await refusal(call(body, egress()));

        expect(error.code).toBe("run-error");
        expect(error.message).toContain(`sandbox.egress: ${want}`);
      },
    );
  },
);

describe("engine/run/host-memory", () => {
  it("fails a run that retains too many bodies of unsent requests", async () => {
    const module = await httpComponent("p2", repeat(20, steps.holdUnsentBody));

    const error = await refusal(engine.call(module, { memoryBytes }));

    expect(error.message).toMatch(OUT_OF_MEMORY);
  });

  it("counts the stacks of a component's concurrent tasks against the memory limit", async () => {
    const call = async (tasks: number) =>
      await engine.call(await taskChain(tasks), { memoryBytes });

    expect(await call(4)).toHaveLength(0);
    expect((await refusal(call(24))).message).toMatch(OUT_OF_MEMORY);
  });

  it("records a memory denial metric for a run that exceeds the host memory budget", async () => {
    const memoryDenied = vi.fn();
    const counting = await startEngine({
      metrics: { ...noMetrics, memoryDenied },
    });
    const module = await httpComponent("p2", repeat(3, steps.holdMethod));

    await refusal(counting.call(module, { memoryBytes }));
    await counting.close();

    expect(memoryDenied.mock.calls).toEqual([["limit", 1]]);
  });

  it("makes HTTP bodies wait for run memory, and repeats no request", async () => {
    const waitedFor = vi.fn();
    const bounded = await startEngine({
      maxTotalRunMemoryBytes: 34 * MiB,
      metrics: { ...noMetrics, waitedFor },
    });
    const body = repeat(3, steps.post, steps.read);
    const lease = await bounded.load(
      await httpComponent("p2", body, authority),
    );

    await Promise.all(
      Array.from({ length: 4 }, () =>
        bounded.run(lease, { memoryBytes: 16 * MiB, egress: grant() }),
      ),
    );
    await bounded.close();

    expect(received).toHaveLength(12);
    expect(waitedFor.mock.calls[0]?.[0]).toBe("run-memory");
  });
});

describe("engine/run/host-memory wasmfn.http", () => {
  const call = async (request: object, times = 1) => {
    const response = await engine.call(await httpModule(times), {
      request: Buffer.from(
        JSON.stringify({ url: `http://${authority}/`, ...request }),
      ),
      memoryBytes,
      egress: grant(),
    });
    return messages(response)[0];
  };

  it("allows 16 sequential requests with large bodies when guest memory is full", async () => {
    const body = Buffer.alloc(3_000_000).toString("base64");

    const reply = await call({ method: "POST", body }, 16);

    expect(reply).toMatch(/^\{"status":200,/);
    expect(received).toEqual(Array(16).fill(3_000_000));
  });

  it.each([
    {
      name: "a long header name with many values",
      request: { headers: { ["x".repeat(100_000)]: Array(30_000).fill("") } },
    },
    {
      name: "a million header values",
      request: { headers: { x: Array(1_000_000).fill("") } },
    },
    { name: "a long method", request: { method: "X".repeat(MiB) } },
  ])("refuses a request with $name before copying it", async ({ request }) => {
    expect(await call(request)).toContain(
      "sandbox.egress: the request's method, URL and headers have more than 262144 bytes",
    );
  });

  it("checks the rules before it decodes a body", async () => {
    expect(await call({ method: "PUT", body: "?" })).toContain("admits PUT /");
    expect(await call({ method: "POST", body: "?" })).toContain(
      "is not base64",
    );
  });
});

function grant(methods = ["GET", "POST"]): RunEgress {
  return client.open({
    rules: [
      { host: "127.0.0.1", methods, pathPrefix: "", scheme: "http", port },
    ],
    dial: { permit: [{ cidr: "127.0.0.0/8", rule: "test" }], forbid: [] },
    digest: `sha256:${"0".repeat(64)}`,
    logger: silentLogger,
  });
}

/** A component with 12 MiB of memory whose async tasks each wait for the next. */
function taskChain(tasks: number): Promise<Uint8Array> {
  const link = (name: string, next: string, call: string) => `(component ${name}
    ${next && `(import "next" (func $next async)) (core func $next (canon lower (func $next)))`}
    (core func $return (canon task.return))
    (core module $module
      ${next && `(import "" "next" (func $next))`}
      (import "" "return" (func $return))
      (func (export "run") (result i32) ${call} (call $return) (i32.const 0))
      (func (export "callback") (param i32 i32 i32) (result i32) (unreachable)))
    (core instance $core (instantiate $module
      (with "" (instance ${next} (export "return" (func $return))))))
    (func (export "run") async
      (canon lift (core func $core "run") async (callback (core func $core "callback")))))`;
  const links = Array.from(
    { length: tasks },
    (_, index) =>
      `(instance $link${index + 1} (instantiate $link (with "next" (func $link${index} "run"))))`,
  );
  return assembleText(`(component
    ${link("$last", "", "")}
    ${link("$link", `(export "next" (func $next))`, "(call $next)")}
    (instance $link0 (instantiate $last))
    ${links.join("\n")}
    (component $main
      (import "next" (func $next async))
      (core func $next (canon lower (func $next)))
      (core module $module
        (import "" "next" (func $next))
        (memory (export "memory") 192)
        (func (export "realloc") (param i32 i32 i32 i32) (result i32) (i32.const 64))
        (func (export "run") (param i32 i32) (result i32) (call $next) (i32.const 0)))
      (core instance $core (instantiate $module (with "" (instance (export "next" (func $next))))))
      (func (export "run") async (param "request" (list u8)) (result (result (list u8) (error string)))
        (canon lift (core func $core "run") (memory (core memory $core "memory")) (realloc (core func $core "realloc")))))
    (instance $main (instantiate $main (with "next" (func $link${tasks} "run"))))
    (export "run" (func $main "run")))`);
}

/** Passes its request to `wasmfn.http`, and responds with the first 120 bytes of the last reply. */
function httpModule(times: number): Promise<Uint8Array> {
  return assembleText(`(module
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 256)
    (data (i32.const 1018) "\\1a\\7c\\08\\03\\12\\78")
    (global $next (mut i32) (i32.const 0x800000))
    (func (export "wasmfn_alloc") (param i32) (result i32) (global.get $next))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      (global.set $next (i32.const 1024))
      ${repeat(times, "(drop (call $http (local.get 0) (local.get 1)))")}
      (i64.const 0x3fa_0000_007e)))`);
}
