/** Sharing must not punish healthy steps. The tests count calls and measure no time. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect } from "node:http2";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import { stepRequest } from "../../bench/platform-steps.js";
import { digestOf } from "../../bench/registry.js";
import { errorsOf, usePlatform } from "../support/platform-steps.js";

/** Returns the stream of a call. Flow control holds back its response until the stream is read. */
function callWithoutReading(session, request) {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(request.length, 1);
  const call = session.request({
    ":method": "POST",
    ":path": "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction",
    "content-type": "application/grpc",
  });
  return call.end(Buffer.concat([prefix, request]));
}

describe("platform steps at the chart's defaults", () => {
  const platform = usePlatform("4Gi");
  let stop;
  let pending;
  let ended;
  beforeEach(() => {
    platform.reconnect();
    stop = new AbortController();
    pending = [];
    ended = [];
  });
  afterEach(async () => {
    stop.abort();
    await Promise.all(pending);
    await expect.poll(() => platform.api.waiting("/down")).toBe(0);
  });

  /** Starts calls that are cancelled after the test. Those that end earlier are added to `ended`. */
  function start(module, options) {
    const calls = platform.call(module, { ...options, signal: stop.signal });
    pending.push(...calls.map(async (call) => ended.push(await call)));
    return calls;
  }

  const expectWaiting = (count) =>
    expect
      .poll(() => platform.api.waiting("/down"))
      .toBeGreaterThanOrEqual(count);

  /** Lets the API respond until the calls have ended, and returns their errors. */
  async function finish(calls) {
    const timer = setInterval(() => platform.api.recover("/down"), 5);
    return await errorsOf(calls).finally(() => clearInterval(timer));
  }

  async function expectResponseWhileBlocked(module, options) {
    expect(await errorsOf(platform.call(module, options))).toEqual([]);
    expect(ended).toEqual([]);
  }

  it("runs two XRs of a step that needs 200 MB concurrently", async () => {
    const step = await platform.load("step", { memoryMb: 200, get: "/down" });
    await finish(platform.call(step));

    const calls = start(step, { calls: 10 });

    await expectWaiting(2);
    expect(await finish(calls)).toEqual([]);
  });

  it("runs the first burst of a 60 MB step with as many XRs as later bursts", async () => {
    const step = await platform.load("step", { memoryMb: 60, get: "/down" });

    for (let burst = 0; burst < 2; burst++) {
      const calls = start(step, { calls: 100 });

      await expectWaiting(5);
      expect(await finish(calls)).toEqual([]);
    }
  });

  it("keeps a Composition's concurrency after an XR of another needed 70 MB", async () => {
    const behaviour = { memoryMb: 70, minRequestBytes: 10_000, get: "/down" };
    const step = await platform.load("step", behaviour);
    await finish(platform.call(step));
    await finish(platform.call(step, { composition: 1, sizeBytes: 10_000 }));

    start(step, { calls: 100 });

    await expectWaiting(35);
  });

  it.each(["first run", "last run was small"])(
    "runs a 120 MB step while another hangs at 100 MB: %s",
    async (history) => {
      const behaviour = {
        memoryMb: 100,
        minRequestBytes: 10_000,
        get: "/down",
      };
      const hung = await platform.load("hung", behaviour);
      const healthy = await platform.load("healthy", { memoryMb: 120 });
      if (history !== "first run") await finish(platform.call(hung));
      await platform.untilReceived(() =>
        start(hung, { calls: 100, sizeBytes: 10_000 }),
      );
      await expectWaiting(1);

      await expectResponseWhileBlocked(healthy, { calls: 3 });
    },
  );

  it("refuses none of 80 requests of 500 KB that fit, however slow their API is", async () => {
    const step = await platform.load("step", { get: "/down" });
    await finish(platform.call(step));
    const calls = await platform.untilReceived(() =>
      start(step, { calls: 80, sizeBytes: 500_000 }),
    );
    await expectWaiting(1);

    // A step counts as stalled after 5 s.
    await delay(6_000);

    expect(await finish(calls)).toEqual([]);
  });

  it("reads a request of 100 KB while another step has 100 requests of 1 MB", async () => {
    const large = await platform.load("large", { get: "/down" });
    const healthy = await platform.load("healthy", {});
    start(large, { calls: 100, sizeBytes: 1_000_000 });
    await expectWaiting(1);

    await expectResponseWhileBlocked(healthy, { sizeBytes: 100_000 });
  });

  it("runs no more XRs of a step while its responses are unsent, and then completes all", async () => {
    const behaviour = { get: "/0", responseBytes: 3_500_000 };
    const large = await platform.load("large", behaviour);
    const healthy = await platform.load("healthy", {});
    const before = platform.api.requests;
    const session = connect(`http://${platform.server.address}`);
    onTestFinished(() => session.destroy());
    const calls = await platform.untilReceived(() =>
      Array.from({ length: 100 }, () =>
        callWithoutReading(session, stepRequest(large)),
      ),
    );

    // 12 responses fill the request memory, and 36 more runs may have started by then.
    await expect.poll(() => platform.api.requests - before).toBeGreaterThan(12);
    // No further run may start, however long the responses stay unsent.
    await delay(2_000);
    expect(await errorsOf(platform.call(healthy))).toEqual([]);
    expect(platform.api.requests - before).toBeLessThanOrEqual(50);

    for (const response of await Promise.all(calls.map((call) => buffer(call))))
      expect(response.length).toBeGreaterThan(3_500_000);
  });

  it("responds while seven modules wait for one dead API", async () => {
    const healthy = await platform.load("healthy", { get: "/0" });
    const steps = await Promise.all(
      Array.from({ length: 7 }, () => platform.load("step", { get: "/down" })),
    );
    await finish(steps.flatMap((step) => platform.call(step)));
    await platform.untilReceived(() =>
      steps.flatMap((step) => start(step, { calls: 30 })),
    );
    await expectWaiting(steps.length);

    await expectResponseWhileBlocked(healthy, { calls: 3 });
  });

  it("serves the previous release while a release hangs in six Compositions", async () => {
    const server = createServer(({ url }, response) =>
      response.end(readFileSync(join(platform.dir, url.split("?")[1]))),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    /** Releases have one location, which omits the query string. */
    const urlOf = (path) =>
      `http://127.0.0.1:${server.address().port}/fn.wasm?${path}`;
    const digestAt = (path) => digestOf(readFileSync(join(platform.dir, path)));
    const release = async (behaviour) => {
      const { path, manifestPath } = await platform.load("release", behaviour);
      const http = {
        url: urlOf(path),
        digest: digestAt(path),
        manifestURL: urlOf(manifestPath),
        manifestDigest: digestAt(manifestPath),
      };
      return { type: "HTTP", http };
    };
    const previous = await release({ memoryMb: 60, get: "/0" });
    const faulty = await release({ memoryMb: 60, get: "/down", then: "hang" });
    await platform.untilReceived(() =>
      [0, 1, 2, 3, 4, 5].flatMap((composition) =>
        start(faulty, { calls: 30, composition }),
      ),
    );
    await expectWaiting(1);

    await expectResponseWhileBlocked(previous, { calls: 3 });
  });
});
