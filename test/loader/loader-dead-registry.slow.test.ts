import { beforeEach, describe, expect, it } from "vitest";
import type { Digest } from "../../src/common/ports.js";
import type { ScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { atUrl, openScope, pinned, type TestLoader } from "./loading.js";
import {
  requestKinds,
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  WASM,
} from "./pulling.js";
import { sha256 } from "../support/digest.js";

const LOGIN = { username: "u", password: "hunter2" };
const MANIFEST = '{"abi":1}';
const RECHECK_MS = 600_000;
const MINUTE_MS = 60_000;

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/**
 * Advances the clock by `afterMs`, then redirects a GET of a path ending in `end` to a response
 * that never finishes.
 */
function stall(loading: TestLoader, end: string, afterMs: number): void {
  registry.intercept(({ method, path }) => {
    if (path === "/slow") return { status: 200, body: "{", ending: "hang" };
    if (method !== "GET" || !path.endsWith(end)) return "pass";
    loading.advance(afterMs);
    return { status: 307, headers: { location: "/slow" } };
  });
}

describe("loader: a server that stalls", () => {
  it.each<{ name: string; publish: () => { source: Source; end: string } }>([
    {
      name: "an image layer",
      publish() {
        const { manifestDigest } = registry.addModule("a/b", {
          wasm: WASM,
          manifest: MANIFEST,
        });
        const source = pinned(`${registry.authority}/a/b`, manifestDigest);
        return { source, end: `/blobs/${sha256(MANIFEST)}` };
      },
    },
    {
      name: "a URL",
      publish() {
        registry.intercept(({ path }) =>
          path === "/m.wasm" ? { status: 200, body: WASM } : "pass",
        );
        const source = atUrl(`${registry.url}/m.wasm`, sha256(WASM), {
          href: `${registry.url}/m.json`,
          digest: sha256(MANIFEST),
        });
        return { source, end: "/m.json" };
      },
    },
  ])(
    "times out after 60 s in total when fetching a module manifest from $name",
    async ({ publish }) => {
      const { source, end } = publish();
      const loading = rig.loader();
      stall(loading, end, 59_500);

      const error = await failureOf(pull(loading, source));

      expect(error.code).toBe("registry-unreachable");
      expect(error.detail).toMatch(/not end within 0\.\d s/u);
    },
  );

  it.each([
    { name: "5 s for a tenant", tenant: "team-a", afterMs: 4_500 },
    { name: "30 s for the platform", tenant: null, afterMs: 29_500 },
  ])(
    "times out after $name in total when fetching a pinned OCI manifest",
    async ({ tenant, afterMs }) => {
      const { manifestDigest } = registry.addModule("a/b", { wasm: WASM });
      const loading = rig.loader();
      stall(loading, `/manifests/${manifestDigest}`, afterMs);

      const error = await failureOf(
        pull(
          loading,
          pinned(`${registry.authority}/a/b`, manifestDigest),
          undefined,
          openScope(tenant),
        ),
      );

      expect(error.code).toBe("registry-unreachable");
      expect(error.detail).toMatch(/not end within 0\.\d s/u);
    },
  );
});

describe("loader: an unavailable registry", () => {
  const credentialOf = () => regcred({ [registry.authority]: LOGIN });

  function publish(): { source: Source; digest: Digest } {
    registry.requireBasic(LOGIN);
    const { manifestDigest: digest } = registry.addModule("a/b", {
      wasm: WASM,
    });
    const source = {
      ...pinned(`${registry.authority}/a/b`, digest),
      credentials: "regcred",
    };
    return { source, digest };
  }

  it("rechecks a credential's access to cached content at most once a minute during the outage", async () => {
    const { source } = publish();
    const loading = rig.loader();
    await pull(loading, source, credentialOf());
    loading.advance(RECHECK_MS);
    registry.intercept(() => ({
      status: 503,
      headers: { "retry-after": 60 },
    }));
    const checks = () =>
      requestKinds(registry).filter((each) => each === "HEAD manifests").length;
    const warnings = () =>
      loading.lines.filter(({ level }) => level === "warn").length;

    for (const afterMs of [0, 30_000, 29_000]) {
      loading.advance(afterMs);
      expect((await pull(loading, source, credentialOf())).bytes).toEqual(WASM);
    }
    expect([checks(), warnings()]).toEqual([1, 1]);
    loading.advance(MINUTE_MS);
    await pull(loading, source, credentialOf());

    expect([checks(), warnings()]).toEqual([2, 2]);
  });

  it("fails fast for 5 s when a failed pull of a pinned image is repeated", async () => {
    const { source } = publish();
    const loading = rig.loader();
    let isDown = true;
    registry.intercept(() =>
      isDown ? { status: 503, headers: { "retry-after": 60 } } : "pass",
    );
    const tryPull = () => failureOf(pull(loading, source, credentialOf()));

    const errors = [await tryPull(), await tryPull()];
    expect(errors.map(({ code }) => code)).toEqual([
      "registry-unreachable",
      "registry-unreachable",
    ]);
    // The HEAD checks whether the digest belongs to a layer. The second call sends nothing.
    expect(requestKinds(registry)).toEqual(["GET manifests", "HEAD blobs"]);
    isDown = false;
    loading.advance(5_001);

    expect((await pull(loading, source, credentialOf())).bytes).toEqual(WASM);
  });

  it("fails fast for 5 s for all of the registry's repositories after a connection failure", async () => {
    const sources = ["a/b", "c/d"].map((repository) => {
      const { manifestDigest } = registry.addModule(repository, { wasm: WASM });
      return pinned(`${registry.authority}/${repository}`, manifestDigest);
    });
    const [first, second] = sources as [Source, Source];
    const loading = rig.loader();
    let isDown = true;
    registry.intercept(() => (isDown ? "drop" : "pass"));

    await failureOf(pull(loading, first));
    const before = registry.requests.length;
    const error = await failureOf(pull(loading, second));

    expect(before).toBeGreaterThan(0);
    expect(error.code).toBe("registry-unreachable");
    expect(error.detail).toMatch(/ s ago, retrying after 5 s$/u);
    expect(registry.requests).toHaveLength(before);
    isDown = false;
    loading.advance(5_001);
    expect((await pull(loading, second)).bytes).toEqual(WASM);
  });

  it("applies the response timeout, not the 10-minute download timeout, when a blob response never starts", async () => {
    const { manifestDigest } = registry.addModule("a/b", { wasm: WASM });
    registry.intercept(({ path }) =>
      path.includes("/blobs/") ? "hang" : "pass",
    );
    const source = pinned(`${registry.authority}/a/b`, manifestDigest);

    const error = await failureOf(
      pull(rig.loader({ resolveBudgetMs: 2_000 }), source),
    );

    expect(error.code).toBe("registry-unreachable");
    expect(error.message).toMatch(/: no response in time$/u);
    expect(error.detail).toBe("waited 2 s");
  });
});

type Source = Parameters<typeof pull>[1];
