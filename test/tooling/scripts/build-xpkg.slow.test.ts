import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { parseAllDocuments } from "yaml";
import { beforeEach, describe, expect, it } from "vitest";

import { checkXpkg } from "../../../scripts/lib/xpkg/check.mjs";
import {
  digestOf,
  type Image,
  labelsOf,
} from "../../../scripts/lib/xpkg/image.mjs";
import {
  filesIn,
  imageArchive,
  readImageArchive,
} from "../../../scripts/lib/xpkg/image-archive.mjs";
import { packageStream } from "../../../scripts/lib/xpkg/package-stream.mjs";
import { readTar } from "../../../scripts/lib/xpkg/tar-reader.mjs";
import { tarOf } from "../../../scripts/lib/xpkg/tar-writer.mjs";
import { smallImage, smallPackage } from "./xpkg-images.js";
import { tempDir } from "../../support/harness/workspace.js";
import { root } from "../../support/committed-files.js";

let scratch: string;

beforeEach(() => {
  scratch = tempDir();
});

describe("scripts/build-xpkg", () => {
  it("builds a reproducible archive and OCI layout that share blobs and pass check-xpkg", () => {
    const image = save("image.tar", smallImage());

    const builds = ["a", "b"].map((name) => {
      const output = path.join(scratch, `${name}.xpkg`);
      const layout = path.join(scratch, `${name}-oci`);
      expect(
        script(
          "build-xpkg",
          "--image",
          image,
          "--output",
          output,
          "--oci-layout",
          layout,
        ),
      ).toEqual({ code: 0, output: "" });
      return { output, layout };
    });
    const [first, second] = builds;

    expect(readFileSync(first?.output ?? "")).toEqual(
      readFileSync(second?.output ?? ""),
    );
    expect(treeOf(first?.layout ?? "")).toEqual(treeOf(second?.layout ?? ""));
    const archived = [...filesIn(readFileSync(first?.output ?? "")).values()];
    const stored = [...treeOf(first?.layout ?? "").values()];
    const shared = archived
      .map((bytes) => digestOf(bytes))
      .filter((digest) => stored.includes(digest));
    // The config, the image's layer and the package layer.
    expect(shared).toHaveLength(3);
    expect(
      script("check-xpkg", first?.output ?? "", first?.layout ?? ""),
    ).toEqual({
      code: 0,
      output: `${first?.output ?? ""}: is a good package\n${first?.layout ?? ""}: is a good package\n`,
    });
  });

  it("builds one archive per architecture and a multi-platform index", () => {
    const images = ["arm64", "amd64"].flatMap((name) => [
      "--image",
      save(`${name}.tar`, smallImage(name)),
    ]);
    const layout = path.join(scratch, "oci");

    const { code } = script(
      "build-xpkg",
      ...images,
      "--output",
      path.join(scratch, "f.xpkg"),
      "--oci-layout",
      layout,
    );

    expect(code).toBe(0);
    const archives = ["f-amd64.xpkg", "f-arm64.xpkg"].map((name) =>
      path.join(scratch, name),
    );
    for (const target of [...archives, layout]) {
      expect(checkXpkg(target)).toEqual([]);
    }
    const [top] = manifestsIn(readFileSync(path.join(layout, "index.json")));
    const index = readFileSync(
      path.join(layout, "blobs/sha256", top?.digest.slice(7) ?? ""),
    );
    expect(manifestsIn(index).map(({ platform }) => platform)).toEqual([
      { architecture: "arm64", os: "linux" },
      { architecture: "amd64", os: "linux" },
    ]);
  });

  it("adds only the package layer, its label and a history entry", () => {
    const image = smallImage();
    image.config["history"] = [{ created_by: "before" }];
    const file = save("image.tar", image);
    const output = path.join(scratch, "f.xpkg");

    script("build-xpkg", "--image", file, "--output", output);

    const built = readImageArchive(readFileSync(output));
    const added = built.layers.at(-1);
    expect(built.layers.slice(0, -1)).toEqual(image.layers);
    expect(labelsOf(built.config)).toEqual({
      kept: "yes",
      [`io.crossplane.xpkg:${added?.digest ?? ""}`]: "base",
    });
    expect(built.config).toMatchObject({
      architecture: "amd64",
      os: "linux",
      config: { Entrypoint: ["/nodejs/bin/node"] },
      history: [{ created_by: "before" }, { created_by: "build-xpkg" }],
    });
    const entries = readTar(gunzipSync(added?.gzip ?? ""));
    expect(
      entries.map(({ path: name, mode, kind }) => ({ name, mode, kind })),
    ).toEqual([{ name: "package.yaml", mode: 0o644, kind: "file" }]);
  });

  it("labels the image with the compressed layer's digest", () => {
    const image = smallPackage();
    const [label] = Object.keys(labelsOf(image.config)).filter((name) =>
      name.startsWith("io.crossplane.xpkg:"),
    );

    expect(label).toBe(
      `io.crossplane.xpkg:${digestOf(image.layers.at(-1)?.gzip ?? Buffer.alloc(0))}`,
    );
  });

  it("writes gzip headers without a timestamp or OS", () => {
    for (const { gzip } of smallPackage().layers) {
      expect(gzip.subarray(0, 4)).toEqual(Buffer.from([0x1f, 0x8b, 8, 0]));
      expect(gzip.subarray(4, 8)).toEqual(Buffer.alloc(4));
      expect(gzip[9]).toBe(255);
    }
  });

  it.each([
    { name: "no image", args: ["--output", "x"], want: /^--image is missing/ },
    {
      name: "no output",
      args: ["--image", "x"],
      want: /^--output and --oci-layout are both missing/,
    },
    {
      name: "an unknown flag",
      args: ["--imgae", "x"],
      want: /^Unknown option '--imgae'/,
    },
  ])("prints the usage for $name", ({ args, want }) => {
    const { code, output } = script("build-xpkg", ...args);

    expect(code).toBe(2);
    expect(output).toMatch(want);
    expect(output).toContain("usage: node scripts/build-xpkg.mjs ");
  });

  it.each([
    {
      name: "two images for one architecture",
      args: () => {
        const file = save("image.tar", smallImage());
        return ["--image", file, "--image", file];
      },
      want: () =>
        `--image: there are two images for amd64: ${scratch}/image.tar and ${scratch}/image.tar\n`,
    },
    {
      name: "an image that is already a package",
      args: () => ["--image", save("image.tar", smallPackage())],
      want: () =>
        `--image ${scratch}/image.tar: the image is already a Crossplane package\n`,
    },
    {
      name: "a missing image file",
      args: () => ["--image", "/nowhere"],
      want: () => "--image: cannot read /nowhere: ENOENT\n",
    },
    {
      name: "a truncated file",
      args: () => {
        const file = save("image.tar", smallImage());
        truncateSync(file, 700);
        return ["--image", save("good.tar", smallImage()), "--image", file];
      },
      want: () =>
        `--image ${scratch}/image.tar: the tar archive is truncated\n`,
    },
    {
      name: "no package directory",
      args: () => ["--image", "/nowhere", "--package", "/nonexist"],
      want: () => "--package: cannot read /nonexist: ENOENT\n",
    },
    {
      name: "a package directory without crossplane.yaml",
      args: () => ["--image", "/nowhere", "--package", scratch],
      want: () => `--package: cannot read ${scratch}/crossplane.yaml: ENOENT\n`,
    },
    {
      name: "a package directory that Crossplane would refuse",
      args: () => {
        writeFileSync(path.join(scratch, "crossplane.yaml"), "kind: Provider");
        const file = save("image.tar", smallImage());
        return ["--image", file, "--package", scratch];
      },
      want: () =>
        '--package: the package must begin with one Function of meta.pkg.crossplane.io/v1, got "Provider" of nothing\n',
    },
    {
      name: "a layout directory that is not empty",
      args: () => {
        const file = save("image.tar", smallImage());
        mkdirSync(path.join(scratch, "full/of"), { recursive: true });
        return ["--image", file, "--oci-layout", path.join(scratch, "full")];
      },
      want: () =>
        `--oci-layout: ${scratch}/full is not empty: expected a new directory\n`,
    },
    {
      name: "a layout directory that is a file",
      args: () => {
        const file = save("image.tar", smallImage());
        return ["--image", file, "--oci-layout", file];
      },
      want: () => `--oci-layout: cannot read ${scratch}/image.tar: ENOTDIR\n`,
    },
    {
      name: "a layout directory that cannot be created",
      args: () => {
        const file = save("image.tar", smallImage());
        return ["--image", file, "--oci-layout", "/proc/x/y"];
      },
      want: () => "--oci-layout: cannot make /proc/x/y: ENOENT\n",
    },
  ])("refuses $name, and writes nothing", ({ args, want }) => {
    const given = args();
    const { code, output } = script(
      "build-xpkg",
      ...given,
      "--output",
      path.join(dist(), "out.xpkg"),
    );

    expect({ code, output }).toEqual({ code: 1, output: want() });
    expect(readdirSync(dist())).toEqual([]);
  });

  it.each([
    {
      name: "a path in a missing directory",
      output: () => "/nonexist/x",
      want: () => "--output: cannot write /nonexist/x: ENOENT\n",
    },
    {
      name: "a directory",
      output: () => dist(),
      want: () => `--output: cannot write ${dist()}: EISDIR\n`,
    },
  ])("refuses $name as --output", ({ output, want }) => {
    const image = save("image.tar", smallImage());

    expect(
      script("build-xpkg", "--image", image, "--output", output()),
    ).toEqual({ code: 1, output: want() });
  });

  it("refuses an --output inside --oci-layout", () => {
    const image = save("image.tar", smallImage());
    const file = path.join(dist(), "f.xpkg");

    const { code, output } = script(
      "build-xpkg",
      "--image",
      image,
      "--output",
      file,
      "--oci-layout",
      dist(),
    );

    expect(code).toBe(2);
    expect(output).toMatch(`--output: ${file} would lie in --oci-layout\n`);
    expect(readdirSync(dist())).toEqual([]);
  });
});

describe("scripts/build-image", () => {
  it.each([
    {
      name: "--output in a missing directory, before reading --base",
      args: ["--output", "/nonexist/x", "--base", "/nowhere"],
      want: "--output: cannot write /nonexist/x: ENOENT\n",
    },
    {
      name: "a missing --base",
      args: ["--output", "/tmp/never-written.tar", "--base", "/nowhere"],
      want: "--base: cannot read /nowhere: ENOENT\n",
    },
  ])("refuses $name", ({ args, want }) => {
    expect(script("build-image", ...args)).toEqual({ code: 1, output: want });
  });
});

describe("scripts/lib/xpkg/command", () => {
  it.each(
    ["build-image", "build-xpkg", "check-xpkg"].flatMap((name) => [
      { name, args: ["--help"] },
      { name, args: ["-h"] },
      { name, args: ["--imgae", "x", "--help"] },
    ]),
  )("$name only prints the usage for the arguments $args", ({ name, args }) => {
    expect(script(name, ...args)).toEqual({
      code: 0,
      output: expect.stringMatching(
        `^usage: node scripts/${name}\\.mjs .*\n$`,
      ) as string,
    });
  });

  it("treats --help after -- as a file name", () => {
    expect(script("check-xpkg", "--", "--help")).toEqual({
      code: 1,
      output: "--help: cannot read --help: ENOENT\n",
    });
  });
});

describe("scripts/lib/xpkg/image-archive", () => {
  it("reads an OCI archive with uncompressed layers, as docker save writes it", () => {
    const { config, layers } = smallImage();
    const tar = gunzipSync(layers[0]?.gzip ?? "");
    const archive = archiveOf(config, [tar], "blobs/sha256/");

    const read = readImageArchive(archive);

    expect(read).toEqual({ config, layers });
  });

  it("keeps an already compressed layer unchanged", () => {
    const { config, layers } = smallImage();
    const gzip = gzipSync(gunzipSync(layers[0]?.gzip ?? ""), { level: 1 });

    const read = readImageArchive(archiveOf(config, [gzip], ""));

    expect(read.layers).toEqual([
      { gzip, digest: digestOf(gzip), diffId: layers[0]?.diffId },
    ]);
  });

  it.each([
    {
      name: "an archive without manifest.json, such as a pure OCI archive",
      archive: () => tarOf([file("index.json", "{}")]),
      want: "the archive has no manifest.json: expected one in the format of docker save",
    },
    {
      name: "an archive with two images",
      archive: () => tarOf([file("manifest.json", "[{},{}]")]),
      want: "the archive must hold one image, and holds 2",
    },
    {
      name: "a missing layer",
      archive: () =>
        tarOf([
          file("manifest.json", '[{"Config":"c","Layers":["l\\u202e"]}]'),
          file("c", "{}"),
        ]),
      want: 'the archive has no file "l\\u202e"',
    },
    {
      name: "a config whose digest does not match its name",
      archive: () =>
        tarOf([
          file(
            "manifest.json",
            `[{"Config":"${"0".repeat(64)}.json","Layers":[]}]`,
          ),
          file(`${"0".repeat(64)}.json`, "{}"),
        ]),
      want: `the archive's "${"0".repeat(64)}.json" does not match the digest in its name`,
    },
    {
      name: "a zstd layer",
      archive: () => {
        const zstd = Buffer.from("28b52ffd00", "hex");
        return archiveOf(smallImage().config, [zstd], "");
      },
      want: "a layer is compressed with zstd: save the image with gzip or none",
    },
    {
      name: "an empty file for a layer",
      archive: () => archiveOf(smallImage().config, [Buffer.alloc(0)], ""),
      want: "the image's layers do not match its configuration",
    },
    {
      name: "a layer that does not match diff_ids",
      archive: () => archiveOf(smallImage().config, [tarOf([])], ""),
      want: "the image's layers do not match its configuration",
    },
    {
      name: "an image without an architecture",
      archive: () => {
        const { config, layers } = smallImage();
        const rest = { ...config, architecture: undefined };
        return imageArchive({ config: rest, layers });
      },
      want: "the image's configuration does not specify its architecture",
    },
  ])("refuses $name", ({ archive, want }) => {
    expect(() => readImageArchive(archive())).toThrow(want);
  });
});

describe("scripts/lib/xpkg/package-stream", () => {
  it("puts the Function first and other files in path order, and parses identically as YAML 1.1 and 1.2", () => {
    mkdirSync(path.join(scratch, "z"));
    const crd = (plural: string) =>
      `# gone\napiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n` +
      `metadata: {name: ${plural}.example.org}\nspec:\n  group: example.org\n` +
      `  names: {plural: ${plural}}\n  x: ["yes", "0755", "12:30", "null", "~", "1e3"]\n`;
    const meta = parseAllDocuments(
      readFileSync(path.join(root, "package/crossplane.yaml"), "utf8"),
    );
    writeFileSync(path.join(scratch, "b.yaml"), `---\n${crd("b")}---\n`);
    writeFileSync(path.join(scratch, "z/a.yml"), `${crd("a")}---\n${crd("c")}`);
    writeFileSync(path.join(scratch, "readme.md"), "not: a document");
    writeFileSync(path.join(scratch, "crossplane.yaml"), String(meta[0]));

    const stream = packageStream(scratch);

    const [old, current] = (["1.1", "1.2"] as const).map((version) =>
      parseAllDocuments(stream, { version }).map(
        (each) => each.toJS() as unknown,
      ),
    );
    expect(current).toEqual(old);
    expect(current?.[0]).toEqual(meta[0]?.toJS());
    expect(current?.slice(1)).toMatchObject(
      ["b", "a", "c"].map((plural) => ({
        metadata: { name: `${plural}.example.org` },
        spec: { x: ["yes", "0755", "12:30", "null", "~", "1e3"] },
      })),
    );
    expect(stream.startsWith("---\n")).toBe(true);
  });

  it("refuses invalid YAML", () => {
    writeFileSync(path.join(scratch, "crossplane.yaml"), "a: {");

    expect(() => packageStream(scratch)).toThrow(
      /^crossplane\.yaml is not YAML: /,
    );
  });
});

/** An empty directory. */
function dist(): string {
  const dir = path.join(scratch, "dist");
  mkdirSync(dir, { recursive: true });
  return dir;
}

function save(name: string, image: Image): string {
  const target = path.join(scratch, name);
  writeFileSync(target, imageArchive(image));
  return target;
}

/** An archive with the file names that `docker save` uses. */
function archiveOf(config: object, layers: Buffer[], prefix: string): Buffer {
  const stored = [Buffer.from(JSON.stringify(config)), ...layers].map((bytes) =>
    file(`${prefix}${digestOf(bytes).slice(7)}`, bytes),
  );
  const [configName, ...layerNames] = stored.map((entry) => entry.path);
  const manifest = [{ Config: configName, Layers: layerNames }];
  return tarOf([...stored, file("manifest.json", JSON.stringify(manifest))]);
}

function file(name: string, content: string | Buffer) {
  return { path: name, mode: 0o644, bytes: Buffer.from(content) };
}

interface Manifest {
  readonly digest: string;
  readonly platform?: object;
}

function manifestsIn(index: Buffer): Manifest[] {
  const { manifests } = JSON.parse(index.toString()) as {
    manifests: Manifest[];
  };
  return manifests;
}

/** The digest of each file below a directory, by its path. */
function treeOf(dir: string): Map<string, string> {
  const names = readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.join(entry.parentPath, entry.name));
  return new Map(
    names.map((name) => [
      path.relative(dir, name),
      digestOf(readFileSync(name)),
    ]),
  );
}

function script(name: string, ...args: string[]) {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [path.join(root, `scripts/${name}.mjs`), ...args],
    { encoding: "utf8" },
  );
  return { code: status, output: stdout + stderr };
}
