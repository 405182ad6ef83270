import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { LoaderOptions } from "../../../../src/loader/index.js";
import type { Digest } from "../../../../src/common/ports.js";
import type { ScriptedRegistry } from "../../../support/scripted-registry.js";
import { pinned, tagged } from "../loading.js";
import {
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  WASM,
} from "../pulling.js";

const OTHER = Buffer.concat([WASM, Buffer.from(", another one")]);
const OF_ORIGIN = { username: "origin", password: "hunter2-origin" };
const OF_MIRROR = { username: "mirror", password: "hunter2-mirror" };

let rig: Rig;
let origin: ScriptedRegistry;
let mirror: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  origin = await rig.registry();
  mirror = await rig.registry();
});
afterEach(() => rig.close());

describe("loader/sources/mirrors", () => {
  it("asks the mirror alone when that has the module, and calls it by its own name", async () => {
    const { manifestDigest } = publish(WASM);
    const loading = mirrored();

    const byTag = await pull(loading, tagged(at("v1")));
    const byDigest = await pull(loading, pinned(place(), manifestDigest));

    expect(byTag).toMatchObject({
      bytes: WASM,
      manifest: "{}",
      description: `OCI ${at("v1")}@${manifestDigest}`,
    });
    expect(byDigest).toMatchObject({
      bytes: WASM,
      description: `OCI ${place()}@${manifestDigest}`,
    });
    expect(origin.requests).toEqual([]);
    expect(mirror.requests[0]?.path).toBe("/v2/hub/a/b/manifests/v1");
  });

  it.each([
    { name: "401", spoil: () => mirror.requireBasic(OF_MIRROR) },
    { name: "403", spoil: () => answer(403) },
    { name: "404", spoil: () => answer(404) },
    { name: "503", spoil: () => answer(503) },
    { name: "nothing", spoil: () => mirror.stop() },
    {
      name: "nothing for ever",
      spoil: () => mirror.intercept(() => "hang"),
      resolveBudgetMs: 300,
    },
  ])("asks the registry itself when the mirror says $name", async (row) => {
    const { manifestDigest } = publish(WASM);
    await row.spoil();
    const { resolveBudgetMs } = row;
    const loading = mirrored(resolveBudgetMs ? { resolveBudgetMs } : {});

    expect((await pull(loading, tagged(at("v1")))).bytes).toEqual(WASM);
    expect(
      (await pull(loading, pinned(place(), manifestDigest))).bytes,
    ).toEqual(WASM);
    expect(origin.requests.length).toBeGreaterThan(0);
    const said = loading.lines.filter(
      ({ message }) =>
        message === "a mirror was of no use, the registry itself is asked",
    );
    expect(said).toHaveLength(row.name === "404" ? 0 : 1);
  });

  it("asks the registry itself for what the mirror has not of a module", async () => {
    publish(WASM);
    mirror.intercept(({ path }) =>
      path.includes("/blobs/") ? { status: 404 } : "pass",
    );

    expect((await pull(mirrored(), tagged(at("v1")))).bytes).toEqual(WASM);
  });

  it("asks the registry itself when the mirror's tag leads elsewhere than expected", async () => {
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
    { name: "says 400", spoil: () => answer(400), code: "registry-refused" },
    {
      name: "sends other bytes",
      spoil: () =>
        mirror.intercept(({ path }) =>
          path.includes("/blobs/") ? { status: 200, body: "x" } : "pass",
        ),
      code: "digest-mismatch",
    },
  ])("fails when the mirror $name", async ({ spoil, code }) => {
    publish(WASM);
    spoil();

    const failure = await failureOf(pull(mirrored(), tagged(at("v1"))));

    expect(failure.code).toBe(code);
    expect(origin.requests).toEqual([]);
  });

  it("uses what the mirror said before when nobody answers, and only then", async () => {
    const { manifestDigest } = mirror.addModule("hub/a/b", {
      wasm: WASM,
      tag: "v1",
    });
    const expecting = tagged(at("v1"), { expectedDigest: manifestDigest });
    await pull(mirrored(), tagged(at("v1")));
    await mirror.stop();

    const whileThere = await failureOf(pull(mirrored(), tagged(at("v1"))));
    await origin.stop();
    const after = mirrored();

    expect(whileThere.code).toBe("module-not-found");
    expect((await pull(after, tagged(at("v1")))).bytes).toEqual(WASM);
    expect((await pull(after, expecting)).bytes).toEqual(WASM);
  });

  it("shows each the credential that is for it", async () => {
    publish(WASM);
    mirror.requireBasic(OF_MIRROR);
    origin.requireBasic(OF_ORIGIN);
    const auths = { [mirror.authority]: OF_MIRROR };
    const dockerConfigFile = rig.file("config.json", JSON.stringify({ auths }));
    const source = tagged(at("v1"), { credentials: "regcred" });
    const ofStep = regcred({ [origin.authority]: OF_ORIGIN });

    await pull(mirrored({ dockerConfigFile }), source, ofStep);
    const logins = mirror.requests.map(({ headers }) => headers.authorization);
    expect(new Set(logins)).toEqual(new Set([undefined, basic(OF_MIRROR)]));
    expect(origin.requests).toEqual([]);

    const { bytes } = await pull(mirrored(), source, ofStep);
    expect(bytes).toEqual(WASM);
    expect(origin.requests.at(-1)?.headers.authorization).toBe(
      basic(OF_ORIGIN),
    );
    expect(
      mirror.requests.some(
        ({ headers }) => headers.authorization === basic(OF_ORIGIN),
      ),
    ).toBe(false);
  });

  it("says that a step lacks the credential it names, whatever the mirror has", async () => {
    publish(WASM);
    const source = tagged(at("v1"), { credentials: "regcred" });

    const failure = await failureOf(pull(mirrored(), source));

    expect(failure.code).toBe("pull-credential-missing");
    expect(mirror.requests).toEqual([]);
  });

  it("proves nothing for the registry itself, which counts again without the flag", async () => {
    const { manifestDigest } = publish(WASM);
    origin.requireBasic(OF_ORIGIN);
    const source = pinned(place(), manifestDigest);
    await pull(mirrored(), source);

    const failure = await failureOf(pull(rig.loader(), source));

    expect(failure.code).toBe("registry-auth-failed");
  });

  it("asks a mirror that did not help again after ten minutes, for a digest", async () => {
    const { manifestDigest } = publish(WASM);
    answer(404);
    const source = pinned(place(), manifestDigest);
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
    it("never asks the registry itself", async () => {
      origin.addModule("a/b", { wasm: WASM, tag: "v1" });
      const loading = mirrored({ mirrorOnly: true });

      const failure = await failureOf(pull(loading, tagged(at("v1"))));

      expect(failure.code).toBe("module-not-found");
      expect(failure.message).toContain(
        `module OCI ${at("v1")}: ${mirror.authority}: HTTP 404`,
      );
      expect(origin.requests).toEqual([]);
    });

    it("goes through an outage of the mirror", async () => {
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

    it("asks registries without a mirror as ever", async () => {
      const third = await rig.registry();
      third.addModule("a/b", { wasm: WASM, tag: "v1" });
      const source = tagged(`${third.authority}/a/b:v1`);

      const { bytes } = await pull(mirrored({ mirrorOnly: true }), source);

      expect(bytes).toEqual(WASM);
      expect(mirror.requests).toEqual([]);
    });
  });
});

function place(): string {
  return `${origin.authority}/a/b`;
}

function at(tag: string): string {
  return `${place()}:${tag}`;
}

/** The same module in both registries. */
function publish(wasm: Buffer): { manifestDigest: Digest } {
  const module = { wasm, manifest: "{}", tag: "v1" };
  mirror.addModule("hub/a/b", module);
  return origin.addModule("a/b", module);
}

function answer(status: number): void {
  mirror.intercept(() => ({ status }));
}

function mirrored(options: Partial<LoaderOptions> = {}) {
  const mirrors = new Map([[origin.authority, `${mirror.authority}/hub`]]);
  return rig.loader({ mirrors, ...options });
}

function basic({ username, password }: typeof OF_MIRROR): string {
  return `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
}
