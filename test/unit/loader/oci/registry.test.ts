import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { ScriptedRegistry } from "../../../support/scripted-registry.js";
import { pinned, tagged } from "../loading.js";
import {
  createRig,
  failureOf,
  imageOf,
  pull,
  type Rig,
  WASM,
} from "../pulling.js";

const MAX_MANIFEST_BYTES = 256 * 1024;

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

afterEach(() => rig.close());

describe("loader/oci/registry: what registries are asked for", () => {
  it.each(["pinned", "tagged"] as const)(
    "is a manifest or an index of OCI's or Docker's, for some say 404 to who does not accept what is there: %s",
    async (kind) => {
      const { manifestDigest } = registry.addModule("a/b", {
        wasm: WASM,
        tag: "v1",
      });
      const at = `${registry.authority}/a/b`;
      const sources = {
        pinned: pinned(at, manifestDigest),
        tagged: tagged(`${at}:v1`),
      };

      await pull(rig.loader(), sources[kind]);

      const accepted = registry.requests
        .filter(({ path }) => path.includes("/manifests/"))
        .map(({ headers }) => String(headers.accept).split(", ").toSorted());
      expect(accepted).toEqual([
        [
          "application/vnd.docker.distribution.manifest.list.v2+json",
          "application/vnd.docker.distribution.manifest.v2+json",
          "application/vnd.oci.image.index.v1+json",
          "application/vnd.oci.image.manifest.v1+json",
        ],
      ]);
    },
  );
});

describe("loader/oci/registry: a large manifest", () => {
  it("is taken up to 256 KiB", async () => {
    const source = padded(MAX_MANIFEST_BYTES);

    expect((await pull(rig.loader(), source)).bytes).toEqual(WASM);
  });

  it("is not begun when it says that it is larger", async () => {
    const error = await failureOf(
      pull(rig.loader(), padded(MAX_MANIFEST_BYTES + 1)),
    );

    expect(error.code).toBe("answer-too-large");
    expect(error.message).toMatch(
      /is too large, expected at most 262144 bytes$/u,
    );
  });

  it("is broken off when it does not say so, and has no end", async () => {
    const chunk = Buffer.alloc(64 * 1024, " ");
    const body = (async function* () {
      for (;;) yield await Promise.resolve(chunk);
    })();
    registry.intercept(() => ({ status: 200, body }));

    const error = await failureOf(
      pull(rig.loader(), tagged(`${registry.authority}/a/b:v1`)),
    );

    expect(error.code).toBe("answer-too-large");
    expect(error.message).toMatch(/at most 262144 bytes$/u);
  });

  /** A module whose manifest has so many bytes. */
  function padded(bytes: number) {
    const image = imageOf(WASM, registry);
    const missing = bytes - Buffer.byteLength(image);
    const digest = registry.addManifest(
      "a/b",
      Buffer.from(`${image}${" ".repeat(missing)}`),
    );
    return pinned(`${registry.authority}/a/b`, digest);
  }
});
