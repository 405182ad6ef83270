import { beforeEach, describe, expect, it } from "vitest";

import type { ModuleSource } from "../../src/common/ports.js";
import type {
  ScriptedResponse,
  Reaction,
} from "../support/harness/registry/registry-exchange.js";
import type { ScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { atUrl, openScope, pinned, tagged } from "./loading.js";
import {
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  redirectResponse,
  UNAVAILABLE,
  WASM,
} from "./pulling.js";
import { sha256 } from "../support/digest.js";

let rig: Rig;
let registry: ScriptedRegistry;
let replicas = 0;
beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/** A loader with its own empty cache. */
function newReplica() {
  return rig.loader({ cacheDir: rig.directory(`replica-${(replicas += 1)}`) });
}

function publish() {
  const { manifestDigest } = registry.addModule("a/b", {
    wasm: WASM,
    tag: "v1",
  });
  const location = `${registry.authority}/a/b`;
  return {
    tag: tagged(`${location}:v1`),
    digest: pinned(location, manifestDigest),
    expecting: tagged(`${location}:v1`, { expectedDigest: manifestDigest }),
    url: atUrl(`${registry.url}/m.wasm`, sha256(WASM)),
  } satisfies Record<string, ModuleSource>;
}

const errorBody = (id: string) =>
  JSON.stringify({
    errors: [{ code: `E${id}`, message: `CorrelationId: ${id}` }],
  });
const withId = (status: number) => (id: string) => ({
  status,
  body: errorBody(id),
  headers: { "retry-after": `6${id}` },
});

/** Each entry creates a response that varies with `id`, a number of varying length. */
const FAILURES: Record<string, (id: string) => Reaction | Promise<Reaction>> = {
  "a 401": withId(401),
  "a 403": withId(403),
  "a 404": withId(404),
  "a 429": withId(429),
  "a 503": withId(503),
  "a login page": (id) => ({ status: 200, body: `<html>request ${id}</html>` }),
  "a truncated body": (id) => ({
    status: 200,
    headers: { "content-length": WASM.length },
    body: id,
    ending: "drop",
  }),
  "a refused redirect": (id) =>
    redirectResponse(`http://user:hunter2@127.0.0.1:1/${id}`),
  "a 401 from storage": () => redirectTo({ status: 401 }),
  "a 403 from storage": () => redirectTo({ status: 403 }),
  "other content from storage": (id) => redirectTo({ status: 200, body: id }),
  "a truncated body from storage": (id) =>
    redirectTo({
      status: 200,
      headers: { "content-length": WASM.length },
      body: id,
      ending: "drop",
    }),
};

/** Redirects to a new server, so the port differs each time. */
async function redirectTo(answer: ScriptedResponse): Promise<ScriptedResponse> {
  const storage = await rig.registry();
  storage.intercept(() => answer);
  return redirectResponse(`${storage.url}/blob?signature=hunter2`);
}

describe("loader: a failure has the same message on every call and replica", () => {
  describe.each([
    { name: "the manifest of a tag", kind: "tag", path: "/manifests/" },
    {
      name: "the manifest of a tag with expectedDigest",
      kind: "expecting",
      path: "/manifests/",
    },
    { name: "a pinned manifest", kind: "digest", path: "/manifests/" },
    { name: "a layer of a pinned image", kind: "digest", path: "/blobs/" },
    { name: "a module from a URL", kind: "url", path: "/m.wasm" },
  ] as const)("when fetching $name", ({ kind, path }) => {
    it.each(Object.entries(FAILURES))(
      "keeps the same message when the server responds with %s",
      async (_name, respond) => {
        const source = publish()[kind];
        let id = "1";
        registry.intercept((request) =>
          request.path.includes(path) ? respond(id) : "pass",
        );

        const first = await failureOf(pull(newReplica(), source));
        id = "234";
        const second = await failureOf(pull(newReplica(), source));

        expect(second.message).toBe(first.message);
      },
    );
  });

  it("puts the token server's request ID in the error detail, not the message", async () => {
    const { tag } = publish();
    registry.requireBearer(null);
    registry.intercept(({ path }) =>
      path === "/token" ? withId(401)("4711") : "pass",
    );

    const { message, detail } = await failureOf(pull(newReplica(), tag));

    expect(message).not.toContain("CorrelationId");
    expect(detail).toContain("CorrelationId: 4711");
  });

  it("keeps the same message when the circuit breaker opens", async () => {
    const { url } = publish();
    const replica = newReplica();
    await registry.stop();

    const first = await failureOf(pull(replica, url));
    replica.advance(2_000);
    // Use another digest, so that the cached failure of the first fetch is not reused.
    const second = await failureOf(
      pull(replica, { ...url, digest: sha256("other") }),
    );

    expect(second.detail).toContain("circuit breaker open");
    expect(second.message).toBe(first.message);
  });

  it("keeps the same message regardless of the age or presence of an earlier tag resolution", async () => {
    const { tag } = publish();
    const warm = newReplica();
    await pull(warm, tag);
    registry.intercept(() => UNAVAILABLE);
    warm.advance(2 * 3_600_000);

    const stale = await failureOf(pull(warm, tag));
    const cold = await failureOf(pull(newReplica(), tag));

    expect(stale.message).toBe(cold.message);
    expect(stale.detail).toContain("--max-tag-staleness");
  });

  it("does not reveal that another step's module is cached", async () => {
    const { digest } = publish();
    const login = { username: "alice", password: "hunter2" };
    registry.requireBasic(login);
    const warm = newReplica();
    await pull(
      warm,
      { ...digest, credentials: "regcred" },
      regcred({ [registry.authority]: login }),
    );
    registry.intercept(() => UNAVAILABLE);

    const cached = await failureOf(pull(warm, digest));
    const cold = await failureOf(pull(newReplica(), digest));

    expect(cached.code).toBe("access-unproven");
    expect(cached.message).toBe(cold.message);
  });

  it("keeps the same message for a reference pinned to a layer digest, whether or not its image's manifest is cached", async () => {
    const { digest } = publish();
    const warm = newReplica();
    await pull(warm, digest);
    const layer = pinned(digest.ref.location, sha256(WASM));

    const cached = await failureOf(pull(warm, layer));
    const cold = await failureOf(pull(newReplica(), layer));

    expect(cached.message).toBe(cold.message);
  });

  it("keeps the stale tag warning's text the same as the cached resolution ages", async () => {
    const { tag } = publish();
    const replica = newReplica();
    await pull(replica, tag);
    registry.intercept(() => UNAVAILABLE);
    const warningAfter = async (ms: number) => {
      replica.advance(ms);
      const context = { credentialOf: () => null, redirectPolicy: null };
      return (await replica.loader.resolve(tag, context, openScope())).warning;
    };

    const [first, second] = [
      await warningAfter(10_000),
      await warningAfter(60_000),
    ];

    expect(first?.text).toContain("which the tag last resolved to");
    expect(second?.text).toBe(first?.text);
    expect(second?.detail).not.toBe(first?.detail);
  });
});
