import { Buffer } from "node:buffer";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { gunzipSync } from "node:zlib";
import { beforeEach, describe, expect, it } from "vitest";

import { npmPackage } from "../../../scripts/lib/npm/npm-package.mjs";
import { NATIVE_FILES } from "../../../scripts/lib/xpkg/app-files.mjs";
import { readTar } from "../../../scripts/lib/xpkg/tar-reader.mjs";
import { tempDir } from "../../support/harness/workspace.js";

const [compiler = "", addon = ""] = NATIVE_FILES;
const AMD64 = 0x3e;
const ARM64 = 0xb7;

const MANIFEST = {
  name: "function-wasm",
  version: "1.2.3",
  license: "Apache-2.0",
  type: "module",
  engines: { node: ">=26" },
  bin: { "function-wasm": "dist/main.js" },
};

/** Named after the source and the recipe that `beforeEach` writes. */
const EXTENSION = "upb-1.0-d4b389e505c73e5e";

let root: string;
let extensions: string;

beforeEach(() => {
  root = tempDir();
  write(
    "package.json",
    JSON.stringify({
      ...MANIFEST,
      files: ["dist", ...NATIVE_FILES],
      scripts: { prepare: "build it" },
      dependencies: { yaml: "1.0.0" },
    }),
  );
  const packages = {
    "": {},
    "node_modules/yaml": { version: "1.0.0", license: "ISC" },
    "node_modules/vitest": { version: "2.0.0", license: "MIT", dev: true },
  };
  write("package-lock.json", JSON.stringify({ packages }));
  write("LICENSE", "ours");
  write("dist/main.js", "main");
  write("dist/main.js.map", "map");
  write("dist/init/typescript/world.d.ts", "types");
  write(
    "dist/init/python/wasmfn/recipes/sources.txt",
    "# Pins\nupb==1.0 --hash=sha256:00\n",
  );
  write("dist/init/python/wasmfn/recipes/upb.sh", "recipe");
  extensions = path.join(root, "extensions");
  write(`extensions/${EXTENSION}/extension.wasm`, "\0asm");
  write(`extensions/${EXTENSION}/LICENSE`, "upb's");
  write("extensions/upb-0.9-0000000000000000/extension.wasm", "\0asm");
  write(compiler, elf(ARM64, "2.17", "2.4"));
  write(addon, elf(ARM64, "2.2.5", "2.28"));
  write("node_modules/yaml/LICENSE", "theirs");
  for (const file of [
    "package.json",
    "esm/package.json",
    "esm/cedar_wasm.js",
    "esm/cedar_wasm_bg.js",
    "esm/cedar_wasm_bg.wasm",
    "web/other.wasm",
  ])
    write(`node_modules/@cedar-policy/cedar-wasm/${file}`, file);
  for (const name of [
    "@grpc/reflection/build/proto/grpc",
    "grpc-health-check/proto",
  ]) {
    write(`node_modules/${name}/x.proto`, name);
    write(
      `node_modules/${name.replace(/\/(build|proto).*/, "")}/package.json`,
      name,
    );
  }
});

describe("scripts/build-npm-package", () => {
  it.each([
    {
      native: () => elf(ARM64, "2.17", "2.28"),
      file: "function-wasm-1.2.3-linux-arm64.tgz",
      system: {
        os: "linux",
        cpu: "arm64",
        oldest: { name: "glibc", version: "2.28" },
      },
      wanted: { os: ["linux"], cpu: ["arm64"], libc: ["glibc"] },
    },
    {
      native: () => elf(AMD64, "2.34", "2.4"),
      file: "function-wasm-1.2.3-linux-x64.tgz",
      system: {
        os: "linux",
        cpu: "x64",
        oldest: { name: "glibc", version: "2.34" },
      },
      wanted: { os: ["linux"], cpu: ["x64"], libc: ["glibc"] },
    },
    {
      native: () => machO(13, 5),
      file: "function-wasm-1.2.3-darwin-arm64.tgz",
      system: {
        os: "darwin",
        cpu: "arm64",
        oldest: { name: "macOS", version: "13.5" },
      },
      wanted: { os: ["darwin"], cpu: ["arm64"] },
    },
  ])(
    "builds $file with the matching os, cpu and libc fields",
    ({ native, file, system, wanted }) => {
      for (const name of NATIVE_FILES) write(name, native());

      const made = npmPackage(root, extensions);

      expect({ file: made.file, system: made.system }).toEqual({
        file,
        system,
      });
      expect(
        JSON.parse(filesIn(made.bytes).get("package/package.json") ?? ""),
      ).toEqual({ ...MANIFEST, ...wanted });
    },
  );

  it("contains only the program, its runtime files and all licences", () => {
    const files = filesIn(npmPackage(root, extensions).bytes);

    const cedar = "package/dist/node_modules/@cedar-policy/cedar-wasm";
    expect([...files.keys()]).toEqual([
      "package/LICENSE",
      "package/THIRD-PARTY-LICENSES",
      ...NATIVE_FILES.map((name) => `package/${name}`),
      "package/dist/init/python/wasmfn/recipes/sources.txt",
      "package/dist/init/python/wasmfn/recipes/upb.sh",
      "package/dist/init/typescript/world.d.ts",
      "package/dist/main.js",
      ...[
        "cedar_wasm.js",
        "cedar_wasm_bg.js",
        "cedar_wasm_bg.wasm",
        "package.json",
      ].map((name) => `${cedar}/esm/${name}`),
      `${cedar}/package.json`,
      "package/dist/node_modules/@grpc/reflection/build/proto/grpc/x.proto",
      "package/dist/node_modules/@grpc/reflection/package.json",
      "package/dist/node_modules/grpc-health-check/package.json",
      "package/dist/node_modules/grpc-health-check/proto/x.proto",
      `package/dist/python-extensions/${EXTENSION}/LICENSE`,
      `package/dist/python-extensions/${EXTENSION}/extension.wasm`,
      "package/package.json",
    ]);
    expect(files.get("package/THIRD-PARTY-LICENSES")).toBe(
      "yaml 1.0.0: ISC\n\ntheirs",
    );
  });

  it("is reproducible", () => {
    expect(npmPackage(root, extensions)).toEqual(npmPackage(root, extensions));
  });

  it.each([
    {
      name: "a missing dist/",
      arrange: () => rmSync(path.join(root, "dist"), { recursive: true }),
      want: "there is no dist: run npm run build first",
    },
    {
      name: "missing native binaries",
      arrange: () => rmSync(path.join(root, "build"), { recursive: true }),
      want: `there is no ${compiler}: run npm run build first`,
    },
    {
      name: "native binaries for different platforms",
      arrange: () => write(addon, elf(AMD64, "2.28")),
      want: `${compiler} and ${addon} are for different systems: run npm run build`,
    },
    {
      name: "a Python extension built from an outdated recipe",
      arrange: () => write("dist/init/python/wasmfn/recipes/upb.sh", "newer"),
      want: "expected the Python extension upb-1.0-",
    },
    {
      name: "an empty Python extension",
      arrange: () => write(`extensions/${EXTENSION}/extension.wasm`, ""),
      want: "extension.wasm: expected a WebAssembly library",
    },
    {
      name: "an addon that is not linked with glibc",
      arrange: () => write(addon, elf(ARM64)),
      want: `${addon} is not linked with glibc: build it on a system that has it`,
    },
  ])("reports an actionable error for $name", ({ arrange, want }) => {
    arrange();

    expect(() => npmPackage(root, extensions)).toThrow(want);
  });
});

function write(file: string, content: string | Buffer): void {
  const target = path.join(root, file);
  mkdirSync(path.dirname(target), { recursive: true });
  writeFileSync(target, content);
}

function filesIn(archive: Buffer): Map<string, string> {
  return new Map(
    readTar(gunzipSync(archive)).map((entry) => [
      entry.path,
      String(entry.bytes),
    ]),
  );
}

/** An ELF header followed by glibc symbol version names. */
function elf(machine: number, ...glibc: string[]): Buffer {
  const header = Buffer.alloc(64);
  header.writeUInt32BE(0x7f454c46);
  header.writeUInt16LE(machine, 18);
  const versions = glibc.map((version) => `GLIBC_${version}\0`).join("");
  return Buffer.concat([
    header,
    Buffer.from(`libc.so.6\0${versions}GCC_3.0\0`),
  ]);
}

/** A Mach-O header with an unrelated load command and LC_BUILD_VERSION. */
function machO(major: number, minor: number): Buffer {
  const words = [0xfeedfacf, 0x0100000c, 0, 6, 2, 40, 0, 0];
  const uuid = [0x1b, 16, 0, 0];
  const build = [0x32, 24, 1, (major << 16) | (minor << 8), 0, 0];
  const bytes = Buffer.alloc(4 * (words.length + uuid.length + build.length));
  for (const [index, word] of [...words, ...uuid, ...build].entries())
    bytes.writeUInt32LE(word, 4 * index);
  return bytes;
}
