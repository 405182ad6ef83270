import { beforeEach, describe, expect, it } from "vitest";
import type { ScriptedResponse } from "../../../support/harness/registry/registry-exchange.js";
import type { ScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { pinned } from "../../loading.js";
import {
  requestKinds,
  auth,
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  UNAVAILABLE,
  WASM,
} from "../../pulling.js";
import { sha256 } from "../../../support/digest.js";

const RECHECK_MS = 600_000;
/** Just past the 5 s for which failures are cached. */
const FAILURE_EXPIRY_MS = 5_001;
const OWNER = { username: "owner", password: "hunter2-right" };

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

describe("loader/oci/images: another server responds in place of the registry", () => {
  const page: ScriptedResponse = {
    status: 200,
    headers: { "content-type": "text/html" },
    body: "<html>back soon</html>",
  };
  const impostors = [
    {
      name: "a maintenance page on every path",
      respondTo: (): ScriptedResponse => page,
    },
    {
      name: "a redirect to a login page",
      respondTo: (path: string): ScriptedResponse =>
        path === "/login"
          ? page
          : { status: 302, headers: { location: "/login" } },
    },
    {
      name: "a page with an unrelated digest header",
      respondTo: (): ScriptedResponse => ({
        ...page,
        headers: { "docker-content-digest": sha256("another") },
      }),
    },
  ];

  it.each(impostors)(
    "$name neither renews access nor exposes a private module",
    async ({ respondTo }) => {
      const { source, owner } = privateModule();
      const loading = rig.loader();
      await pull(loading, { ...source, credentials: "regcred" }, owner);
      let isReplaced = true;
      registry.intercept(({ path }) => (isReplaced ? respondTo(path) : "pass"));
      loading.advance(RECHECK_MS);
      const before = requestKinds(registry).length;

      await pull(loading, { ...source, credentials: "regcred" }, owner);
      const anonymousError = await failureOf(pull(loading, source));

      expect(loading.lines.at(-1).message).toMatch(/^cannot re-verify access/u);
      expect(anonymousError.code).toBe("access-unproven");
      expect(requestKinds(registry).slice(before, before + 2)).toEqual([
        "HEAD manifests",
        "GET manifests",
      ]);
      isReplaced = false;
      loading.advance(FAILURE_EXPIRY_MS);
      expect((await failureOf(pull(loading, source))).code).toBe(
        "registry-auth-failed",
      );
      await loading.loader.close();
      registry.intercept(() => UNAVAILABLE);
      const restarted = rig.loader();
      restarted.advance(RECHECK_MS + FAILURE_EXPIRY_MS);
      expect((await failureOf(pull(restarted, source))).code).toBe(
        "access-unproven",
      );
    },
  );

  it("a successful anonymous HEAD renews access only for the caller that sent it", async () => {
    const { source, owner } = privateModule();
    const own = { ...source, credentials: "regcred" };
    const first = rig.loader();
    await pull(first, own, owner);
    await first.loader.close();
    registry.intercept(({ method }) =>
      method === "HEAD"
        ? {
            status: 200,
            headers: { "docker-content-digest": String(source.ref.digest) },
          }
        : "pass",
    );
    // The new loader has no cached authorization, so its first request is anonymous.
    const loading = rig.loader();
    loading.advance(RECHECK_MS);

    expect((await pull(loading, own, owner)).bytes).toEqual(WASM);

    expect(registry.requests.at(-1)).toMatchObject({
      method: "HEAD",
      hasAuthorization: false,
    });
    expect((await failureOf(pull(loading, source))).code).toBe(
      "registry-auth-failed",
    );
    registry.intercept(() => UNAVAILABLE);
    const restarted = rig.loader();
    restarted.advance(RECHECK_MS);
    expect((await failureOf(pull(restarted, source))).code).toBe(
      "access-unproven",
    );
  });

  it.each(impostors)(
    "$name does not give an attacker's repository access to a private layer",
    async ({ respondTo }) => {
      const { source, owner } = privateModule("a/private");
      const loading = rig.loader();
      await pull(loading, { ...source, credentials: "regcred" }, owner);
      // The attacker's manifest lists the private layer, but the repository does not have it.
      const forged = registry.addModule("evil/x", { wasm: WASM });
      let isReplaced = false;
      registry.intercept(({ path }) => {
        if (isReplaced) return respondTo(path);
        return path.startsWith("/v2/evil/x/blobs/") ? { status: 404 } : "pass";
      });
      const evil = pinned(
        `${registry.authority}/evil/x`,
        forged.manifestDigest,
      );
      expect((await failureOf(pull(loading, evil))).code).toBe(
        "module-not-found",
      );
      loading.advance(FAILURE_EXPIRY_MS);
      isReplaced = true;

      expect(await outcomeOf(pull(loading, evil))).toBe("refused");

      isReplaced = false;
      loading.advance(FAILURE_EXPIRY_MS);
      expect(await outcomeOf(pull(loading, evil))).toBe("refused");
      await loading.loader.close();
      const restarted = rig.loader();
      restarted.advance(2 * FAILURE_EXPIRY_MS);
      expect(await outcomeOf(pull(restarted, evil))).toBe("refused");
    },
  );

  /**
   * Publishes a module in a repository that only the owner may read. Other repositories are public.
   */
  function privateModule(repository = "a/b") {
    const { manifestDigest } = registry.addModule(repository, { wasm: WASM });
    const ownerAuthorization = `Basic ${auth(OWNER.username, OWNER.password)}`;
    registry.intercept(({ path, headers }) =>
      path.startsWith(`/v2/${repository}/`) &&
      headers.authorization !== ownerAuthorization
        ? { status: 401, headers: { "www-authenticate": 'Basic realm="r"' } }
        : "pass",
    );
    return {
      source: pinned(`${registry.authority}/${repository}`, manifestDigest),
      owner: regcred({ [registry.authority]: OWNER }),
    };
  }
});

async function outcomeOf(
  pulling: Promise<unknown>,
): Promise<"pulled" | "refused"> {
  return await pulling.then(
    () => "pulled" as const,
    () => "refused" as const,
  );
}
