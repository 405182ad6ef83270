import { beforeEach, describe, expect, it } from "vitest";
import type { Digest } from "../../../../src/common/ports.js";
import type { ScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { pinned } from "../../loading.js";
import { createRig, failureOf, pull, type Rig, WASM } from "../../pulling.js";
import { tar } from "../tar-writer.js";
import { sha256 } from "../../../support/digest.js";

const MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json";

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

describe("loader/oci/images/layer-access: a forged manifest with a wrong layer size", () => {
  const MANIFEST = '{"a":1}';

  it.each([
    { name: "a module", tarBytes: null, forgedLayer: "module" },
    {
      name: "a module in a tar layer",
      tarBytes: tar({ name: "fn.wasm", data: WASM }),
      forgedLayer: "module",
    },
    { name: "a module manifest", tarBytes: null, forgedLayer: "manifest" },
  ] as const)(
    "does not break the pull of $name through the correct manifest",
    async ({ tarBytes, forgedLayer }) => {
      const victim = registry.addModule("a/b", {
        wasm: WASM,
        manifest: MANIFEST,
        ...(tarBytes !== null && { tar: tarBytes }),
      });
      const forged = registry.addManifest(
        "a/b",
        withWrongSize(victim.manifestDigest),
      );
      const at = `${registry.authority}/a/b`;
      const loading = rig.loader();

      const failure = await failureOf(pull(loading, pinned(at, forged)));
      const { bytes, manifest } = await pull(
        loading,
        pinned(at, victim.manifestDigest),
      );

      expect(failure.code).toBe("answer-too-large");
      expect({ bytes, manifest }).toEqual({ bytes: WASM, manifest: MANIFEST });

      function withWrongSize(digest: Digest) {
        const image = JSON.parse(imageBytes(digest)) as {
          layers: { size: number }[];
        };
        const at = forgedLayer === "module" ? 0 : 1;
        const layers = image.layers.map((layer, i) =>
          i === at ? { ...layer, size: 1 } : layer,
        );
        return { ...image, layers };
      }

      function imageBytes(digest: Digest): string {
        const layer = (mediaType: string, content: Uint8Array | string) => ({
          mediaType,
          digest: sha256(content),
          size: Buffer.byteLength(content),
        });
        const image = {
          schemaVersion: 2,
          mediaType: MANIFEST_TYPE,
          config: layer("application/vnd.wasm.config.v0+json", "{}"),
          layers: [
            tarBytes === null
              ? layer("application/wasm", WASM)
              : layer("application/vnd.oci.image.layer.v1.tar", tarBytes),
            layer("application/vnd.wasmfn.manifest.v1+json", MANIFEST),
          ],
        };
        const text = JSON.stringify(image);
        expect(sha256(text)).toBe(digest);
        return text;
      }
    },
  );
});
