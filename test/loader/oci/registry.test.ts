import { beforeEach, describe, expect, it } from "vitest";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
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

describe("loader/oci/registry: the Accept header", () => {
  it.each(["pinned", "tagged"] as const)(
    "lists OCI and Docker manifests and indexes for a %s reference, because some registries otherwise return 404",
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
  it("is accepted up to 256 KiB", async () => {
    const source = padded(MAX_MANIFEST_BYTES);

    expect((await pull(rig.loader(), source)).bytes).toEqual(WASM);
  });

  it("is refused when Content-Length exceeds the limit", async () => {
    const error = await failureOf(
      pull(rig.loader(), padded(MAX_MANIFEST_BYTES + 1)),
    );

    expect(error.code).toBe("answer-too-large");
    expect(error.message).toMatch(/at most 262144 bytes$/u);
  });

  it("is aborted when an endless body exceeds the limit", async () => {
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

  /** Publishes a module whose OCI manifest is padded to this size. */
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
