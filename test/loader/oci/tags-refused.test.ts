import { beforeEach, describe, expect, it } from "vitest";
import {
  interceptTag,
  NOWHERE,
  openTagWorld,
  openWarmWorld,
  refusalOf,
  status,
} from "./tag-world.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { tagged } from "../loading.js";
import {
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  UNAVAILABLE,
  WASM,
} from "../pulling.js";

/** Just past the 5 s for which failures are cached. */
const FAILURE_EXPIRY_MS = 5_001;
const LOGIN = { username: "alice", password: "hunter2" };
const user = LOGIN.username;

describe("loader/oci/tags: after the registry refuses a tag", () => {
  it.each([401, 403])(
    "re-verifies the credential's access to the tag's digest after HTTP %d",
    async (code) => {
      const world = await openTagWorld();
      const { manifestDigest } = world.publish("one");
      world.registry.requireBasic(LOGIN);
      const loader = world.open();
      const at = `${world.registry.authority}/a/b@${manifestDigest}`;
      await loader.load({ user });
      await loader.load({ user }, at);
      const before = world.requests().length;
      interceptTag(world, () => status(code));

      await refusalOf(loader.load({ user }));
      const loaded = await loader.load({ user }, at);

      expect(loaded.content).toBe("one");
      expect(world.requests().slice(before)).toContain(
        `GET manifests/${manifestDigest}`,
      );
    },
  );

  it.each([
    { name: "with a credential", login: LOGIN, options: { user } },
    { name: "anonymously", login: null, options: {} },
  ])(
    "discards the resolution cached under --tag-resolve-interval for a tag pulled $name",
    async ({ login, options }) => {
      const world = await openTagWorld();
      world.publish("one");
      if (login !== null) world.registry.requireBasic(login);
      const loader = world.open({
        tags: { resolveIntervalMs: 60_000, maxStalenessMs: 3_600_000 },
      });
      await loader.load(options);
      interceptTag(world, () => status(404));

      // Expecting a different digest than the cached one forces a registry lookup.
      const expecting = { ...options, expectedDigest: NOWHERE };
      const refusals = [
        await refusalOf(loader.load(expecting)),
        await refusalOf(loader.load(options)),
      ];

      expect(refusals.map(({ code }) => code)).toEqual([
        "module-not-found",
        "module-not-found",
      ]);
    },
  );
});

describe("loader/oci/tags: an outage for a step with expectedDigest", () => {
  it("is logged once per outage", async () => {
    const { world, digest, loader } = await openWarmWorld();
    let isDown = true;
    interceptTag(world, () => (isDown ? status(503) : "pass"));
    const expecting = { expectedDigest: digest };
    const load = async () => {
      loader.advance(5_001);
      await loader.load(expecting);
    };
    const logged = () =>
      loader.lines.filter(({ message }) =>
        message.includes("using the cached expected digest"),
      ).length;

    await load();
    await load();
    expect(logged()).toBe(1);
    isDown = false;
    await load();
    isDown = true;
    await load();
    await load();

    expect(logged()).toBe(2);
  });
});

describe("loader/oci/tags: a refused tag during an outage", () => {
  let rig: Rig;
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    rig = createRig();
    registry = await rig.registry();
  });

  it.each([
    { status: 400, code: "registry-refused" },
    { status: 401, code: "registry-auth-failed" },
    { status: 403, code: "registry-auth-failed" },
    { status: 404, code: "module-not-found" },
    { status: 410, code: "registry-refused" },
  ])(
    "stays unavailable after HTTP $status, even across a restart, until a pull succeeds",
    async ({ status, code }) => {
      registry.addModule("a/b", { wasm: WASM, tag: "v1" });
      const source = tagged(`${registry.authority}/a/b:v1`);
      let state: "up" | "refusing" | "down" = "up";
      registry.intercept(({ path }) => {
        if (state === "up" || path === "/v2/") return "pass";
        return state === "refusing" ? { status } : UNAVAILABLE;
      });
      const first = rig.loader();
      const { manifestDigest } = await pull(first, source);
      const expecting = { ...source, expectedDigest: manifestDigest };

      state = "refusing";
      expect((await failureOf(pull(first, source))).code).toBe(code);
      state = "down";
      const ofFirst = await failureOf(pull(first, source));
      await first.loader.close();
      const second = rig.loader();
      const ofSecond = await failureOf(pull(second, source));
      const ofExpecting = await failureOf(pull(second, expecting));

      for (const error of [ofFirst, ofSecond, ofExpecting]) {
        expect(error.code).toBe("registry-unreachable");
        expect(error.detail).toMatch(
          /the registry refused the last request before the outage$/u,
        );
      }
      state = "up";
      second.advance(FAILURE_EXPIRY_MS);
      await pull(second, source);
      state = "down";
      expect((await pull(second, source)).bytes).toEqual(WASM);
      await second.loader.close();
      const third = rig.loader();
      expect((await pull(third, source)).bytes).toEqual(WASM);
      expect((await pull(third, expecting)).bytes).toEqual(WASM);
    },
  );

  it("stays available to credentials that were not refused", async () => {
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    const source = tagged(`${registry.authority}/a/b:v1`);
    const mine = { ...source, credentials: "regcred" };
    const me = regcred({ [registry.authority]: LOGIN });
    let isDown = false;
    const first = rig.loader();
    await pull(first, source);
    registry.intercept(({ hasAuthorization, path }) => {
      if (isDown) return UNAVAILABLE;
      if (!hasAuthorization && path.includes("/manifests/"))
        return {
          status: 401,
          headers: { "www-authenticate": 'Basic realm="r"' },
        };
      return "pass";
    });
    expect((await failureOf(pull(first, source))).code).toBe(
      "registry-auth-failed",
    );
    await pull(first, mine, me);
    await first.loader.close();
    isDown = true;

    const second = rig.loader();

    expect((await failureOf(pull(second, source))).code).toBe(
      "registry-unreachable",
    );
    expect((await pull(second, mine, me)).bytes).toEqual(WASM);
  });
});
