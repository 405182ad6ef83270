/** Registries that are slow, replaced by a proxy, or repaired. */
import { chmodSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { beforeEach, describe, expect, it } from "vitest";

import { createRequestScope } from "../../src/common/request-scope.js";
import { registryError } from "../support/harness/registry/registry-auth.js";
import { openScope, pinned, tagged } from "./loading.js";
import {
  createRig,
  failureOf,
  pull,
  regcred,
  UNAVAILABLE,
  WASM,
} from "./pulling.js";

const LOGIN = { username: "u", password: "hunter2" };
const RECHECK_MS = 600_000;

let rig;
let registry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/** Returns a source for each way in which a step can name the module. */
function publish(at = registry, credentials = null) {
  const { manifestDigest } = at.addModule("a/b", { wasm: WASM, tag: "v1" });
  const location = `${at.authority}/a/b`;
  const byTag = tagged(`${location}:v1`, { credentials });
  return {
    digest: { ...pinned(location, manifestDigest), credentials },
    expectedDigest: { ...byTag, expectedDigest: manifestDigest },
    tag: byTag,
  };
}

const FORMS = ["digest", "expectedDigest", "tag"];

function outcomeOf(pulling) {
  return pulling.then(
    () => "pulled",
    ({ code }) => code,
  );
}

/** Caches a private module, and returns a function that pulls it again after `afterMs`. */
async function cachePrivateModule(form) {
  registry.requireBasic(LOGIN);
  const source = publish(registry, "regcred")[form];
  const loading = rig.loader();
  const login = regcred({ [registry.authority]: LOGIN });
  await pull(loading, source, login);
  return (afterMs = RECHECK_MS) => {
    loading.advance(afterMs);
    return outcomeOf(pull(loading, source, login));
  };
}

describe("a registry that needs more than 5 s to begin", () => {
  it("serves the platform, but not a tenant", async () => {
    async function attempt([part, form], tenant) {
      const slow = await rig.registry();
      slow.requireBearer(null);
      slow.intercept(async ({ hasAuthorization, path }) => {
        if (path.includes(part) && (hasAuthorization || part === "/token"))
          await delay(6_500);
        return "pass";
      });
      const loading = createRig().loader();
      return await outcomeOf(
        pull(loading, publish(slow)[form], undefined, openScope(tenant)),
      );
    }
    const cases = [
      ...FORMS.map((form) => ["/manifests/", form]),
      ["/blobs/", "digest"],
      ["/token", "digest"],
    ];

    const [platform, tenant] = await Promise.all(
      [null, "team-a"].map((who) =>
        Promise.all(cases.map((one) => attempt(one, who))),
      ),
    );

    expect(platform).toEqual(cases.map(() => "pulled"));
    expect(tenant).toEqual(cases.map(() => "registry-unreachable"));
  });

  it.each(FORMS)(
    "has a late manifest cached for the next call (%s)",
    async (form) => {
      const source = publish()[form];
      const loading = rig.loader();
      const scope = createRequestScope({ deadlineAtMs: Infinity });
      registry.intercept(({ path }) => {
        if (!path.includes("/manifests/")) return "pass";
        if (scope.cancelled) return UNAVAILABLE;
        scope.cancel();
        return "pass";
      });

      await failureOf(pull(loading, source, undefined, scope));

      await expect.poll(() => outcomeOf(pull(loading, source))).toBe("pulled");
    },
  );
});

describe.each(FORMS)("a cached private module (%s)", (form) => {
  const version = { "docker-distribution-api-version": "registry/2.0" };

  it.each([
    ["a plain 404", { status: 404, body: "404 page not found" }],
    ["a gateway's JSON 404", { status: 404, body: '{"message":"no Route"}' }],
    ["a maintenance page", { status: 200, body: "<html>Back soon</html>" }],
    ["a large page", { status: 200, body: "<html>".padEnd(300_000) }],
    [
      "a page with the registry's header",
      { status: 200, headers: version, body: "<html>" },
    ],
    ["a JSON status", { status: 200, body: '{"status":"maintenance"}' }],
  ])(
    "runs while every path returns %s, and in a later outage",
    async (_, response) => {
      const pullAgain = await cachePrivateModule(form);

      registry.intercept(() => response);
      expect(await pullAgain()).toBe("pulled");
      registry.intercept(() => UNAVAILABLE);
      expect(await pullAgain()).toBe("pulled");
    },
  );

  it.each([
    [
      "its own 404 on every path",
      () => registryError(404, "NAME_UNKNOWN"),
      "module-not-found",
    ],
    [
      "a plain 404 while /v2/ works",
      ({ path }) => (path === "/v2/" ? "pass" : { status: 404 }),
      "module-not-found",
    ],
    [
      "a 403 page on every path",
      () => ({ status: 403, body: "<html>" }),
      "registry-auth-failed",
    ],
  ])("stops when the registry returns %s", async (_, respond, code) => {
    const pullAgain = await cachePrivateModule(form);

    registry.intercept(respond);

    expect(await pullAgain()).toBe(code);
  });

  it("runs without waiting for the probe of a known outage, and stops once that is refused", async () => {
    const pullAgain = await cachePrivateModule(form);
    registry.intercept(() => UNAVAILABLE);
    await pullAgain();
    let respond;
    const response = new Promise((resolve) => (respond = resolve));
    registry.intercept(() => response);

    expect(await pullAgain()).toBe("pulled");
    respond(registryError(403, "DENIED"));

    // Had the call waited for the probe's timeout, that failure would be cached for 5 s.
    await expect
      .poll(() => pullAgain(0), { timeout: 4_000 })
      .toBe("registry-auth-failed");
  });
});

describe("a pull succeeds within a minute after", () => {
  async function expectRecovery(loading, source, repair) {
    await failureOf(pull(loading, source));
    repair();
    loading.advance(15_000);
    await outcomeOf(pull(loading, source));
    loading.advance(20_000);
    expect(await outcomeOf(pull(loading, source))).toBe("pulled");
  }

  it.each([403, 404])(
    "access is granted, although the old token still gets %d",
    async (status) => {
      registry.requireBearer(null, { tokenTtlSeconds: 3_600 });
      const withoutAccess = new Set();
      let isGranted = false;
      registry.intercept(({ headers: { authorization } }) => {
        if (authorization && !isGranted) withoutAccess.add(authorization);
        return withoutAccess.has(authorization)
          ? registryError(status, "DENIED")
          : "pass";
      });

      await expectRecovery(
        rig.loader(),
        publish().digest,
        () => (isGranted = true),
      );
    },
  );

  it("a credential helper's login is replaced", async () => {
    registry.requireBasic(LOGIN);
    const writeHelper = (Secret) =>
      rig.file(
        "docker-credential-test",
        `#!/bin/sh\nread -r _\necho '${JSON.stringify({ Username: "u", Secret })}'`,
      );
    const helper = writeHelper("hunter2-revoked");
    chmodSync(helper, 0o755);
    const loading = rig.loader({
      dockerConfigFile: rig.file("config.json", '{"credsStore":"test"}'),
      env: { PATH: dirname(helper) },
    });

    await expectRecovery(loading, publish().digest, () =>
      writeHelper(LOGIN.password),
    );
  });

  it("the module is copied to the mirror of a private registry", async () => {
    registry.requireBasic(LOGIN);
    const mirror = await rig.registry();
    const mirrors = new Map([[registry.authority, mirror.authority]]);

    await expectRecovery(rig.loader({ mirrors }), publish().digest, () =>
      publish(mirror),
    );
  });

  it.each(FORMS)("a damaged layer is repaired (%s)", async (form) => {
    let isDamaged = true;
    registry.intercept(({ path }) =>
      isDamaged && path.includes("/blobs/")
        ? { status: 200, body: "x" }
        : "pass",
    );

    await expectRecovery(
      rig.loader(),
      publish()[form],
      () => (isDamaged = false),
    );
  });
});
