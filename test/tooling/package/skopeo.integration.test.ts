import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import { labelsOf } from "../../../scripts/lib/xpkg/image.mjs";
import {
  imageArchive,
  readImageArchive,
} from "../../../scripts/lib/xpkg/image-archive.mjs";
import {
  ociLayout,
  writeLayout,
} from "../../../scripts/lib/xpkg/oci-layout.mjs";
import { checkXpkg } from "../../../scripts/lib/xpkg/check.mjs";
import { missingTool } from "../../support/tools.js";
import { smallImage } from "../scripts/xpkg-images.js";
import { tempDir } from "../../support/harness/workspace.js";
import { root } from "../../support/committed-files.js";

interface Inspected {
  readonly Digest: string;
  readonly Architecture: string;
  readonly Os: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly Layers: readonly string[];
}

/** Reads the output of scripts/build-xpkg.mjs with an independent tool. */
describe.skipIf(missingTool("skopeo"))("tooling/package/skopeo", () => {
  let dir: string;
  const pathTo = (name: string) => path.join(dir, name);

  beforeAll(() => {
    dir = tempDir();
    for (const name of ["amd64", "arm64"])
      writeFileSync(pathTo(`${name}.tar`), imageArchive(smallImage(name)));
    const amd64 = ["--image", pathTo("amd64.tar")];
    build(
      ...amd64,
      "--output",
      pathTo("f.xpkg"),
      "--oci-layout",
      pathTo("oci"),
    );
    build(
      ...amd64,
      "--image",
      pathTo("arm64.tar"),
      "--oci-layout",
      pathTo("both"),
    );
  });

  it("reads the package as a Docker archive", () => {
    const inspected = inspect(`docker-archive:${pathTo("f.xpkg")}`);

    expect(inspected).toMatchObject({ Architecture: "amd64", Os: "linux" });
    expect(inspected.Layers).toHaveLength(2);
    expect(packageLabels(inspected)).toHaveLength(1);
  });

  it("reads the package as an OCI layout, whose xpkg label has a layer's digest", () => {
    const inspected = inspect(`oci:${pathTo("oci")}`);

    const index = JSON.parse(
      readFileSync(path.join(pathTo("oci"), "index.json"), "utf8"),
    ) as { manifests: [{ digest: string }] };
    expect(inspected.Digest).toBe(index.manifests[0].digest);
    expect(packageLabels(inspected)).toEqual([inspected.Layers[1]]);
    expect(inspected.Labels["kept"]).toBe("yes");
  });

  it("copies the OCI layout with its annotation, label and digest unchanged", () => {
    const copy = pathTo("copy");
    skopeo("copy", `oci:${pathTo("oci")}`, `oci:${copy}`);

    expect(inspect(`oci:${copy}`).Digest).toBe(
      inspect(`oci:${pathTo("oci")}`).Digest,
    );
    const manifest = JSON.parse(
      skopeo("inspect", "--raw", `oci:${copy}`),
    ) as object;
    expect(manifest).toMatchObject({
      layers: [{}, { annotations: { "io.crossplane.xpkg": "base" } }],
    });
  });

  it.each(["amd64", "arm64"])(
    "selects %s from a multi-platform index",
    (name) => {
      const inspected = inspect(
        `oci:${pathTo("both")}`,
        "--override-arch",
        name,
        "--override-os",
        "linux",
      );

      expect(inspected.Architecture).toBe(name);
      expect(packageLabels(inspected)).toEqual([inspected.Layers[1]]);
    },
  );

  it("builds from an image archive that skopeo saved", () => {
    const image = smallImage();
    writeLayout(pathTo("image"), ociLayout([image]));
    const saved = pathTo("saved.tar");
    skopeo("copy", `oci:${pathTo("image")}`, `docker-archive:${saved}`);

    // skopeo decompresses the layers, and recompressing them gives the original digests.
    expect(readImageArchive(readFileSync(saved))).toEqual(image);
  });

  it("loses Crossplane's layer marker when it converts the archive, so the OCI layout is needed", () => {
    const converted = pathTo("converted");
    skopeo("copy", `docker-archive:${pathTo("f.xpkg")}`, `oci:${converted}`);

    // This is why the release writes both formats.
    expect(checkXpkg(converted)).not.toEqual([]);
  });

  function build(...args: string[]): void {
    const file = path.join(root, "scripts/build-xpkg.mjs");
    const { status, stderr } = spawnSync(process.execPath, [file, ...args], {
      encoding: "utf8",
    });
    if (status !== 0) throw new Error(stderr);
  }
});

function inspect(reference: string, ...flags: string[]): Inspected {
  return JSON.parse(skopeo(...flags, "inspect", reference)) as Inspected;
}

function packageLabels({ Labels }: Inspected): string[] {
  return Object.keys(labelsOf({ config: { Labels } }))
    .filter((name) => name.startsWith("io.crossplane.xpkg:"))
    .map((name) => name.slice("io.crossplane.xpkg:".length));
}

function skopeo(...args: string[]): string {
  // Debian's package has no policy.json when it is installed without recommended packages.
  const { status, stdout, stderr } = spawnSync(
    "skopeo",
    ["--insecure-policy", ...args],
    { encoding: "utf8" },
  );
  if (status !== 0) throw new Error(stderr);
  return stdout;
}
