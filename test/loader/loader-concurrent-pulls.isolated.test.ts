import type * as fsPromises from "node:fs/promises";
import { constants } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it, vi } from "vitest";
import type { ScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { pinned, tagged } from "./loading.js";
import { addImageOf, packed } from "./one-layer.js";
import {
  requestKinds,
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  WASM,
} from "./pulling.js";

/** The parent directory of each created file, in order. */
const createdIn = vi.hoisted((): string[] => []);

vi.mock("node:fs/promises", async (original) => {
  const real = await original<typeof fsPromises>();
  const open: typeof real.open = async (filePath, flags, mode) => {
    if (typeof flags === "number" && (flags & constants.O_CREAT) !== 0)
      createdIn.push(path.basename(path.dirname(String(filePath))));
    return await real.open(filePath, flags, mode);
  };
  return { ...real, open };
});

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
  createdIn.length = 0;
});

const credentialFor = (username: string, password = "hunter2") =>
  regcred({ [registry.authority]: { username, password } });

/** Responds with a Basic challenge unless `isValid` accepts the Authorization header. */
function requireLogin(isValid: (authorization: string) => boolean): void {
  registry.intercept(({ headers }) =>
    isValid(String(headers.authorization))
      ? "pass"
      : { status: 401, headers: { "www-authenticate": 'Basic realm="r"' } },
  );
}

describe("loader: concurrent pulls", () => {
  it("download and unpack a layer only once", async () => {
    const digest = addImageOf(packed(WASM), registry);
    const source = pinned(`${registry.authority}/a/b`, digest);
    const loading = rig.loader();

    const pulled = await Promise.all(
      Array.from({ length: 100 }, () => pull(loading, source)),
    );

    for (const { bytes } of pulled) expect(bytes).toEqual(WASM);
    expect(requestKinds(registry)).toEqual(["GET manifests", "GET blobs"]);
    // One file for the layer and one for the module inside it.
    expect(createdIn.filter((directory) => directory === "blobs")).toHaveLength(
      2,
    );
  });

  it("check access once per credential", async () => {
    const { manifestDigest } = registry.addModule("a/b", { wasm: WASM });
    const source = {
      ...pinned(`${registry.authority}/a/b`, manifestDigest),
      credentials: "regcred",
    };
    requireLogin((authorization) => authorization.startsWith("Basic "));
    const loading = rig.loader();
    await pull(loading, source, credentialFor("alice"));
    const before = registry.requests.length;

    const pulled = await Promise.all(
      Array.from({ length: 20 }, () =>
        pull(loading, source, credentialFor("bob")),
      ),
    );

    for (const { bytes } of pulled) expect(bytes).toEqual(WASM);
    // One anonymous and one authenticated manifest request. A HEAD is enough for the blob, because
    // this registry has already served it.
    expect(requestKinds(registry).slice(before)).toEqual([
      "GET manifests",
      "GET manifests",
      "HEAD blobs",
    ]);
  });

  it("do not share a tag resolution between credentials", async () => {
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    const source = tagged(`${registry.authority}/a/b:v1`, {
      credentials: "regcred",
    });
    const good = `Basic ${btoa("alice:hunter2")}`;
    requireLogin((authorization) => authorization === good);
    const loading = rig.loader();

    const [alice, mallory] = await Promise.all([
      pull(loading, source, credentialFor("alice")),
      failureOf(pull(loading, source, credentialFor("mallory"))),
    ]);

    expect(alice.bytes).toEqual(WASM);
    expect(mallory.code).toBe("registry-auth-failed");
    expect(mallory.message).not.toContain("sha256:");
    // Mallory's pull was refused during tag resolution, before any blob request.
    const blobs = requestKinds(registry).filter((each) =>
      each.endsWith(" blobs"),
    );
    expect(blobs).toEqual(["GET blobs"]);
  });

  it("do not share a layer download between credentials", async () => {
    const { manifestDigest } = registry.addModule("a/b", { wasm: WASM });
    const source = {
      ...pinned(`${registry.authority}/a/b`, manifestDigest),
      credentials: "regcred",
    };
    const good = `Basic ${btoa("alice:hunter2")}`;
    // The OCI manifest is public. Only Alice may pull the layer, and her download ends after Mallory's.
    let hasMalloryFailed = false;
    registry.intercept(async ({ headers, path: requestPath }) => {
      if (!requestPath.includes("/blobs/")) return "pass";
      if (headers.authorization === good) {
        await vi.waitUntil(() => hasMalloryFailed);
        return "pass";
      }
      return {
        status: 401,
        headers: { "www-authenticate": 'Basic realm="r"' },
      };
    });
    const loading = rig.loader();

    const [alice, mallory] = await Promise.all([
      pull(loading, source, credentialFor("alice")),
      failureOf(pull(loading, source, credentialFor("mallory"))).finally(
        () => (hasMalloryFailed = true),
      ),
    ]);

    expect(alice.bytes).toEqual(WASM);
    expect(mallory.code).toBe("registry-auth-failed");
  });
});
