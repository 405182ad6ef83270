/** Which responses are outages, and how late responses are recorded. */
import { setTimeout as delay } from "node:timers/promises";

import { beforeEach, describe, expect, it } from "vitest";

import { registryError } from "../../support/harness/registry/registry-auth.js";
import { openScope, pinned, tagged } from "../loading.js";
import { createGate } from "../oci/tag-world.js";
import {
  createRig,
  filesIn,
  pull,
  regcred,
  UNAVAILABLE,
  WASM,
} from "../pulling.js";

const LOGIN = { username: "u", password: "hunter2" };
const RECHECK_MS = 600_000;
const DAY_MS = 86_400_000;
const NO_ROUTE = { status: 404, body: "404 page not found\n" };
const PAGE = { status: 200, body: "<html>Back soon</html>" };
const STATUS_OK = { status: 200, body: '{"status":"ok"}' };
const DENIED = registryError(403, "DENIED");

let rig;
let registry;
let loading;
let respond;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
  loading = rig.loader();
  respond = () => "pass";
  registry.intercept((request) => respond(request));
});

function publish(at = registry) {
  return at.addModule("a/b", { wasm: WASM, tag: "v1" }).manifestDigest;
}

/** Caches a private module, and returns a function that pulls it again after `afterMs`. */
async function cacheModule(form, digest = publish()) {
  registry.requireBearer(LOGIN);
  const location = `${registry.authority}/a/b`;
  const source = {
    ...(form === "digest"
      ? pinned(location, digest)
      : tagged(`${location}:v1`)),
    expectedDigest: form === "expectedDigest" ? digest : null,
    credentials: "regcred",
  };
  const login = regcred({ [registry.authority]: LOGIN });
  await pull(loading, source, login);
  return (afterMs = RECHECK_MS, tenant = null) => {
    loading.advance(afterMs);
    return pull(loading, source, login, openScope(tenant)).then(
      () => "pulled",
      ({ code }) => code,
    );
  };
}

describe("a cached module whose token server returns", () => {
  it.each([
    ["a proxy's 404", "pulled", NO_ROUTE, NO_ROUTE],
    ["a maintenance page", "pulled", PAGE, PAGE],
    ["a large page", "pulled", { ...PAGE, body: "<p>".padEnd(99_000) }, PAGE],
    [
      "a 404 for this scope only",
      "registry-refused",
      NO_ROUTE,
      { status: 401 },
    ],
    [
      "its own 404",
      "registry-refused",
      { status: 404, body: '{"message":"unknown"}' },
      NO_ROUTE,
    ],
    ["a 403 page", "registry-auth-failed", { ...PAGE, status: 403 }, PAGE],
  ])(
    "%s is %s, which lasts through an outage",
    async (_, want, token, base) => {
      const pullAgain = await cacheModule("digest");
      respond = ({ path, hasAuthorization }) => {
        if (path !== "/token") return "pass";
        return hasAuthorization ? token : base;
      };

      expect(await pullAgain()).toBe(want);
      respond = () => UNAVAILABLE;
      expect(await pullAgain()).toBe(
        want === "pulled" ? want : "access-unproven",
      );
    },
  );
});

describe("a cached tag with", () => {
  const notice = (id) => ({ status: 200, body: `Maintenance, request ${id}` });
  const json = (path) => ({
    status: 200,
    body: JSON.stringify({ status: "maintenance", path }),
  });

  it.each([
    ["a 404, and JSON at /v2/", "module-not-found", { status: 404 }, STATUS_OK],
    ["a 404, and a page at /v2/", "module-not-found", NO_ROUTE, PAGE],
    ["a 404, and 400 at /v2/", "module-not-found", NO_ROUTE, { status: 400 }],
    [
      "a truncated 404",
      "module-not-found",
      { ...NO_ROUTE, ending: "drop" },
      STATUS_OK,
    ],
    ["a page, and JSON at /v2/", "artifact-invalid", PAGE, STATUS_OK],
    ["a 404, and 503 at /v2/", "pulled", NO_ROUTE, UNAVAILABLE],
    ["a notice with a request ID", "pulled", notice("Zx"), notice("qR9")],
    [
      "JSON with the path",
      "pulled",
      json("/v2/a/b/manifests/v1"),
      json("/v2/"),
    ],
    ["other JSON than /v2/", "artifact-invalid", json("/"), STATUS_OK],
    [
      "an indented page",
      "pulled",
      { ...PAGE, body: "<p>".padStart(99).padEnd(9_000) },
      PAGE,
    ],
  ])("%s is %s", async (_, want, manifest, base) => {
    const pullAgain = await cacheModule("tag");
    respond = ({ method, path }) => {
      if (method === "HEAD") return { status: manifest.status };
      return path === "/v2/" ? base : manifest;
    };

    expect(await pullAgain()).toBe(want);
  });
});

it("pulls a blob from the upstream registry when a maintenance page replaces the mirror", async () => {
  const mirror = await rig.registry();
  publish(mirror);
  mirror.intercept(({ path }) =>
    path.includes("/manifests/") ? "pass" : PAGE,
  );
  const mirrors = new Map([[registry.authority, mirror.authority]]);
  const source = pinned(`${registry.authority}/a/b`, publish());

  expect((await pull(rig.loader({ mirrors }), source)).bytes).toEqual(WASM);
});

it("keeps access to an index's image for 7 days after the tag last resolved", async () => {
  const index = {
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.index.v1+json",
    manifests: [{ digest: publish() }],
  };
  const pullAgain = await cacheModule(
    "expectedDigest",
    registry.addManifest("a/b", index, "v1"),
  );
  await pullAgain(6 * DAY_MS);
  respond = () => UNAVAILABLE;

  expect(await pullAgain(2 * DAY_MS)).toBe("pulled");
});

it("ends a known outage when a call without a fallback gets a response", async () => {
  const source = tagged(`${registry.authority}/a/b:v1`);
  await pull(loading, { ...source, expectedDigest: publish() });
  respond = () => UNAVAILABLE;
  await pull(loading, { ...source, expectedDigest: publish() });
  respond = () => "pass";
  await pull(loading, source);

  respond = () => DENIED;

  await expect(pull(loading, source)).rejects.toMatchObject({
    code: "registry-auth-failed",
  });
});

describe("a response that arrives after its caller has stopped waiting", () => {
  /** Responds to the probe of an outage after its call, and waits until `directory` has changed. */
  async function respondLate(pullAgain, directory, response) {
    const records = async () =>
      [...(await filesIn(`${rig.cacheDir}/${directory}`))].filter(([name]) =>
        /^[\da-f]{64}(?:\.json)?$/u.test(name),
      );
    respond = () => UNAVAILABLE;
    await pullAgain();
    const before = await records();
    const gate = createGate();
    respond = (request) => gate.pass().then(() => response(request));
    expect(await pullAgain()).toBe("pulled");
    gate.open();
    await expect.poll(records).not.toEqual(before);
    respond = () => UNAVAILABLE;
  }

  it.each(["digest", "expectedDigest", "tag"])(
    "stops the module in the next outage if it is a refusal (%s)",
    async (form) => {
      const pullAgain = await cacheModule(form);

      await respondLate(pullAgain, "access", () => DENIED);

      expect(await pullAgain()).not.toBe("pulled");
    },
  );

  it("is recorded if the refused HEAD and GET together take over 5 s", async () => {
    const pullAgain = await cacheModule("tag");

    await respondLate(pullAgain, "access", ({ method }) => {
      if (method === "HEAD") loading.advance(5_001);
      return DENIED;
    });

    expect(await pullAgain()).not.toBe("pulled");
  });

  it("does not end the probing if it took longer than a call would wait", async () => {
    const pullAgain = await cacheModule("tag");
    await respondLate(pullAgain, "refs", ({ method }) => {
      if (method === "HEAD") loading.advance(6_000);
      return "pass";
    });

    // A call that waited for this response would fail.
    respond = () => delay(1_000, DENIED);

    expect(await pullAgain()).toBe("pulled");
  });

  it("renews the tag's last known digest if it is a success", async () => {
    const pullAgain = await cacheModule("tag");

    await respondLate(pullAgain, "refs", () => "pass");

    expect(await pullAgain(5 * RECHECK_MS)).toBe("pulled");
  });
});

describe.each(["digest", "tag"])("responses out of order (%s)", (form) => {
  it.each([
    ["an earlier success does not undo a refusal", "pass", DENIED],
    ["an earlier refusal does not undo a success", DENIED, "pass"],
  ])("%s", async (_, earlier, later) => {
    const pullAgain = await cacheModule(form);
    // Without a fallback, the platform and a tenant send separate requests.
    respond = () => DENIED;
    await pullAgain();
    const gate = createGate();
    respond = () => gate.pass().then(() => earlier);
    const first = pullAgain();
    await gate.reached;
    respond = () => later;
    await pullAgain(0, "team-a");
    respond = () => earlier;
    gate.open();
    await first;

    respond = () => UNAVAILABLE;
    expect((await pullAgain()) === "pulled").toBe(later === "pass");
  });
});
