import { beforeEach, describe, expect, it } from "vitest";
import { LoaderError } from "../../../src/loader/error.js";
import { withCircuitBreaker } from "../../../src/loader/transport/circuit-breaker.js";
import type { HttpResponse } from "../../../src/loader/transport/transport.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { manualClock } from "../store/fixtures.js";
import {
  fakeResponse,
  scopeWithoutDeadline,
  get,
  scriptedSend,
} from "./doubles.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { openScope, pinned, tagged } from "../loading.js";
import {
  createRig,
  failureOf,
  pull,
  type Rig,
  redirectResponse,
  WASM,
} from "../pulling.js";

const connectionError = new LoaderError(
  "registry-unreachable",
  "h.test: reset",
);

describe("loader/transport/circuit-breaker", () => {
  it("fails fast for 5 s after a connection failure", async () => {
    const { sendTo, clock, requests } = breaker(
      connectionError,
      fakeResponse(),
    );

    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);
    clock.advance(4_999);
    await expect(sendTo("https://h.test/b")).rejects.toMatchObject({
      name: "LoaderError",
      code: "registry-unreachable",
      message: "h.test: reset",
      detail: "circuit breaker open: failed 5 s ago, retrying after 5 s",
      cause: connectionError,
    });
    expect(requests).toHaveLength(1);
  });

  it("reports the age of the failure", async () => {
    const { sendTo, clock } = breaker(connectionError);

    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);
    clock.advance(1_400);

    await expect(sendTo("https://h.test/a")).rejects.toMatchObject(
      openSince("1 s ago"),
    );
  });

  it("does not extend the 5 s open period when it rejects a request", async () => {
    const last = fakeResponse();
    const { sendTo, clock } = breaker(connectionError, last);

    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);
    clock.advance(4_000);
    await expect(sendTo("https://h.test/a")).rejects.toMatchObject(
      openSince("4 s ago"),
    );
    clock.advance(1_000);

    expect(await sendTo("https://h.test/a")).toBe(last);
  });

  it("closes the circuit once the server responds again", async () => {
    const { sendTo, clock, requests } = breaker(
      connectionError,
      fakeResponse(),
      fakeResponse(),
    );

    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);
    clock.advance(5_000);
    await sendTo("https://h.test/a");
    await sendTo("https://h.test/a");

    expect(requests).toHaveLength(3);
  });

  it("reopens the circuit when the server fails again", async () => {
    const again = new LoaderError("registry-unreachable", "h.test: refused");
    const { sendTo, clock, requests } = breaker(connectionError, again);

    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);
    clock.advance(5_000);
    await expect(sendTo("https://h.test/a")).rejects.toBe(again);
    await expect(sendTo("https://h.test/a")).rejects.toMatchObject({
      message: "h.test: refused",
      ...openSince("0 s ago"),
      cause: again,
    });

    expect(requests).toHaveLength(2);
  });

  it.each([
    { name: "another host", url: "https://other.test/a" },
    { name: "another port", url: "https://h.test:8443/a" },
    { name: "another scheme", url: "http://h.test/a" },
  ])("still sends to $name while the circuit is open", async ({ url }) => {
    const last = fakeResponse();
    const { sendTo } = breaker(connectionError, last);

    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);

    expect(await sendTo(url)).toBe(last);
  });

  it.each([401, 404, 429, 500, 503])(
    "does not open on HTTP %d",
    async (status) => {
      const first = fakeResponse({ status });
      const last = fakeResponse();
      const { sendTo } = breaker(first, last);

      expect(await sendTo("https://h.test/a")).toBe(first);
      expect(await sendTo("https://h.test/a")).toBe(last);
    },
  );

  it.each([
    new LoaderError("resolve-cancelled", "x"),
    new LoaderError("tls-failed", "x"),
    new LoaderError("answer-invalid", "x"),
    new LoaderError("plain-http-refused", "x"),
    new Error("a bug"),
  ])("does not open on %s", async (error) => {
    const last = fakeResponse();
    const { sendTo } = breaker(error, last);

    await expect(sendTo("https://h.test/a")).rejects.toBe(error);

    expect(await sendTo("https://h.test/a")).toBe(last);
  });

  describe.each([
    // Timers can fire early: Node truncates fractions of a millisecond and counts from the start of
    // the event loop turn.
    { name: "at the deadline", endsAtMs: 5_000 },
    {
      name: "just before the deadline, as an early timer does",
      endsAtMs: 4_998,
    },
    { name: "after the deadline", endsAtMs: 5_400 },
  ])("when a request times out $name", ({ endsAtMs }) => {
    for (const { hadMs, opens } of [
      { hadMs: 1, opens: false },
      { hadMs: 1_990, opens: false },
      { hadMs: 2_000, opens: true },
      { hadMs: 4_900, opens: true },
    ]) {
      it(`${opens ? "opens" : "does not open"} the circuit if the request waited ${hadMs} ms`, async () => {
        expect(await opensAfter(endsAtMs - hadMs, endsAtMs)).toBe(opens);
      });
    }
  });

  it.each([
    { sentAtMs: 0, endsAtMs: 1 },
    { sentAtMs: 4_000, endsAtMs: 4_500 },
  ])(
    "opens on a connection failure before the deadline, at $endsAtMs ms",
    async ({ sentAtMs, endsAtMs }) => {
      expect(await opensAfter(sentAtMs, endsAtMs)).toBe(true);
    },
  );

  describe("for a server that responded in the last 90 s", () => {
    it("opens only for the failing path", async () => {
      const others = fakeResponse();
      const { sendTo, clock, requests } = breaker(
        fakeResponse(),
        connectionError,
        others,
        fakeResponse(),
      );
      await sendTo("https://h.test/a");
      clock.advance(89_999);

      await expect(sendTo("https://h.test/hangs")).rejects.toBe(
        connectionError,
      );

      await expect(sendTo("https://h.test/hangs?x=1")).rejects.toMatchObject(
        openSince("s ago"),
      );
      expect(await sendTo("https://h.test/a")).toBe(others);
      clock.advance(5_000);
      await sendTo("https://h.test/hangs");
      expect(requests).toHaveLength(4);
    });

    it("treats the server as healthy if it responded while another path was hanging", async () => {
      const clock = manualClock();
      const last = fakeResponse();
      const sendTo = withCircuitBreaker(async ({ url }) => {
        if (url.pathname !== "/hangs") return last;
        // The two requests are concurrent.
        await sendTo(get("https://h.test/a"), scopeWithoutDeadline());
        throw connectionError;
      }, clock);

      await expect(
        sendTo(get("https://h.test/hangs"), scopeWithoutDeadline()),
      ).rejects.toBe(connectionError);

      expect(
        await sendTo(get("https://h.test/a"), scopeWithoutDeadline()),
      ).toBe(last);
    });

    it("opens for the whole server once the 90 s have passed", async () => {
      const { sendTo, clock } = breaker(fakeResponse(), connectionError);
      await sendTo("https://h.test/a");
      clock.advance(90_000);

      await expect(sendTo("https://h.test/hangs")).rejects.toBe(
        connectionError,
      );

      await expect(sendTo("https://h.test/a")).rejects.toMatchObject(
        openSince("s ago"),
      );
    });

    it("does not treat a response from another server as a sign of health", async () => {
      const { sendTo } = breaker(fakeResponse(), connectionError);
      await sendTo("https://other.test/a");

      await expect(sendTo("https://h.test/hangs")).rejects.toBe(
        connectionError,
      );

      await expect(sendTo("https://h.test/a")).rejects.toMatchObject(
        openSince("s ago"),
      );
    });
  });

  it("stays open for a request whose deadline is about to pass", async () => {
    const last = fakeResponse();
    const { sendTo, clock, requests } = breaker(connectionError, last);
    await expect(sendTo("https://h.test/a")).rejects.toBe(connectionError);
    clock.advance(4_999);

    await expect(
      sendTo("https://h.test/a", createRequestScope({ deadlineAtMs: 5_000 })),
    ).rejects.toMatchObject(openSince("s ago"));

    expect(requests).toHaveLength(1);
  });

  it("tracks at most 1000 servers", async () => {
    const failures = Array.from({ length: 1_001 }, () => connectionError);
    const { sendTo, requests } = breaker(...failures, fakeResponse());

    for (const at of failures.keys())
      await expect(sendTo(`https://h${at}.test/`)).rejects.toBe(
        connectionError,
      );

    await expect(sendTo("https://h1.test/")).rejects.toMatchObject(
      openSince("s ago"),
    );
    await expect(sendTo("https://h1000.test/")).rejects.toMatchObject(
      openSince("s ago"),
    );
    await sendTo("https://h0.test/");
    expect(requests).toHaveLength(1_002);
  });

  it("forwards the request and its RequestScope to the inner transport", async () => {
    const scope = scopeWithoutDeadline();
    const request = get("https://h.test/a");
    const given: unknown[] = [];

    await withCircuitBreaker((...call) => {
      given.push(...call);
      return Promise.resolve(fakeResponse());
    }, manualClock())(request, scope);

    expect(given[0]).toBe(request);
    expect(given[1]).toBe(scope);
  });
});

/** Whether the circuit opens after a request with a deadline of 5 s fails at `endsAtMs`. */
async function opensAfter(
  sentAtMs: number,
  endsAtMs: number,
): Promise<boolean> {
  const clock = manualClock();
  const last = fakeResponse();
  const send = scriptedSend(connectionError, last);
  const sendTo = withCircuitBreaker(async (request, scope) => {
    clock.advance(Math.max(0, endsAtMs - clock.monotonicMs()));
    return await send(request, scope);
  }, clock);
  clock.advance(sentAtMs);
  const scope = createRequestScope({ deadlineAtMs: 5_000 });
  await expect(sendTo(get("https://h.test/a"), scope)).rejects.toBe(
    connectionError,
  );

  const second = await sendTo(
    get("https://h.test/a"),
    scopeWithoutDeadline(),
  ).catch((thrown: unknown) => thrown);

  return second !== last;
}

function breaker(...script: readonly (HttpResponse | Error)[]) {
  const clock = manualClock();
  const send = scriptedSend(...script);
  const guarded = withCircuitBreaker(send, clock);
  return {
    sendTo: (url: string, scope = scopeWithoutDeadline()) =>
      guarded(get(url), scope),
    requests: send.requests,
    clock,
  };
}

describe("loader/transport/circuit-breaker, through the loader", () => {
  let rig: Rig;
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    rig = createRig();
    registry = await rig.registry();
  });

  it("a slow redirect does not open the target registry's circuit breaker", async () => {
    const victim = await rig.registry();
    const { manifestDigest } = victim.addModule("a/b", { wasm: WASM });
    const loading = rig.loader();
    victim.intercept(({ path }) => (path === "/slow" ? "hang" : "pass"));
    registry.intercept(() => {
      loading.advance(4_960);
      return redirectResponse(`${victim.url}/slow`);
    });

    const error = await failureOf(
      pull(
        loading,
        tagged(`${registry.authority}/x/y:v1`),
        undefined,
        openScope("team-a"),
      ),
    );
    const { bytes } = await pull(
      loading,
      pinned(`${victim.authority}/a/b`, manifestDigest),
    );

    expect(error.code).toBe("registry-unreachable");
    expect(bytes).toEqual(WASM);
    expect(victim.requests.map(({ path }) => path)).toContain(
      `/v2/a/b/manifests/${manifestDigest}`,
    );
  });
});

/** Matches the error of an open circuit. */
function openSince(age: string) {
  return { detail: expect.stringContaining(age) as string };
}
