import { once } from "node:events";
import {
  connect,
  type ClientHttp2Session,
  type IncomingHttpHeaders,
} from "node:http2";
import { connect as connectPlainly, createServer, type Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { setTimeout as delay } from "node:timers/promises";
import zlib, { gzipSync } from "node:zlib";

import { status } from "@grpc/grpc-js";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { EngineError } from "../../../src/engine/index.js";
import {
  type FunctionServer,
  type ServerOptions,
} from "../../../src/function/server/server.js";
import type { RequestScope } from "../../../src/common/ports.js";
import { fakeEngine, requestBytes, responseBytes } from "../fixtures.js";
import { serve as serveEngine } from "./grpc.js";

const servers: FunctionServer[] = [];
const sessions: ClientHttp2Session[] = [];

afterEach(async () => {
  for (const session of sessions.splice(0)) session.destroy();
  await Promise.all(servers.splice(0).map((server) => server.drain(0)));
  vi.restoreAllMocks();
});

/** Starts a server whose module runs `respond`, and returns its port. */
async function serve(
  respond: (scope: RequestScope) => Promise<Uint8Array>,
  options: Partial<ServerOptions> = {},
): Promise<number> {
  const engine = fakeEngine((_request, scope) => respond(scope));
  const server = await serveEngine(engine, options);
  servers.push(server);
  return Number(server.address.split(":").at(-1));
}

const emptyResponse = () => Promise.resolve(responseBytes({}));

/** The header of an HTTP/2 GOAWAY frame, after its length. */
const GOAWAY = Buffer.from([7, 0, 0, 0, 0, 0]);

/** Unlike `expect.poll`, this does not advance fake timers. */
async function until(isMet: () => boolean): Promise<void> {
  while (!isMet()) await delay(5);
}

/** A module that runs until its call is cancelled. */
function hangingModule() {
  const scopes: RequestScope[] = [];
  let ended: () => void = () => undefined;
  const whenEnded = new Promise<void>((resolve) => (ended = resolve));
  return {
    scopes,
    whenEnded,
    respond: (scope: RequestScope) => {
      scopes.push(scope);
      return new Promise<Uint8Array>((_resolve, reject) => {
        scope.onCancel(() => {
          ended();
          reject(new EngineError("run-cancelled", "cancelled"));
        });
      });
    },
  };
}

function open(port: number, socket?: Socket): ClientHttp2Session {
  const session = connect(
    `http://127.0.0.1:${port}`,
    socket === undefined ? {} : { createConnection: () => socket },
  );
  session.on("error", () => undefined);
  sessions.push(session);
  return session;
}

/** Frames a gRPC message; `flag` 1 = compressed. */
function frameOf(message: Uint8Array, flag: 0 | 1 = 0): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt8(flag);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Makes a gRPC call over raw HTTP/2, and resolves to its status. */
async function call(
  session: ClientHttp2Session,
  headers: IncomingHttpHeaders = {},
  body = frameOf(requestBytes()),
): Promise<{ code: number; message: string }> {
  const stream = session.request({
    ":method": "POST",
    ":path": "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction",
    "content-type": "application/grpc",
    te: "trailers",
    ...headers,
  });
  let ending: IncomingHttpHeaders = {};
  for (const event of ["response", "trailers"] as const) {
    stream.on(event, (each: IncomingHttpHeaders) => {
      ending = { ...ending, ...each };
    });
  }
  stream.on("error", () => undefined);
  stream.resume();
  stream.end(body);
  await new Promise((resolve) => stream.on("close", resolve));
  return {
    code: Number(ending["grpc-status"] ?? NaN),
    message: decodeURI(String(ending["grpc-message"] ?? "")),
  };
}

describe("function/server/server connections", () => {
  describe("compression", () => {
    it.each(["gzip", "deflate", "zstd", ""])(
      "refuses a compressed message with grpc-encoding '%s' without decompressing it",
      async (encoding) => {
        const gunzip = vi.spyOn(zlib, "createGunzip");
        const inflate = vi.spyOn(zlib, "createInflate");
        const session = open(await serve(emptyResponse));
        const message = gzipSync(requestBytes());

        const ending = await call(
          session,
          { "grpc-encoding": encoding },
          frameOf(message, 1),
        );

        expect(ending).toEqual({
          code: status.INVALID_ARGUMENT,
          message: "grpc-encoding: expected messages that are not compressed",
        });
        expect(gunzip).not.toHaveBeenCalled();
        expect(inflate).not.toHaveBeenCalled();
      },
    );

    it("accepts an uncompressed message whatever grpc-encoding is declared", async () => {
      const session = open(await serve(emptyResponse));

      expect(await call(session, { "grpc-encoding": "gzip" })).toMatchObject({
        code: status.OK,
      });
      expect(
        await call(
          session,
          { "grpc-encoding": "identity" },
          frameOf(requestBytes(), 1),
        ),
      ).toMatchObject({ code: status.OK });
    });
  });

  it("allows 256 concurrent calls per connection", async () => {
    const session = open(await serve(emptyResponse));
    await once(session, "remoteSettings");

    expect(session.remoteSettings.maxConcurrentStreams).toBe(256);
  });

  it("advertises a flow control window of 256 KB per request", async () => {
    const session = open(await serve(emptyResponse));

    await expect
      .poll(() => session.remoteSettings.initialWindowSize)
      .toBe(2 ** 18);
    // The connection window that remains after the first call.
    await call(session);
    expect(session.state.remoteWindowSize).toBeGreaterThan(3 * 2 ** 20);
  });

  it("never logs a header value, even one that grpc-js cannot parse", async () => {
    const written = vi.spyOn(console, "error").mockReturnValue();
    const raw = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    const session = open(await serve(emptyResponse));

    await call(session, { authorization: "Bearer hunter2\u00e9" });
    const texts = [...written.mock.calls, ...raw.mock.calls];
    written.mockRestore();
    raw.mockRestore();

    expect(texts).toEqual([]);
  });

  describe("grpc-timeout", () => {
    async function scopeOf(timeout: string) {
      const { respond, scopes, whenEnded } = hangingModule();
      const session = open(await serve(respond));
      const calledAtMs = performance.now();
      const ended = call(session, { "grpc-timeout": timeout });
      const stop = async () => {
        session.destroy();
        await whenEnded;
      };
      return { scopes, calledAtMs, ended, stop };
    }

    it.each([
      { timeout: "100S", wantMs: 100_000 },
      { timeout: "100000m", wantMs: 100_000 },
      { timeout: "99999999u", wantMs: 99_999.999 },
      { timeout: "2M", wantMs: 120_000 },
      { timeout: "1H", wantMs: 3_600_000 },
      { timeout: "596H", wantMs: 596 * 3_600_000 },
    ])(
      "sets the run's deadline to $timeout minus the response margin",
      async ({ timeout, wantMs }) => {
        const { scopes, calledAtMs, stop } = await scopeOf(timeout);
        await expect.poll(() => scopes.length).toBe(1);

        const arrivedAtMs = (scopes[0]?.deadlineAtMs ?? 0) - (wantMs - 500);

        // One millisecond allows for rounding.
        expect(arrivedAtMs).toBeGreaterThan(calledAtMs - 1);
        expect(arrivedAtMs).toBeLessThan(performance.now() + 1);
        await stop();
      },
    );

    it.each(["597H", "1194H", "99999999H", "99999999M", "99999999S"])(
      "treats the very long timeout %s as no deadline",
      async (timeout) => {
        const { scopes, stop } = await scopeOf(timeout);
        await expect.poll(() => scopes.length).toBe(1);
        // A timer that overflowed would have ended the call by now.
        await delay(50);

        expect(scopes[0]).toMatchObject({
          deadlineAtMs: Infinity,
          cancelled: false,
        });
        await stop();
      },
    );

    it.each(["0n", "0H", "1n", "100u", "1m"])(
      "fails a call with DEADLINE_EXCEEDED when the timeout is %s",
      async (timeout) => {
        const { ended } = await scopeOf(timeout);

        expect(await ended).toMatchObject({ code: status.DEADLINE_EXCEEDED });
      },
    );

    it.each(["5x", "x5S", "5S5", "123456789S", "-1S", "1.5S", "5 S", "S", ""])(
      "refuses the malformed value '%s'",
      async (timeout) => {
        const { scopes, ended } = await scopeOf(timeout);

        expect(await ended).toEqual({
          code: status.INVALID_ARGUMENT,
          message:
            "grpc-timeout: expected up to 8 digits and one of H, M, S, m, u and n",
        });
        expect(scopes).toEqual([]);
      },
    );

    it("accepts a call without the header", async () => {
      const session = open(await serve(emptyResponse));

      expect(await call(session)).toMatchObject({ code: status.OK });
    });
  });

  describe("drain", () => {
    /** Starts a call by sending only its headers. */
    function begin(
      session: ClientHttp2Session,
      path = "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction",
    ) {
      const stream = session.request({
        ":method": "POST",
        ":path": path,
        "content-type": "application/grpc",
        te: "trailers",
      });
      let code = NaN;
      stream.on("trailers", (trailers: IncomingHttpHeaders) => {
        code = Number(trailers["grpc-status"]);
      });
      stream.on("error", () => undefined);
      stream.resume();
      const ended = new Promise<number>((resolve) => {
        stream.on("close", () => resolve(code));
      });
      return { stream, ended };
    }

    it("waits for a request that is still arriving", async () => {
      const session = open(await serve(emptyResponse));
      // Completing a call ensures that the connection is established.
      await call(session);
      const { stream, ended } = begin(session);
      await new Promise((resolve) => session.ping(resolve));

      const drained = servers[0]?.drain(20_000);
      await delay(1_000);
      stream.end(frameOf(requestBytes()));

      expect(await ended).toBe(status.OK);
      await drained;
    });

    it("serves a call sent before the client received GOAWAY", async () => {
      const respond = vi.fn(emptyResponse);
      const { via, holdResponses, holdsGoaway, resumeResponses } =
        await startRelay(await serve(respond));
      const session = open(0, via);
      await call(session);
      holdResponses();

      const drained = servers[0]?.drain(20_000);
      await until(holdsGoaway);
      const ended = call(session);
      await until(() => respond.mock.calls.length === 2);
      resumeResponses();

      expect(await ended).toMatchObject({ code: status.OK });
      await drained;
    });

    it("closes the connection of an unresponsive client after the grace period", async () => {
      const port = await serve(emptyResponse);
      const { via, cut, serverClosed } = await startRelay(port);
      const watch = begin(open(port, via), "/grpc.health.v1.Health/Watch");
      watch.stream.end(frameOf(new Uint8Array()));
      await once(watch.stream, "response");
      cut();

      await servers[0]?.drain(50);

      expect(await serverClosed).toBe("closed");
    });
  });

  describe("maximum connection age", () => {
    const goaway = (session: ClientHttp2Session) =>
      new Promise<number>((resolve) => session.once("goaway", resolve));
    /** Puts the server's age and grace timers under the test's control. */
    function useFakeTimeouts(): void {
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    }
    afterEach(() => vi.useRealTimers());

    it.each([
      ["has reached its maximum age", 200, () => undefined],
      ["its client is closing", 0, (session) => session.goaway()],
    ])(
      "a shutdown lets the calls finish on a connection that %s",
      async (_, maxConnectionAgeMs, act) => {
        let release;
        const port = await serve(
          () =>
            new Promise((resolve) => (release = resolve)).then(emptyResponse),
          { maxConnectionAgeMs, maxConnectionAgeGraceMs: 20_000 },
        );
        const session = open(port);
        const lastStreamIds = [];
        session.on("goaway", (_code, id) => lastStreamIds.push(id));
        const ended = call(session);
        await until(() => release !== undefined);
        act(session);
        await until(() => lastStreamIds.includes(1));

        const drained = servers.at(-1).drain(20_000);
        await delay(100);
        release();

        expect(await ended).toMatchObject({ code: status.OK });
        await drained;
      },
    );

    it("sends GOAWAY on an old connection and lets its calls finish", async () => {
      let release: () => void = () => undefined;
      const held = new Promise<void>((resolve) => (release = resolve));
      const port = await serve(() => held.then(emptyResponse), {
        maxConnectionAgeMs: 100,
        maxConnectionAgeGraceMs: 20_000,
      });
      const session = open(port);
      const ended = call(session);

      expect(await goaway(session)).toBe(0);
      await delay(50);
      release();

      expect(await ended).toMatchObject({ code: status.OK });
      await expect.poll(() => session.destroyed).toBe(true);
      expect(await call(open(port))).toMatchObject({ code: status.OK });
    });

    it("serves a call sent before the client received GOAWAY", async () => {
      useFakeTimeouts();
      const respond = vi.fn(emptyResponse);
      const port = await serve(respond, {
        maxConnectionAgeMs: 2_000,
        maxConnectionAgeGraceMs: 20_000,
      });
      const { via, holdResponses, holdsGoaway, resumeResponses } =
        await startRelay(port);
      const session = open(port, via);
      await call(session);
      holdResponses();
      vi.advanceTimersByTime(2_200);
      await until(holdsGoaway);

      const ended = call(session);
      await until(() => respond.mock.calls.length === 2);
      resumeResponses();

      expect(await ended).toMatchObject({ code: status.OK });
    });

    it("delivers both GOAWAY and the responses to a client that reads slowly", async () => {
      useFakeTimeouts();
      const tag = "a".repeat(3 * 1024 * 1024);
      const respond = vi.fn(() =>
        Promise.resolve(responseBytes({ meta: { tag } })),
      );
      const port = await serve(respond, {
        maxConnectionAgeMs: 2_000,
        maxConnectionAgeGraceMs: 20_000,
      });
      const { via, holdResponses, resumeResponses } = await startRelay(port);
      const session = open(port, via);
      await once(session, "connect");
      session.setLocalWindowSize(2 ** 30);
      session.settings({ initialWindowSize: 2 ** 30 });
      await once(session, "localSettings");
      const goawayReceived = goaway(session);
      holdResponses();
      // These responses exceed the kernel's socket buffers.
      const calls = Array.from({ length: 8 }, () => call(session));
      await until(() => respond.mock.calls.length === calls.length);
      vi.advanceTimersByTime(2_200);
      // The client's latency, during which the server must not close the connection.
      await delay(50);
      resumeResponses();

      expect(await goawayReceived).toBe(0);
      for (const ended of calls)
        expect(await ended).toMatchObject({ code: status.OK });
    });

    it("closes a connection with a health watch after the grace period", async () => {
      const port = await serve(emptyResponse, {
        maxConnectionAgeMs: 50,
        maxConnectionAgeGraceMs: 100,
      });
      const session = open(port);

      await call(
        session,
        { ":path": "/grpc.health.v1.Health/Watch" },
        frameOf(new Uint8Array()),
      );

      await expect.poll(() => session.destroyed).toBe(true);
    });

    it("cancels a run that outlasts the grace period", async () => {
      useFakeTimeouts();
      const { respond, scopes, whenEnded } = hangingModule();
      const port = await serve(respond, {
        maxConnectionAgeMs: 50,
        maxConnectionAgeGraceMs: 2_000,
      });
      const ended = call(open(port));
      await until(() => scopes.length > 0);

      vi.advanceTimersByTime(2_100);
      const { code } = await ended;

      await whenEnded;
      expect(code).toBeNaN();
      expect(scopes[0]?.cancelled).toBe(true);
    });

    it.each([{ maxConnectionAgeMs: 0 }, { maxConnectionAgeMs: 1e12 }])(
      "keeps a connection open when maxConnectionAgeMs is $maxConnectionAgeMs",
      async (options) => {
        const port = await serve(emptyResponse, options);
        const session = open(port);
        const ends = goaway(session);
        await call(session);

        expect(await Promise.race([ends, delay(100, "open")])).toBe("open");
      },
    );
  });

  describe("keepalive", () => {
    it("keeps serving a client that pings constantly", async () => {
      const session = open(await serve(emptyResponse));
      let wentAway = false;
      session.on("goaway", () => (wentAway = true));
      await once(session, "connect");

      for (let i = 0; i < 500; i++) {
        await new Promise<void>((resolve, reject) => {
          session.ping((error) => (error ? reject(error) : resolve()));
        });
      }

      expect(await call(session)).toMatchObject({ code: status.OK });
      expect(wentAway).toBe(false);
    });

    it("cancels the run when its client stops acknowledging pings", async () => {
      const { respond, scopes, whenEnded } = hangingModule();
      const port = await serve(respond, {
        keepaliveTimeMs: 50,
        keepaliveTimeoutMs: 2_000,
      });
      const { via, cut } = await startRelay(port);
      const ended = call(open(port, via));
      await expect.poll(() => scopes.length).toBe(1);
      // The client still acknowledges pings, so the run outlasts the keepalive timeout.
      await delay(2_250);
      expect(scopes[0]?.cancelled).toBe(false);

      cut();

      await whenEnded;
      expect(scopes[0]?.cancelled).toBe(true);
      sessions.at(-1)?.destroy();
      await ended;
    });

    it("closes a connection on which the client never sends data", async () => {
      const port = await serve(emptyResponse, {
        keepaliveTimeMs: 50,
        keepaliveTimeoutMs: 100,
      });
      const socket = connectPlainly({ host: "127.0.0.1", port });
      socket.on("error", () => undefined);
      socket.resume();

      await new Promise((resolve) => socket.on("close", resolve));
    });
  });

  /** A TCP relay to `port`. `cut` drops all traffic without notifying either side. */
  async function startRelay(port: number): Promise<{
    via: Socket;
    cut: () => void;
    /** Holds back the server's data until `resumeResponses`. */
    holdResponses: () => void;
    holdsGoaway: () => boolean;
    resumeResponses: () => void;
    serverClosed: Promise<string>;
  }> {
    const relay = createServer();
    relay.listen(0, "127.0.0.1");
    await once(relay, "listening");
    const address = relay.address();
    const via = connectPlainly({
      host: "127.0.0.1",
      port: typeof address === "object" ? (address?.port ?? 0) : 0,
    });
    const [near] = (await once(relay, "connection")) as [Socket];
    const far = connectPlainly({ host: "127.0.0.1", port });
    near.pipe(far).pipe(near);
    for (const socket of [near, far]) socket.on("error", () => undefined);
    onTestFinished(() => {
      for (const socket of [near, far, via]) socket.destroy();
      relay.close();
    });
    return {
      via,
      cut() {
        near.unpipe(far);
        far.unpipe(near);
        near.pause();
        // Discard the server's data, so that its close is still detected.
        far.resume();
      },
      holdResponses() {
        far.unpipe(near);
        far.pause();
      },
      holdsGoaway() {
        const held = far.read() ?? Buffer.alloc(0);
        far.unshift(held);
        return held.includes(GOAWAY);
      },
      resumeResponses() {
        far.pipe(near);
      },
      serverClosed: new Promise((resolve) =>
        far.on("close", () => resolve("closed")),
      ),
    };
  }
});
