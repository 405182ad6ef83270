import { beforeEach, describe, expect, it } from "vitest";
import {
  createGrantCache,
  type Grant,
  type GrantCache,
} from "../../../../src/loader/oci/auth/grant-cache.js";
import { refuse } from "../../../../src/loader/error.js";
import { createRequestScope } from "../../../../src/common/request-scope.js";
import { deferred } from "../../../engine/fixtures.js";

const TOKEN_SERVER = "ghcr.io";

let nowMs: number;
let cache: GrantCache;

describe("loader/oci/auth/grant-cache", () => {
  beforeEach(() => {
    nowMs = 1000;
    cache = createGrantCache({ nowMs: () => 0, monotonicMs: () => nowMs });
  });

  it("returns a grant until it expires", () => {
    const grant = grantOf("a", 2000);
    cache.set("k", grant);

    nowMs = 1999;
    expect(cache.get("k")).toBe(grant);
    nowMs = 2000;
    expect(cache.get("k")).toBeUndefined();
    expect(cache.get("other")).toBeUndefined();
  });

  it("invalidates only the given grant, not its replacement", () => {
    const [first, second] = [grantOf("a"), grantOf("b")];
    cache.set("k", second);

    cache.invalidate("k", first);
    cache.invalidate("k", undefined);
    expect(cache.get("k")).toBe(second);
    cache.invalidate("k", second);
    expect(cache.get("k")).toBeUndefined();
  });

  it("keeps the last 1000 grants", () => {
    for (let i = 0; i <= 1000; i++) cache.set(String(i), grantOf("a"));

    expect(cache.get("0")).toBeUndefined();
    expect(cache.get("1")).toBeDefined();
    expect(cache.get("1000")).toBeDefined();
  });

  it("shares an in-flight token request only for the same source", async () => {
    const starts: string[] = [];
    const share = (source: string) =>
      cache.share(source, TOKEN_SERVER, caller(), () => {
        starts.push(source);
        return Promise.resolve(grantOf(source));
      });

    const [a, b, other] = await Promise.all([
      share("s"),
      share("s"),
      share("t"),
    ]);
    await share("s");

    expect(a).toBe(b);
    expect(other.source).toBe("t");
    expect(starts).toEqual(["s", "t", "s"]);
  });

  it("propagates a failure to all waiters without caching it", async () => {
    const failure = refuse("registry-unreachable", "gone");
    const failing = () =>
      cache.share("s", TOKEN_SERVER, caller(), () => Promise.reject(failure));

    const failed = await Promise.allSettled([failing(), failing()]);
    const next = await cache.share("s", TOKEN_SERVER, caller(), () =>
      Promise.resolve(grantOf("s")),
    );

    expect(failed).toEqual([
      { status: "rejected", reason: failure },
      { status: "rejected", reason: failure },
    ]);
    expect(next.source).toBe("s");
  });

  it("continues for other callers when one cancels", async () => {
    const { promise, resolve } = deferred();
    const cancelledScope = caller();
    const cancelled = cache.share(
      "s",
      TOKEN_SERVER,
      cancelledScope,
      () => promise,
    );
    const other = cache.share("s", TOKEN_SERVER, caller(), notCalled);

    cancelledScope.cancel();

    await expect(cancelled).rejects.toMatchObject({
      code: "resolve-cancelled",
      message:
        "the request was cancelled while waiting for a token from ghcr.io",
    });
    resolve(grantOf("s"));
    expect((await other).source).toBe("s");
  });

  it("rejects a caller that is already cancelled or past its deadline", async () => {
    const { promise } = deferred();
    const cancelledScope = caller();
    cancelledScope.cancel();
    const expiredScope = createRequestScope({ deadlineAtMs: nowMs });

    await expect(
      cache.share("s", TOKEN_SERVER, cancelledScope, () => promise),
    ).rejects.toMatchObject({ code: "resolve-cancelled" });
    await expect(
      cache.share("s", TOKEN_SERVER, expiredScope, notCalled),
    ).rejects.toMatchObject({
      code: "registry-unreachable",
      message: "ghcr.io: no response in time",
    });
  });
});

function caller() {
  return createRequestScope({ deadlineAtMs: Infinity });
}

function grantOf(source: string, expiresAtMs = Infinity): Grant {
  const authorization = `Bearer ${source}`;
  return { authorization, usedCredential: false, expiresAtMs, source };
}

function notCalled(): Promise<Grant> {
  return Promise.reject(new Error("started twice"));
}
