import { gzipSync } from "node:zlib";
import { beforeEach, describe, expect, it } from "vitest";
import { textWithDetail } from "../../../../src/loader/error.js";
import type { Digest } from "../../../../src/common/ports.js";
import type { ScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { pinned, tagged } from "../../loading.js";
import { tar, type WrittenEntry } from "../tar-writer.js";
import {
  requestKinds,
  createRig,
  failureOf,
  pull,
  type Rig,
  WASM,
} from "../../pulling.js";

const LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip";
const FN: WrittenEntry = { name: "fn.wasm", data: WASM };
const OLD: WrittenEntry = { name: "fn.wasm", data: "\0asm old" };
const LICENSE: WrittenEntry = { name: "LICENSE", data: "free\n" };
const FOLDER: WrittenEntry = { name: "app/", typeflag: "5" };

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

describe("loader/oci/images/image-files: an image built from a Dockerfile", () => {
  it.each([
    { name: "COPY LICENSE /, COPY fn.wasm /", layers: [[LICENSE], [FN]] },
    { name: "COPY fn.wasm /, COPY LICENSE /", layers: [[FN], [LICENSE]] },
    { name: "fn.wasm copied twice", layers: [[OLD], [FN], []] },
    {
      name: "WORKDIR /app, COPY fn.wasm .",
      layers: [[FOLDER], [{ ...FN, name: "app/fn.wasm" }]],
    },
    {
      name: "fn.wasm in both the root and a subdirectory",
      layers: [[FN], [{ ...OLD, name: "app/fn.wasm" }]],
    },
  ])("finds the module: $name", async ({ layers }) => {
    const source = image(layers);

    expect((await pull(rig.loader(), source)).bytes).toEqual(WASM);
  });

  it("downloads its layers only once, even across a restart", async () => {
    const source = image([[LICENSE], [FN], [FOLDER]]);
    const loading = rig.loader();
    await pull(loading, source);
    await pull(loading, source);
    await registry.stop();

    expect((await pull(rig.loader(), source)).bytes).toEqual(WASM);
    expect(requestKinds(registry)).toEqual([
      "GET manifests",
      "GET blobs",
      "GET blobs",
    ]);
  });

  it.each([
    {
      name: "no file named fn.wasm",
      layers: [[LICENSE], [{ ...FN, name: "greeter.wasm" }]],
      want: 'none of the 2 layers has a module: expected a regular file fn.wasm or ./fn.wasm or /fn.wasm, got "greeter.wasm", "LICENSE"',
    },
    {
      name: "a module that a later layer deletes",
      layers: [[FN], [{ name: ".wh.fn.wasm" }]],
      want: 'got ".wh.fn.wasm"',
    },
    {
      name: "two modules in subdirectories",
      layers: [[{ ...FN, name: "a/fn.wasm" }], [{ ...FN, name: "b/fn.wasm" }]],
      want: 'got "b/fn.wasm", "a/fn.wasm"',
    },
  ])("is refused with $name", async ({ layers, want }) => {
    const error = await failureOf(pull(rig.loader(), image(layers)));

    expect(error.code).toBe("artifact-invalid");
    expect(error.message).toContain(want);
  });

  it("explains the error when the module's digest is pinned instead of the image's", async () => {
    const ref = `${registry.authority}/a/b`;
    const source = image([[LICENSE], [FN]], "v1");
    const loading = rig.loader();
    const { digest, manifestDigest } = await pull(loading, source);
    const messageOf = async (wrong: Parameters<typeof pull>[1]) =>
      textWithDetail(await failureOf(pull(loading, wrong)));

    expect(await messageOf(pinned(ref, digest))).toMatch(
      `; ${digest} is the digest of the module's file in the manifest ${manifestDigest}`,
    );
    expect(
      await messageOf(tagged(`${ref}:v1`, { expectedDigest: digest })),
    ).toMatch(
      `resolves to ${manifestDigest}, module.oci.expectedDigest is ${digest} (that is the digest of the module's file`,
    );
  });

  it("applies the decompression limit to all layers together", async () => {
    const large = { name: "large", data: Buffer.alloc(300_000) };
    const loading = rig.loader({ maxModuleBytes: 65_536 });

    const error = await failureOf(
      pull(loading, image([[FN], [large], [large]])),
    );

    expect(error.message).toContain("at most 222720 are read");
  });
});

function image(layers: readonly (readonly WrittenEntry[])[], tag?: string) {
  const config = Buffer.from("{}");
  const manifest = {
    schemaVersion: 2,
    mediaType: "application/vnd.docker.distribution.manifest.v2+json",
    config: {
      mediaType: "application/vnd.docker.container.image.v1+json",
      digest: registry.addBlob(config),
      size: config.length,
    },
    layers: layers.map((entries) => {
      const bytes = gzipSync(tar(...entries));
      return {
        mediaType: LAYER,
        digest: registry.addBlob(bytes),
        size: bytes.length,
      };
    }),
  };
  const digest: Digest = registry.addManifest("a/b", manifest, tag);
  return pinned(`${registry.authority}/a/b`, digest);
}
