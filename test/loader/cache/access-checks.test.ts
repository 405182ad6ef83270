import { writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import path from "node:path";
import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";
import {
  type AccessRequest,
  createAccessProofs,
} from "../../../src/loader/cache/access-checks.js";
import type { LoaderOptions } from "../../../src/loader/index.js";
import { createAccessStore } from "../../../src/loader/store/access-store.js";
import type { ModuleSource } from "../../../src/common/ports.js";
import type { Login } from "../../support/harness/registry/registry-auth.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import {
  createTestLoader,
  openScope,
  pinned,
  tagged,
  type TestLoader,
} from "../loading.js";
import { manualClock, recordingLogger } from "../store/fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const DAY_MS = 86_400_000;
const RECHECK_MS = 600_000;
/** Long enough for a cached failure (5 s) to expire. */
const FAILURE_EXPIRY_MS = 5_001;

let dir: string;

beforeEach(() => {
  dir = tempDir();
});

describe("loader/cache/access-checks", () => {
  const byCredential: AccessRequest = {
    location: "ghcr.io/a/b",
    digest: sha256("module"),
    identity: "f".repeat(64),
  };
  const anonymous: AccessRequest = { ...byCredential, identity: "anonymous" };
  let clock: ReturnType<typeof manualClock>;

  beforeEach(() => {
    clock = manualClock();
  });

  /** Opens the access check cache on the test's directory; a second call simulates a restart. */
  function open() {
    const store = createAccessStore(dir, clock, recordingLogger().logger);
    return createAccessProofs(store, RECHECK_MS, clock);
  }

  it.each([
    { name: "a credential", claim: byCredential },
    { name: "an anonymous caller", claim: anonymous },
  ])(
    "reports unverified access for $name before any pull",
    async ({ claim }) => {
      expect(await open().statusOf(claim)).toBe("unproved");
    },
  );

  for (const { ageMs, want } of [
    { ageMs: 0, want: "proved" },
    { ageMs: RECHECK_MS - 1, want: "proved" },
    { ageMs: RECHECK_MS, want: "stale" },
    { ageMs: 7 * DAY_MS - 1, want: "stale" },
    { ageMs: 7 * DAY_MS, want: "unproved" },
  ]) {
    it(`a credential's cached access check has status "${want}" after ${ageMs} ms, also after a restart`, async () => {
      const proofs = open();
      await proofs.prove(byCredential, false);
      clock.advance(ageMs);

      expect(await proofs.statusOf(byCredential)).toBe(want);
      expect(await open().statusOf(byCredential)).toBe(want);
    });
  }

  it("a new successful access check resets the record's age, also after a restart", async () => {
    const proofs = open();
    await proofs.prove(byCredential, false);
    clock.advance(RECHECK_MS);
    await proofs.prove(byCredential, false);
    clock.advance(RECHECK_MS - 1);

    expect(await proofs.statusOf(byCredential)).toBe("proved");
    expect(await open().statusOf(byCredential)).toBe("proved");
  });

  it.each([
    { name: "location", other: { location: "ghcr.io/a/c" } },
    { name: "digest", other: { digest: sha256("another") } },
    { name: "credential", other: { identity: "e".repeat(64) } },
    { name: "identity (anonymous)", other: { identity: "anonymous" } },
  ])(
    "a cached access check does not apply to another $name",
    async ({ other }) => {
      const proofs = open();
      await proofs.prove(byCredential, false);

      expect(await proofs.statusOf({ ...byCredential, ...other })).toBe(
        "unproved",
      );
    },
  );

  it("a cached access check for public content applies to every identity and never expires", async () => {
    const proofs = open();
    await proofs.prove(byCredential, true);

    clock.advance(80 * DAY_MS);
    const reopened = open();
    for (const claim of [anonymous, byCredential]) {
      expect(await proofs.statusOf(claim)).toBe("proved");
      expect(await reopened.statusOf(claim)).toBe("proved");
    }
    clock.advance(1_000 * DAY_MS);
    for (const claim of [anonymous, byCredential])
      expect(await reopened.statusOf(claim)).toBe("proved");
  });

  it("a record of public access takes precedence over a credential's stale access record", async () => {
    const proofs = open();
    await proofs.prove(byCredential, false);
    clock.advance(RECHECK_MS);
    await proofs.prove(anonymous, true);
    clock.advance(RECHECK_MS);

    expect(await proofs.statusOf(byCredential)).toBe("proved");
  });

  it("a deleted access record stays deleted after a restart", async () => {
    const proofs = open();
    const others = { ...byCredential, identity: "e".repeat(64) };
    await proofs.prove(byCredential, false);
    await proofs.prove(others, false);
    await proofs.disprove(byCredential);

    expect(await proofs.statusOf(byCredential)).toBe("unproved");
    expect(await open().statusOf(byCredential)).toBe("unproved");
    expect(await proofs.statusOf(others)).toBe("proved");
  });

  it("access can be recorded again after its record was deleted", async () => {
    const proofs = open();
    await proofs.prove(byCredential, false);
    await proofs.disprove(byCredential);
    await proofs.prove(byCredential, false);

    expect(await proofs.statusOf(byCredential)).toBe("proved");
    expect(await open().statusOf(byCredential)).toBe("proved");
  });

  it.each([{ backMs: 1 }, { backMs: RECHECK_MS }, { backMs: 365 * DAY_MS }])(
    "treats a cached access check as stale after the clock is set back by $backMs ms",
    async ({ backMs }) => {
      const proofs = open();
      await proofs.prove(byCredential, false);
      clock.advance(-backMs);

      expect(await proofs.statusOf(byCredential)).toBe("stale");
      // A new access record is valid for the usual interval from now.
      await proofs.prove(byCredential, false);
      expect(await proofs.statusOf(byCredential)).toBe("proved");
      clock.advance(RECHECK_MS);
      expect(await proofs.statusOf(byCredential)).toBe("stale");
    },
  );

  it("ignores an access record with a future timestamp after a restart", async () => {
    await open().prove(byCredential, false);
    clock.advance(-DAY_MS);

    expect(await open().statusOf(byCredential)).toBe("unproved");
  });
});

describe("loader/cache/access-checks: concurrent store reads", () => {
  const claim: AccessRequest = {
    location: "ghcr.io/a/b",
    digest: sha256("module"),
    identity: "f".repeat(64),
  };

  it("does not restore a deleted access record from a read that started earlier", async () => {
    const { proofs, finishRead } = slowAccess();
    const pending = proofs.statusOf(claim);

    await proofs.disprove(claim);
    finishRead();
    await pending;

    expect(await proofs.statusOf(claim)).toBe("unproved");
    expect(await proofs.wasProved(claim)).toBe(false);
  });

  /**
   * An access check cache backed by a store with one record, whose reads block until `finishRead`
   * is called.
   */
  function slowAccess() {
    const clock = manualClock();
    let isThere = true;
    let finishRead = (): void => undefined;
    const readFinished = new Promise<void>((resolve) => (finishRead = resolve));
    const store: AccessStore = {
      async provedAt() {
        const found = isThere ? clock.nowMs() : null;
        await readFinished;
        return found;
      },
      record: () => Promise.reject(new Error("nothing is to be recorded")),
      forget() {
        isThere = false;
        return Promise.resolve();
      },
    };
    const proofs = createAccessProofs(store, RECHECK_MS, clock);
    return { proofs, finishRead: () => finishRead() };
  }
});

describe("loader/cache/access-checks: a recorded refusal", () => {
  const tag = { location: "ghcr.io/a/b:v1", identity: "f".repeat(64) };

  function open() {
    const clock = manualClock();
    const store = createAccessStore(dir, clock, recordingLogger().logger);
    return createAccessProofs(store, RECHECK_MS, clock);
  }

  it("persists across restarts until it is cleared", async () => {
    const first = open();
    expect(await first.wasRefused(tag)).toBe(false);
    await first.setRefused(tag, true);
    expect(await first.wasRefused(tag)).toBe(true);

    const second = open();
    expect(await second.wasRefused(tag)).toBe(true);
    await second.setRefused(tag, false);
    expect(await second.wasRefused(tag)).toBe(false);

    const third = open();
    expect(await third.wasRefused(tag)).toBe(false);
    await third.setRefused(tag, true);
    expect(await open().wasRefused(tag)).toBe(true);
  });

  it.each([
    { name: "another location", other: { location: "ghcr.io/a/b:v2" } },
    { name: "another credential", other: { identity: "e".repeat(64) } },
    { name: "an anonymous caller", other: { identity: "anonymous" } },
  ])("does not apply to $name", async ({ other }) => {
    const proofs = open();
    await proofs.setRefused(tag, true);

    expect(await proofs.wasRefused({ ...tag, ...other })).toBe(false);
  });

  it("is not mistaken for a successful access check", async () => {
    const proofs = open();
    await proofs.setRefused(tag, true);

    const claim = { ...tag, digest: sha256("module") };
    expect(await proofs.statusOf(claim)).toBe("unproved");
    expect(await proofs.wasProved(claim)).toBe(false);
  });
});

describe("loader/cache/access-checks, through the loader", () => {
  const WASM = Buffer.from("\0asm\x01\0\0\0 a private module");
  const MANIFEST = '{"private":"manifest"}';
  const OWNER: Login = { username: "owner", password: "hunter2-right" };
  const WRONG: Login = { username: "owner", password: "hunter2-wrong" };

  let registry: ScriptedRegistry;

  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });

  afterEach(async () => {
    await registry.stop();
  });

  describe.each([
    {
      name: "uses Basic authentication",
      guard: () => {
        registry.requireBasic(OWNER);
      },
    },
    {
      name: "uses Bearer tokens",
      guard: () => {
        registry.requireBearer(OWNER);
      },
    },
  ])("a private module of a registry that $name", ({ guard }) => {
    it.each([
      { name: "without a credential", login: null },
      { name: "with a wrong credential", login: WRONG },
    ])(
      "is not served to a step $name, whether or not the registry is available",
      async ({ login }) => {
        guard();
        const source = publish("a/b");
        const test = open();
        expect(await load(test, source, OWNER)).toEqual(WASM);

        await expect(load(test, source, login)).rejects.toMatchObject({
          name: "LoaderError",
          code: "registry-auth-failed",
        });
        startOutage();
        test.advance(FAILURE_EXPIRY_MS);
        await expect(load(test, source, login)).rejects.toMatchObject({
          code: "access-unproven",
        });

        expect(await load(test, source, OWNER)).toEqual(WASM);
      },
    );

    it("is not served to concurrent unauthorized steps", async () => {
      guard();
      const source = publish("a/b");
      const test = open();

      const outcomes = await Promise.allSettled([
        load(test, source, OWNER),
        load(test, source, null),
        load(test, source, WRONG),
      ]);

      expect(outcomes.map(({ status }) => status)).toEqual([
        "fulfilled",
        "rejected",
        "rejected",
      ]);
    });

    it("is rechecked with a manifest HEAD when the cached access check has expired", async () => {
      guard();
      const source = publish("a/b");
      const test = open();
      await load(test, source, OWNER);
      const before = requestLines().length;

      test.advance(RECHECK_MS - 60_000);
      await load(test, source, OWNER);
      expect(requestLines()).toHaveLength(before);
      test.advance(60_000);
      await load(test, source, OWNER);
      const since = requestLines().slice(before);
      await load(test, source, OWNER);

      // A challenge and a token request may come first.
      const head = `HEAD /v2/a/b/manifests/${digestIn(source)}`;
      expect(new Set(since.filter((each) => each !== "GET /token"))).toEqual(
        new Set([head]),
      );
      expect(requestLines().slice(before)).toEqual(since);
      expect(registry.requests.at(-1)?.hasAuthorization).toBe(true);
    });
  });

  it.each([
    {
      name: "the credential is revoked",
      status: 401,
      code: "registry-auth-failed",
    },
    {
      name: "the credential loses permission",
      status: 403,
      code: "registry-auth-failed",
    },
    { name: "the module is deleted", status: 404, code: "module-not-found" },
    {
      name: "the module is permanently gone",
      status: 410,
      code: "registry-refused",
    },
    {
      name: "the registry rejects the request as invalid",
      status: 400,
      code: "registry-refused",
    },
  ])(
    "keeps refusing a cached module during outages and after restarts once $name",
    async ({ status, code }) => {
      registry.requireBasic(OWNER);
      const source = publish("a/b");
      const test = open();
      await load(test, source, OWNER);

      registry.intercept(({ path }) => (path === "/v2/" ? "pass" : { status }));
      test.advance(RECHECK_MS);
      await expect(load(test, source, OWNER)).rejects.toMatchObject({ code });
      startOutage();
      test.advance(FAILURE_EXPIRY_MS);

      await expect(load(test, source, OWNER)).rejects.toMatchObject({
        code: "access-unproven",
      });
      await test.loader.close();
      await expect(load(open(), source, OWNER)).rejects.toMatchObject({
        code: "access-unproven",
      });
    },
  );

  it.each([400, 401, 403, 404, 405, 501])(
    "verifies access with GET if the registry responds to HEAD with %i",
    async (status) => {
      registry.requireBasic(OWNER);
      registry.intercept(({ method }) =>
        method === "HEAD" ? { status } : "pass",
      );
      const source = publish("a/b");
      const test = open();
      await load(test, source, OWNER);

      test.advance(RECHECK_MS);
      await load(test, source, OWNER);
      expect(requestLines().at(-1)).toMatch("GET /v2/a/b/manifests/");
      // The layers are cached, but another repository needs its own access check.
      await load(test, publish("a/c"), OWNER);
      expect(requestLines().at(-1)).toMatch("GET /v2/a/c/blobs/");
    },
  );

  it("does not fall back to a cached tag during an outage for a credential that the registry refused", async () => {
    registry.requireBasic(OWNER);
    publish("a/b", "v1");
    const source = tagged(`${registry.authority}/a/b:v1`, {
      credentials: "pull",
    });
    const test = open({
      tags: { resolveIntervalMs: 0, maxStalenessMs: DAY_MS },
    });
    await load(test, source, OWNER);
    test.advance(RECHECK_MS);

    registry.intercept(() => ({ status: 403 }));
    await expect(load(test, source, OWNER)).rejects.toMatchObject({
      code: "registry-auth-failed",
    });
    startOutage();
    test.advance(FAILURE_EXPIRY_MS);

    await expect(load(test, source, OWNER)).rejects.toMatchObject({
      name: "LoaderError",
    });
  });

  it("uses an expired access check and logs a warning when the registry is unreachable", async () => {
    registry.requireBasic(OWNER);
    const source = publish("a/b");
    const test = open();
    await load(test, source, OWNER);
    await registry.stop();

    test.advance(RECHECK_MS - 60_000);
    await load(test, source, OWNER);
    expect(warnings(test)).toEqual([]);
    test.advance(60_000);

    expect(await load(test, source, OWNER)).toEqual(WASM);
    expect(warnings(test)).toMatchObject([
      {
        fields: {
          digest: source.ref.digest,
          reason: `${registry.authority}: connection refused (ECONNREFUSED)`,
        },
        message: expect.stringContaining("cannot re-verify access") as string,
      },
    ]);
  });

  it("refuses a cached module after seven days without a successful access check, even during an outage", async () => {
    registry.requireBasic(OWNER);
    const source = publish("a/b");
    const test = open();
    await load(test, source, OWNER);
    startOutage();

    test.advance(7 * DAY_MS - 60_000);
    expect(await load(test, source, OWNER)).toEqual(WASM);
    expect(test.counted).toContain("fallback access");
    test.advance(60_000);

    await expect(load(test, source, OWNER)).rejects.toMatchObject({
      code: "access-unproven",
      message: `cannot resolve module: module OCI ${source.ref.text}: ${registry.authority}: HTTP 503 Service Unavailable`,
      detail:
        "Retry-After: 61 s; it is in the cache, but this step's permission to pull it could not be verified",
    });
  });

  it("restarts the seven-day outage allowance with each successful access check", async () => {
    registry.requireBasic(OWNER);
    const source = publish("a/b");
    const test = open();
    await load(test, source, OWNER);

    test.advance(6 * DAY_MS);
    await load(test, source, OWNER);
    startOutage();
    test.advance(2 * DAY_MS);

    expect(await load(test, source, OWNER)).toEqual(WASM);
  });

  it("keeps cached access checks and their age across restarts", async () => {
    registry.requireBasic(OWNER);
    const source = publish("a/b");
    const first = open();
    await load(first, source, OWNER);
    await first.loader.close();
    const before = requestLines().length;

    const second = open();
    await load(second, source, OWNER);
    expect(requestLines()).toHaveLength(before);
    await expect(load(second, source, null)).rejects.toMatchObject({
      code: "registry-auth-failed",
    });
    startOutage();
    second.advance(RECHECK_MS);

    expect(await load(second, source, OWNER)).toEqual(WASM);
    expect(warnings(second)).toHaveLength(1);
    second.advance(7 * DAY_MS);
    await expect(load(second, source, OWNER)).rejects.toMatchObject({
      code: "access-unproven",
    });
  });

  it("rechecks on every request when the recheck interval is 0", async () => {
    registry.requireBasic(OWNER);
    const source = publish("a/b");
    const test = open({ accessRecheckIntervalMs: 0 });
    await load(test, source, OWNER);
    const before = requestLines().length;

    await load(test, source, OWNER);
    await load(test, source, OWNER);

    const head = `HEAD /v2/a/b/manifests/${digestIn(source)}`;
    expect(requestLines().slice(before)).toEqual([head, head]);
  });

  it.each([
    { name: "from a registry without authentication", guard: () => undefined },
    {
      name: "from a registry with anonymous tokens",
      guard: () => void registry.requireBearer(null),
    },
  ])("never rechecks public content $name", async ({ guard }) => {
    guard();
    const source = publish("a/b");
    const test = open();
    await load(test, source, null);
    await test.loader.close();
    const before = requestLines().length;

    const later = open();
    later.advance(80 * DAY_MS);
    await load(later, source, null);
    await load(later, source, OWNER);
    await load(later, source, WRONG);

    expect(requestLines()).toHaveLength(before);
  });

  it("treats content as public if the registry served it without requiring the step's credential", async () => {
    const source = publish("a/b");
    const test = open();
    await load(test, source, OWNER);
    const before = requestLines().length;

    test.advance(RECHECK_MS);
    await load(test, source, null);

    expect(requestLines()).toHaveLength(before);
  });

  describe("an attacker's repository", () => {
    it("cannot access a cached private image by its digest", async () => {
      guardRepository("a/private");
      const source = publish("a/private");
      const test = open();
      await load(test, source, OWNER);

      await expect(
        load(
          test,
          pinned(`${registry.authority}/evil/x`, digestIn(source)),
          null,
        ),
      ).rejects.toMatchObject({ code: "module-not-found" });
    });

    it("cannot access a cached private module by listing it as a layer", async () => {
      guardRepository("a/private");
      const source = publish("a/private");
      const test = open();
      await load(test, source, OWNER);
      const layer = sha256(WASM);
      missing(`/v2/evil/x/blobs/${layer}`);
      const before = requestLines().length;

      const { manifestDigest: forged } = registry.addModule("evil/x", {
        wasm: WASM,
      });
      await expect(
        load(test, pinned(`${registry.authority}/evil/x`, forged), null),
      ).rejects.toMatchObject({ code: "module-not-found" });

      expect(requestLines().slice(before)).toEqual([
        `GET /v2/evil/x/manifests/${forged}`,
        `HEAD /v2/evil/x/blobs/${layer}`,
        `GET /v2/evil/x/blobs/${layer}`,
        "GET /v2/",
      ]);
    });

    it("cannot access a cached private module manifest by listing it as a layer", async () => {
      guardRepository("a/private");
      const source = publish("a/private");
      const test = open();
      await readManifest(test, source, OWNER);
      const layer = sha256(MANIFEST);
      missing(`/v2/evil/x/blobs/${layer}`);

      const mine = Buffer.from("\0asm\x01\0\0\0 mine");
      const { manifestDigest } = registry.addModule("evil/x", {
        wasm: mine,
        manifest: MANIFEST,
      });
      const forged = pinned(`${registry.authority}/evil/x`, manifestDigest);

      expect(await load(test, forged, null)).toEqual(mine);
      await expect(readManifest(test, forged, null)).rejects.toMatchObject({
        code: "module-not-found",
      });
    });

    it.each([
      { name: "the private image", isForged: false },
      { name: "a forged image that lists the private module", isForged: true },
    ])(
      "cannot access $name through a registry that responds 200 to every HEAD",
      async ({ isForged }) => {
        registry.requireBasic(OWNER);
        const source = publish("a/private");
        const test = open();
        await load(test, source, OWNER);
        const evil = await startScriptedRegistry();
        onTestFinished(() => evil.stop());
        // The attacker knows the digests, which are not secret, but not the private content.
        const { manifestDigest: own } = evil.addModule("evil/x", {
          wasm: WASM,
        });
        evil.intercept(({ method, path: to }) => {
          if (method === "HEAD") return { status: 200 };
          return to.includes("/blobs/") ? { status: 404 } : "pass";
        });

        await expect(
          load(
            test,
            pinned(
              `${evil.authority}/evil/x`,
              isForged ? own : digestIn(source),
            ),
            null,
          ),
        ).rejects.toMatchObject({ name: "LoaderError" });
      },
    );
  });

  describe("the runtime's Docker config", () => {
    it("is used only for steps without their own credential", async () => {
      registry.requireBasic(OWNER);
      const source = publish("a/b");
      const dockerConfigFile = writeDockerConfig(OWNER);
      const first = open({ dockerConfigFile });

      expect(await load(first, source, null)).toEqual(WASM);
      await expect(load(first, source, WRONG)).rejects.toMatchObject({
        code: "registry-auth-failed",
      });
      await first.loader.close();

      await expect(load(open(), source, null)).rejects.toMatchObject({
        code: "registry-auth-failed",
      });
      startOutage();
      expect(await load(open({ dockerConfigFile }), source, null)).toEqual(
        WASM,
      );
    });

    it("does not expose a module pulled with a step credential to steps without one", async () => {
      registry.requireBasic(OWNER);
      const source = publish("a/b");
      const test = open({ dockerConfigFile: writeDockerConfig(WRONG) });
      await load(test, source, OWNER);

      await expect(load(test, source, null)).rejects.toMatchObject({
        code: "registry-auth-failed",
      });
    });

    function writeDockerConfig({ username, password }: Login): string {
      const file = path.join(dir, "docker-config.json");
      const auth = Buffer.from(`${username}:${password}`).toString("base64");
      const auths = { [registry.authority]: { auth } };
      writeFileSync(file, JSON.stringify({ auths }));
      return file;
    }
  });

  type PinnedSource = ReturnType<typeof pinned>;

  /**
   * Publishes a module with a module manifest. It is public unless the test enables authentication.
   */
  function publish(repository: string, tag?: string): PinnedSource {
    const { manifestDigest } = registry.addModule(repository, {
      wasm: WASM,
      manifest: MANIFEST,
      ...(tag === undefined ? {} : { tag }),
    });
    return pinned(`${registry.authority}/${repository}`, manifestDigest);
  }

  function digestIn({ ref: { digest } }: PinnedSource) {
    if (digest === null) throw new Error("the reference is not pinned");
    return digest;
  }

  function open(options: Partial<LoaderOptions> = {}): TestLoader {
    const test = createTestLoader({
      cacheDir: path.join(dir, "cache"),
      accessRecheckIntervalMs: RECHECK_MS,
      ...options,
    });
    onTestFinished(() => test.loader.close());
    return test;
  }

  /** @param login the step's credential, or null for none */
  async function resolve(
    { loader }: TestLoader,
    source: PinnedSource,
    login: Login | null,
  ) {
    const pending: ModuleSource = {
      ...source,
      credentials: login === null ? null : "pull",
    };
    const data = new Map(
      Object.entries(login ?? {}).map(([key, value]) => [
        key,
        Buffer.from(String(value)),
      ]),
    );
    const context = {
      credentialOf: (name: string) => (name === "pull" ? data : null),
      redirectPolicy: null,
    };
    return await loader.resolve(pending, context, openScope());
  }

  /** Returns the module's bytes. */
  async function load(
    test: TestLoader,
    source: PinnedSource,
    login: Login | null,
  ): Promise<Buffer> {
    const { module } = await resolve(test, source, login);
    const { filePath } = await module.locate();
    return await readFile(filePath);
  }

  async function readManifest(
    test: TestLoader,
    source: PinnedSource,
    login: Login | null,
  ) {
    const found = await resolve(test, source, login);
    return await found.readModuleManifest(openScope());
  }

  /** Makes every request fail with a 503 whose Retry-After is too long to retry. */
  function startOutage(): void {
    registry.intercept(() => ({
      status: 503,
      headers: { "retry-after": "61" },
    }));
  }

  /** Restricts a repository to its owner. */
  function guardRepository(repository: string): void {
    const { username, password } = OWNER;
    const basic = Buffer.from(`${username}:${password}`).toString("base64");
    registry.intercept(({ path: to, headers }) =>
      to.startsWith(`/v2/${repository}/`) &&
      headers.authorization !== `Basic ${basic}`
        ? { status: 401, headers: { "www-authenticate": 'Basic realm="r"' } }
        : "pass",
    );
  }

  /**
   * Returns 404 for one blob path. By default the scripted registry serves every blob in every
   * repository.
   */
  function missing(blob: string): void {
    registry.intercept(({ path: to }) =>
      to === blob ? { status: 404 } : "pass",
    );
  }

  function requestLines(): string[] {
    return registry.requests.map(({ method, path: to }) => `${method} ${to}`);
  }

  function warnings({ lines }: TestLoader) {
    return lines.filter(({ level }) => level === "warn");
  }
});
