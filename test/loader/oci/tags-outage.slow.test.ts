import dns from "node:dns";
import { setTimeout as delay } from "node:timers/promises";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { LoaderErrorCode } from "../../../src/loader/index.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import type {
  ScriptedResponse,
  Reaction,
} from "../../support/harness/registry/registry-exchange.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";
import {
  interceptTag,
  createGate,
  openTagWorld,
  openWarmWorld,
  refusalOf,
  status,
  type TagWorld,
  type WarmWorld,
} from "./tag-world.js";

/** Redirects the tag lookup just before its deadline to a path that responds with `reaction`. */
function respondLate({ world, loader }: WarmWorld, reaction: Reaction): void {
  interceptTag(world, () => {
    loader.advance(4_800);
    return { status: 307, headers: { location: "/slow" } };
  });
  world.registry.intercept(({ path }) =>
    path === "/slow" ? reaction : "pass",
  );
}

describe("loader/oci/tags: outage fallback", () => {
  describe("falls back to the cache on", () => {
    it.each<{
      name: string;
      fail: (warm: WarmWorld) => void | Promise<void>;
      want: RegExp;
    }>([
      {
        name: "connection refused",
        fail: ({ world }) => world.registry.stop(),
        want: /connection refused \(ECONNREFUSED\)/u,
      },
      {
        name: "connection closed",
        fail: ({ world, loader }) =>
          interceptTag(world, () => {
            loader.advance(4_900);
            return "drop";
          }),
        want: /closed before a response/u,
      },
      {
        name: "truncated response",
        fail: ({ world }) =>
          interceptTag(world, () => ({
            status: 200,
            body: "{",
            ending: "drop",
          })),
        want: /the response ended early/u,
      },
      {
        name: "no response within 5 s",
        fail: (warm) => respondLate(warm, "hang"),
        want: /no response in time/u,
      },
      {
        name: "a response that stalls until the 5 s deadline",
        fail: (warm) =>
          respondLate(warm, { status: 200, body: "{", ending: "hang" }),
        want: /no response in time/u,
      },
      {
        name: "a token server outage",
        fail: ({ world: { registry } }) => {
          registry.requireBearer(null);
          registry.intercept(({ path }) =>
            path === "/token" ? status(503) : "pass",
          );
        },
        want: /token request failed with HTTP 503/u,
      },
      ...[408, 429, 500, 501, 502, 503, 504, 599].map((code) => ({
        name: `HTTP ${code}`,
        fail: ({ world }: WarmWorld) => interceptTag(world, () => status(code)),
        want: new RegExp(`HTTP ${code}`, "u"),
      })),
    ])("$name", async ({ fail, want }) => {
      const warm = await openWarmWorld();
      const { world, digest, loader } = warm;
      await fail(warm);

      const [unpinned, expecting] = await Promise.all([
        loader.load(),
        loader.load({ expectedDigest: digest }),
      ]);

      const found = { manifestDigest: digest, content: "one" };
      const warning = expect.stringMatching(want) as string;
      expect(unpinned).toEqual({ ...found, warning });
      expect(expecting).toEqual({ ...found, warning: null });
      const tags = loader.counted.filter((line) => line.startsWith("tag"));
      expect(tags.toSorted()).toEqual(["tag cache", "tag pointer"]);
      // Only the initial load downloaded a blob.
      expect(blobRequestCount(world)).toBe(1);
    });

    it("DNS failure", async () => {
      const world = await openTagWorld();
      const { manifestDigest } = world.publish("one");
      const [, port] = world.registry.authority.split(":");
      const ref = `registry.test:${port}/a/b:v1`;
      const options = { insecureHosts: ["registry.test"] };
      const lookup = vi.spyOn(dns, "lookup");
      onTestFinished(() => lookup.mockRestore());
      lookup.mockImplementation((...args: unknown[]) => {
        callbackOf(args)(null, [{ address: "127.0.0.1", family: 4 }]);
      });
      await world.open(options).load({}, ref);

      const loader = world.open(options);
      lookup.mockImplementation((...args: unknown[]) => {
        loader.advance(4_900);
        const error = Object.assign(new Error("no"), { code: "ENOTFOUND" });
        callbackOf(args)(error, []);
      });
      const [unpinned, expecting] = await Promise.all([
        loader.load({}, ref),
        loader.load({ expectedDigest: manifestDigest }, ref),
      ]);

      expect(unpinned.warning).toContain("no such host (ENOTFOUND)");
      expect([unpinned.content, expecting.content]).toEqual(["one", "one"]);
    });
  });

  describe("never falls back on", () => {
    const other = `sha256:${"1".repeat(64)}`;
    it.each<{
      name: string;
      respond: () => ScriptedResponse;
      want: LoaderErrorCode;
      /** The expected error code when expectedDigest is set. Defaults to `want`. */
      wantExpecting?: LoaderErrorCode;
    }>([
      ...[
        [204, "registry-refused"] as const,
        [206, "registry-refused"] as const,
        [301, "answer-invalid"] as const,
        [304, "registry-refused"] as const,
        [400, "registry-refused"] as const,
        [401, "registry-auth-failed"] as const,
        [403, "registry-auth-failed"] as const,
        [404, "module-not-found"] as const,
        [405, "registry-refused"] as const,
        [406, "registry-refused"] as const,
        [410, "registry-refused"] as const,
        [451, "registry-refused"] as const,
      ].map(([code, want]) => ({
        name: `HTTP ${code}`,
        respond: () => status(code),
        want,
      })),
      {
        name: "a redirect loop",
        respond: () => ({
          status: 307,
          headers: { location: "/v2/a/b/manifests/v1" },
        }),
        want: "redirect-refused",
      },
      {
        name: "a manifest that does not match its digest header",
        respond: () => ({
          status: 200,
          headers: { "docker-content-digest": other },
          body: "{}",
        }),
        want: "digest-mismatch",
      },
      {
        name: "a body that is not JSON",
        respond: () => ({ status: 200, body: "{" }),
        want: "artifact-invalid",
        wantExpecting: "expected-digest-mismatch",
      },
      {
        name: "an empty body",
        respond: () => ({ status: 200 }),
        want: "artifact-invalid",
        wantExpecting: "expected-digest-mismatch",
      },
      {
        name: "a proxy's login page",
        respond: () => ({
          status: 200,
          headers: { "content-type": "text/html" },
          body: "<html>sign in</html>",
        }),
        want: "artifact-invalid",
        wantExpecting: "expected-digest-mismatch",
      },
      {
        name: "an endless manifest",
        respond: () => ({ status: 200, body: endless() }),
        want: "answer-too-large",
      },
    ])("$name", async ({ respond, want, wantExpecting = want }) => {
      const { world, digest, loader } = await openWarmWorld();
      interceptTag(world, respond);
      const before = withoutRefusals(world);

      const [unpinned, expecting] = await Promise.all([
        refusalOf(loader.load()),
        refusalOf(loader.load({ expectedDigest: digest })),
      ]);

      expect([unpinned.code, expecting.code]).toEqual([want, wantExpecting]);
      expect(loader.counted.join()).not.toMatch(/pointer|cache|blob/u);
      expect(withoutRefusals(world)).toEqual(before);
    });

    it("an untrusted certificate", async () => {
      const authorities = createCertificateAuthorities();
      const trusted = authorities.authority("trusted");
      const another = authorities.authority("another");
      const world = await openTagWorld(
        authorities.leaf({ authority: "trusted", altNames: "DNS:localhost" }),
      );
      const { manifestDigest } = world.publish("one");
      const trusting = { registryCas: new Map([["localhost", trusted]]) };
      await world.open(trusting).load();

      const loader = world.open({
        registryCas: new Map([["localhost", another]]),
      });
      const [unpinned, expecting] = await Promise.all([
        refusalOf(loader.load()),
        refusalOf(loader.load({ expectedDigest: manifestDigest })),
      ]);

      expect([unpinned.code, expecting.code]).toEqual([
        "tls-failed",
        "tls-failed",
      ]);
      expect((await world.open(trusting).load()).content).toBe("one");
    });

    it("a caller's cancellation or deadline, because the registry may still respond", async () => {
      const { world, digest, loader } = await openWarmWorld();
      const gate = createGate();
      world.registry.intercept(async () => {
        await gate.pass();
        return "pass" as const;
      });
      const cancelledScope = createRequestScope({ deadlineAtMs: Infinity });
      const deadlineAtMs = performance.now() + 20;

      const cancelled = refusalOf(loader.load({ scope: cancelledScope }));
      const cancelledExpecting = refusalOf(
        loader.load({ scope: cancelledScope, expectedDigest: digest }),
      );
      const late = await refusalOf(
        loader.load({ scope: createRequestScope({ deadlineAtMs }) }),
      );
      cancelledScope.cancel();
      expect((await cancelled).code).toBe("resolve-cancelled");
      expect((await cancelledExpecting).code).toBe("resolve-cancelled");
      expect(late.code).toBe("still-resolving");
      expect(late.message).toContain("download continues");

      // All callers shared one lookup, which survived their cancellation.
      const next = loader.load();
      await delay(200);
      gate.open();
      expect((await next).content).toBe("one");
      expect(world.requests().slice(2)).toEqual(["HEAD manifests/v1"]);
    });
  });
});

async function* endless(): AsyncGenerator<Uint8Array> {
  for (;;) yield await Promise.resolve(Buffer.alloc(256 * 1024, " "));
}

/** The cache's content without the access records, where refusals are stored. */
function withoutRefusals(world: TagWorld): Record<string, string> {
  return Object.fromEntries(
    Object.entries(world.cached()).filter(
      ([name]) => !name.startsWith("access/"),
    ),
  );
}

function blobRequestCount(world: TagWorld): number {
  return world.requests().filter((line) => line.includes(" blobs/")).length;
}

type LookupDone = (
  error: NodeJS.ErrnoException | null,
  found: dns.LookupAddress[],
) => void;

/** Returns the callback of a `dns.lookup` call, which is its last argument. */
function callbackOf(args: unknown[]): LookupDone {
  const isDone = (value: unknown): value is LookupDone =>
    typeof value === "function";
  const done = args.at(-1);
  if (isDone(done)) return done;
  throw new Error("expected a callback");
}
