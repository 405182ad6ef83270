import { beforeEach, describe, expect, it } from "vitest";
import type { LoaderOptions } from "../../../src/loader/index.js";
import type { Digest } from "../../../src/common/ports.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { registryError } from "../../support/harness/registry/registry-auth.js";
import { pinned, tagged } from "../loading.js";
import {
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  UNAVAILABLE,
  WASM,
} from "../pulling.js";
import { sha256 } from "../../support/digest.js";

const OTHER = Buffer.concat([WASM, Buffer.from(", another one")]);
const ORIGIN_LOGIN = { username: "origin", password: "hunter2-origin" };
const MIRROR_LOGIN = { username: "mirror", password: "hunter2-mirror" };

let rig: Rig;
let origin: ScriptedRegistry;
let mirror: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  origin = await rig.registry();
  mirror = await rig.registry();
});

describe("loader/sources/mirrors", () => {
  it("pulls only from the mirror when it has the module, and keeps the original reference in the description", async () => {
    const { manifestDigest } = publish(WASM);
    const loading = mirrored();

    const byTag = await pull(loading, tagged(at("v1")));
    const byDigest = await pull(loading, pinned(location(), manifestDigest));

    expect(byTag).toMatchObject({
      bytes: WASM,
      manifest: "{}",
      description: `OCI ${at("v1")}@${manifestDigest}`,
    });
    expect(byDigest).toMatchObject({
      bytes: WASM,
      description: `OCI ${location()}@${manifestDigest}`,
    });
    expect(origin.requests).toEqual([]);
    expect(mirror.requests[0]?.path).toBe("/v2/hub/a/b/manifests/v1");
  });

  it.each([
    { name: "401", fail: () => mirror.requireBasic(MIRROR_LOGIN) },
    { name: "403", fail: () => respondWith(403) },
    {
      name: "404",
      fail: () => mirror.intercept(() => registryError(404, "NAME_UNKNOWN")),
    },
    { name: "a proxy's 404", fail: () => respondWith(404) },
    { name: "503", fail: () => respondWith(503) },
    { name: "a refused connection", fail: () => mirror.stop() },
    {
      name: "no response",
      fail: () => mirror.intercept(() => "hang"),
      resolveBudgetMs: 300,
    },
  ])(
    "falls back to the upstream registry when the mirror fails with $name",
    async (row) => {
      const { manifestDigest } = publish(WASM);
      await row.fail();
      const { resolveBudgetMs } = row;
      const loading = mirrored(resolveBudgetMs ? { resolveBudgetMs } : {});

      expect((await pull(loading, tagged(at("v1")))).bytes).toEqual(WASM);
      expect(
        (await pull(loading, pinned(location(), manifestDigest))).bytes,
      ).toEqual(WASM);
      expect(origin.requests.length).toBeGreaterThan(0);
      const warnings = loading.lines.filter(({ message }) =>
        message.startsWith("mirror failed"),
      );
      expect(warnings).toHaveLength(row.name === "404" ? 0 : 1);
    },
  );

  it("falls back to the upstream registry for blobs that the mirror lacks", async () => {
    publish(WASM);
    mirror.intercept(({ path }) =>
      path.includes("/blobs/") ? { status: 404 } : "pass",
    );

    expect((await pull(mirrored(), tagged(at("v1")))).bytes).toEqual(WASM);
  });

  it("falls back to the upstream registry when the mirror's tag does not match expectedDigest", async () => {
    mirror.addModule("hub/a/b", { wasm: OTHER, tag: "v1" });
    const { manifestDigest } = origin.addModule("a/b", {
      wasm: WASM,
      tag: "v1",
    });

    const expecting = tagged(at("v1"), { expectedDigest: manifestDigest });

    expect((await pull(mirrored(), expecting)).bytes).toEqual(WASM);
    expect((await pull(mirrored(), tagged(at("v1")))).bytes).toEqual(OTHER);
  });

  it.each([
    {
      name: "responds with 400",
      fail: () => respondWith(400),
      code: "registry-refused",
    },
    {
      name: "serves the wrong content",
      fail: () =>
        mirror.intercept(({ path }) =>
          path.includes("/blobs/") ? { status: 200, body: "x" } : "pass",
        ),
      code: "digest-mismatch",
    },
    {
      name: "serves the wrong module manifest",
      fail: () =>
        mirror.intercept(({ path }) =>
          path.endsWith(sha256("{}")) ? { status: 200, body: "x" } : "pass",
        ),
      code: "digest-mismatch",
    },
  ])(
    "fails without a fallback when the mirror $name",
    async ({ fail, code }) => {
      publish(WASM);
      fail();

      const failure = await failureOf(pull(mirrored(), tagged(at("v1"))));

      expect(failure.code).toBe(code);
      expect(origin.requests).toEqual([]);
    },
  );

  it("uses the mirror's cached tag when both registries are unreachable", async () => {
    const { manifestDigest } = mirror.addModule("hub/a/b", {
      wasm: WASM,
      tag: "v1",
    });
    const expecting = tagged(at("v1"), { expectedDigest: manifestDigest });
    await pull(mirrored(), tagged(at("v1")));
    await mirror.stop();

    await origin.stop();
    const after = mirrored();

    expect((await pull(after, tagged(at("v1")))).bytes).toEqual(WASM);
    expect((await pull(after, expecting)).bytes).toEqual(WASM);
  });

  it("runs the digest that either registry resolved last when both are unreachable", async () => {
    origin.addModule("a/b", { wasm: WASM, tag: "v1" });
    await pull(mirrored(), tagged(at("v1")));
    publish(OTHER);
    await pull(mirrored(), tagged(at("v1")));
    for (const each of [mirror, origin]) each.intercept(() => UNAVAILABLE);

    expect((await pull(mirrored(), tagged(at("v1")))).bytes).toEqual(OTHER);
  });

  it("keeps the upstream registry's refusal for that credential until the mirror resolves the tag", async () => {
    mirror.addModule("hub/a/b", { wasm: WASM, tag: "v1" });
    let down: ScriptedRegistry[] = [];
    for (const each of [mirror, origin])
      each.intercept(() => (down.includes(each) ? UNAVAILABLE : "pass"));
    const login = regcred({ [origin.authority]: ORIGIN_LOGIN });
    const pullWithout = (
      registries: ScriptedRegistry[],
      credentials = null,
    ) => {
      down = registries;
      return pull(mirrored(), tagged(at("v1"), { credentials }), login).then(
        () => "pulled",
        ({ code }) => code,
      );
    };
    await pullWithout([]);

    expect(await pullWithout([mirror])).toBe("module-not-found");
    expect(await pullWithout([mirror, origin])).toBe("registry-unreachable");
    expect(await pullWithout([mirror, origin], "regcred")).toBe("pulled");
    await pullWithout([origin]);
    expect(await pullWithout([mirror, origin])).toBe("pulled");
  });

  it("tries a recovered mirror again when the upstream registry is down after a refusal", async () => {
    mirror.addModule("hub/a/b", { wasm: WASM, tag: "v1" });
    let isMirrorDown = true;
    mirror.intercept(() => (isMirrorDown ? UNAVAILABLE : "pass"));
    await failureOf(pull(mirrored(), tagged(at("v1"))));
    origin.intercept(() => {
      isMirrorDown = false;
      return UNAVAILABLE;
    });

    expect((await pull(mirrored(), tagged(at("v1")))).bytes).toEqual(WASM);
  });

  it("tries a skipped mirror for a step that the upstream registry refuses", async () => {
    origin.requireBasic(ORIGIN_LOGIN);
    const { manifestDigest } = origin.addModule("a/b", { wasm: WASM });
    const source = tagged(`${at("v1")}@${manifestDigest}`);
    const login = regcred({ [origin.authority]: ORIGIN_LOGIN });
    const loading = mirrored();
    await pull(loading, { ...source, credentials: "regcred" }, login);
    mirror.addModule("hub/a/b", { wasm: WASM });

    expect((await pull(loading, source)).bytes).toEqual(WASM);
  });

  it("sends the mirror and the upstream registry only their own credentials", async () => {
    publish(WASM);
    mirror.requireBasic(MIRROR_LOGIN);
    origin.requireBasic(ORIGIN_LOGIN);
    const auths = { [mirror.authority]: MIRROR_LOGIN };
    const dockerConfigFile = rig.file("config.json", JSON.stringify({ auths }));
    const source = tagged(at("v1"), { credentials: "regcred" });
    const stepCredential = regcred({ [origin.authority]: ORIGIN_LOGIN });

    await pull(mirrored({ dockerConfigFile }), source, stepCredential);
    const logins = mirror.requests.map(({ headers }) => headers.authorization);
    expect(new Set(logins)).toEqual(new Set([undefined, basic(MIRROR_LOGIN)]));
    expect(origin.requests).toEqual([]);

    const { bytes } = await pull(mirrored(), source, stepCredential);
    expect(bytes).toEqual(WASM);
    expect(origin.requests.at(-1)?.headers.authorization).toBe(
      basic(ORIGIN_LOGIN),
    );
    expect(
      mirror.requests.some(
        ({ headers }) => headers.authorization === basic(ORIGIN_LOGIN),
      ),
    ).toBe(false);
  });

  it("reports a missing step credential even if the mirror has the module", async () => {
    publish(WASM);
    const source = tagged(at("v1"), { credentials: "regcred" });

    const failure = await failureOf(pull(mirrored(), source));

    expect(failure.code).toBe("pull-credential-missing");
    expect(mirror.requests).toEqual([]);
  });

  it("does not treat a pull from the mirror as an access check for the upstream registry", async () => {
    const { manifestDigest } = publish(WASM);
    origin.requireBasic(ORIGIN_LOGIN);
    const source = pinned(location(), manifestDigest);
    await pull(mirrored(), source);

    const failure = await failureOf(pull(rig.loader(), source));

    expect(failure.code).toBe("registry-auth-failed");
  });

  it("skips the mirror for ten minutes for a digest that it failed to serve", async () => {
    const { manifestDigest } = publish(WASM);
    respondWith(404);
    const source = pinned(location(), manifestDigest);
    const loading = mirrored();
    await pull(loading, source);
    const before = mirror.requests.length;

    await pull(loading, source);
    expect(mirror.requests).toHaveLength(before);
    loading.advance(600_000);
    await pull(loading, source);
    expect(mirror.requests.length).toBeGreaterThan(before);
  });

  describe("with --registry-mirror-only", () => {
    it("never contacts the upstream registry", async () => {
      origin.addModule("a/b", { wasm: WASM, tag: "v1" });
      const loading = mirrored({ mirrorOnly: true });

      const failure = await failureOf(pull(loading, tagged(at("v1"))));

      expect(failure.code).toBe("module-not-found");
      expect(failure.message).toContain(
        `module OCI ${at("v1")}: ${mirror.authority}: HTTP 404`,
      );
      expect(origin.requests).toEqual([]);
    });

    it("serves a cached module during a mirror outage", async () => {
      const { manifestDigest } = publish(WASM);
      const expecting = tagged(at("v1"), { expectedDigest: manifestDigest });
      const loading = mirrored({ mirrorOnly: true });
      await pull(loading, expecting);
      await mirror.stop();

      expect(await pull(loading, expecting)).toMatchObject({
        bytes: WASM,
        description: `OCI ${at("v1")}@${manifestDigest}`,
      });
      expect(origin.requests).toEqual([]);
    });

    it("pulls directly from registries that have no mirror", async () => {
      const third = await rig.registry();
      third.addModule("a/b", { wasm: WASM, tag: "v1" });
      const source = tagged(`${third.authority}/a/b:v1`);

      const { bytes } = await pull(mirrored({ mirrorOnly: true }), source);

      expect(bytes).toEqual(WASM);
      expect(mirror.requests).toEqual([]);
    });
  });
});

function location(): string {
  return `${origin.authority}/a/b`;
}

function at(tag: string): string {
  return `${location()}:${tag}`;
}

/** Publishes the same module in both registries. */
function publish(wasm: Buffer): { manifestDigest: Digest } {
  const module = { wasm, manifest: "{}", tag: "v1" };
  mirror.addModule("hub/a/b", module);
  return origin.addModule("a/b", module);
}

function respondWith(status: number): void {
  mirror.intercept(() => ({ status }));
}

function mirrored(options: Partial<LoaderOptions> = {}) {
  const mirrors = new Map([[origin.authority, `${mirror.authority}/hub`]]);
  return rig.loader({ mirrors, ...options });
}

function basic({ username, password }: typeof MIRROR_LOGIN): string {
  return `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
}
