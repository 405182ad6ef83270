import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative } from "node:path";

import { describe, expect, it } from "vitest";

import { root } from "../../../support/committed-files.js";
import { runModule } from "../run-module.js";
import { dirOf } from "../../../support/harness/workspace.js";

const EDIT = "# my edit\n";
const ADAPTERS = [
  { lang: "go", folder: "wasmfn", source: "wasmfn/options.go" },
  { lang: "python", folder: "wasmfn", source: "wasmfn/builder/errors.py" },
  { lang: "rust", folder: "src/wasmfn", source: "src/fnv1.rs" },
  { lang: "typescript", folder: "wasmfn", source: "wasmfn/build.js" },
];

describe("cli/module/init upgrades an adapter", () => {
  describe.each(ADAPTERS)("in $lang", ({ lang, folder, source }) => {
    it("restores the files of a new project, and then changes nothing", async () => {
      const { dir, current } = await oldProject(lang);

      const first = await init(dir);
      const second = await init(dir);

      expect(first).toMatchObject({ code: 0 });
      expect(first.stderr).toContain(`the ${lang} adapter is now version`);
      expect(first.stdout).toContain("module run out/tags.wasm\n");
      expect(second.stderr).toMatch(/^module init: all files already exist/u);
      expect(filesIn(dir)).toEqual({
        ...current,
        ...(lang === "rust" && {
          "Cargo.toml": oldFiles(lang)["Cargo.toml"],
        }),
      });
      expect(statSync(join(dir, "build")).mode & 0o100).toBe(0o100);
    });

    it("does not take CRLF or a byte order mark for an edit", async () => {
      const { dir, current } = await oldProject(lang);
      for (const [path, text] of Object.entries(filesIn(dir)))
        write(dir, { [path]: `\uFEFF${text.replaceAll("\n", "\r\n")}` });

      const { code, stderr } = await init(dir);

      expect(code).toBe(0);
      expect(stderr).not.toContain("backup");
      expect(filesIn(dir).build).toBe(current.build);
    });

    it("backs up edited adapter files, and leaves the user's files alone", async () => {
      const { dir, current } = await oldProject(lang);
      const own = {
        [`${folder}/mine.txt`]: EDIT,
        "wasmfn.yaml": `${EDIT}name: tags\n`,
      };
      write(dir, own);
      const edited = [source, "build", ".schemas/input.json"];
      for (const path of edited) appendFileSync(join(dir, path), EDIT);
      const before = filesIn(dir);

      const { code, stderr } = await init(dir);

      expect(code).toBe(0);
      const after = filesIn(dir);
      expect(after).toMatchObject(own);
      for (const path of edited) {
        expect(after[path]).toBe(current[path]);
        expect(after[`.wasmfn-backup/${path}`]).toBe(before[path]);
        expect(stderr).toContain(`your copy is .wasmfn-backup/${path}\n`);
      }
    });

    it("keeps and reports an edit of the current version, and restores a deleted file", async () => {
      const dir = await newProject(lang);
      const current = filesIn(dir);
      appendFileSync(join(dir, source), EDIT);

      const { code, stderr } = await init(dir);

      expect(code).toBe(0);
      expect(stderr).toContain(`warning: ${source} differs from adapter`);
      expect(filesIn(dir)).toEqual({
        ...current,
        [source]: current[source] + EDIT,
      });

      rmSync(join(dir, source));
      await init(dir);
      expect(filesIn(dir)).toEqual(current);
    });
  });

  it.each([
    { lang: "go", from: "package=.", to: "package='./cmd/my function'" },
    { lang: "python", from: ".venv ", to: ".venv-module --package function " },
    { lang: "typescript", from: "\nname=\n", to: "\nname=mine\n" },
    { lang: "rust", from: "function-tags", to: "renamed_crate" },
  ])(
    "keeps the setting $to in a $lang build script",
    async ({ lang, from, to }) => {
      const dir = await newProject(lang);
      const build = filesIn(dir).build.replace(from, to);
      write(dir, { build: build.replaceAll("\n", "\r\n") });

      const { stderr } = await init(dir);

      expect(stderr).not.toContain("warning");
      expect(build).toContain(to);
      expect(filesIn(dir).build).toBe(build);
    },
  );

  it.each(['"other"', "'other' # as before"])(
    "keeps the build script's name=%s in an upgrade",
    async (value) => {
      const dir = await newProject("go");
      const withName = (name) =>
        script.replace("\nname=\n", `\nname=${name}\n`);
      const script = filesIn(dir).build;
      write(dir, { "wasmfn/VERSION": "go 0\n", build: withName(value) });

      const { stderr, stdout } = await init(dir);

      expect(stderr).toContain("warning: build writes out/other.wasm");
      expect(stdout).toContain("module run out/other.wasm\n");
      expect(filesIn(dir).build).toBe(withName("other"));
    },
  );

  it.each([
    ["go", "GOOS=wasip1 GOARCH=wasm go build -o out/old.wasm ."],
    ["python", "python3 -m wasmfn.builder module out/old.wasm"],
    ["rust", "cp target/wasm32-wasip1/release/function.wasm out/old.wasm"],
    ["typescript", "node wasmfn/build.js module.mjs out/old.wasm"],
  ])(
    "refuses a %s build script without name=, as module build does, and replaces it once it is renamed",
    async (lang, script) => {
      const { dir } = await oldProject(lang);
      write(dir, { build: script });
      const before = filesIn(dir);

      for (const command of ["init", "build"])
        expect(await runModule([command, dir])).toMatchObject({
          code: 2,
          stderr: expect.stringMatching(/no line `name=`.*rename the script/u),
        });
      expect(filesIn(dir)).toEqual(before);

      renameSync(join(dir, "build"), join(dir, "build.old"));
      expect(await init(dir)).toMatchObject({ code: 0 });
      expect(filesIn(dir).build).toContain("\nname=\n");
    },
  );

  it("accepts a build script that computes its name", async () => {
    const dir = await newProject("go");
    const build = filesIn(dir).build.replace("\nname=\n", "\nname=${APP:-}\n");
    write(dir, { build });

    expect(await init(dir)).toMatchObject({ code: 0 });
    expect(filesIn(dir).build).toBe(build);
  });

  it("moves an edited obsolete file, without overwriting an earlier backup", async () => {
    const { dir } = await oldProject("python");
    const obsolete = "wasmfn/guest/wasmfn_protobuf.py";
    const backup = `.wasmfn-backup/${obsolete}`;
    write(dir, { [obsolete]: EDIT, [backup]: "earlier" });

    await init(dir);

    const files = filesIn(dir);
    expect(files).toMatchObject({ [backup]: "earlier", [`${backup}.2`]: EDIT });
    expect(files[obsolete]).toBeUndefined();
  });

  it("replaces an edited file when the project has an earlier version number", async () => {
    const dir = await newProject("go");
    const current = filesIn(dir);
    write(dir, { "wasmfn/VERSION": "go 0\r\n", "wasmfn/http.go": EDIT });

    await init(dir);

    expect(filesIn(dir)).toEqual({
      ...current,
      ".wasmfn-backup/wasmfn/http.go": EDIT,
    });
  });

  it("keeps and reports a build script that is not the template's", async () => {
    const { dir } = await oldProject("go");
    write(dir, { build: "make\n" });

    expect((await init(dir)).stderr).toContain("build is not the template's");
    expect(filesIn(dir).build).toBe("make\n");
  });

  it("upgrades a project that it could not convert, or that has another language's files", async () => {
    const { dir, current } = await oldProject("typescript");
    write(dir, { "package.json": "{}", "requirements.txt": "" });

    const { code, stderr } = await init(dir);

    expect(code).toBe(0);
    expect(stderr).toMatch(/warning: .*package\.json: expected/u);
    expect(filesIn(dir)["wasmfn/build.js"]).toBe(current["wasmfn/build.js"]);
  });

  it("prints the entry point that a converted project lacks", async () => {
    const { dir } = await oldProject("typescript");
    rmSync(join(dir, "module.mjs"));
    write(dir, { "src/main.ts": 'import "./backup.js";' });

    const { code, stderr } = await init(dir);

    expect(code).toBe(2);
    expect(stderr).toContain('// src/main.ts:1: import "./backup.js";');
  });

  it("prints the lines that an old Cargo.toml needs, until it has them", async () => {
    const { dir } = await oldProject("rust");

    const { stderr } = await init(dir);

    const lines = stderr.match(/(?<=in Cargo\.toml: ).*/gu);
    expect(lines).toEqual([
      expect.stringMatching(/^base64 = /u),
      expect.stringMatching(/^prost = .*no-recursion-limit/u),
      expect.stringMatching(/^sha2 = /u),
    ]);
    const cargoToml = filesIn(dir)["Cargo.toml"];
    write(dir, {
      "Cargo.toml": cargoToml.replace('prost = "0.14"', lines.join("\n")),
    });
    expect((await init(dir)).stderr).not.toContain("warning");
  });

  it.each([
    {
      name: "the project's adapter is newer",
      prepare: (dir) => write(dir, { "wasmfn/VERSION": "python 999999\n" }),
      want: "version 999999, which is newer",
    },
    {
      name: "the version file is invalid",
      prepare: (dir) => write(dir, { "wasmfn/VERSION": "<<<<<<< HEAD\n" }),
      want: 'expected "python <version>", got "<<<<<<< HEAD"',
    },
    {
      name: "the adapter is behind a symbolic link",
      prepare(dir) {
        renameSync(join(dir, "wasmfn"), join(dir, "shared"));
        symlinkSync("shared", join(dir, "wasmfn"));
      },
      want: "wasmfn is a symbolic link",
    },
    {
      name: "the last write fails",
      prepare: (dir) => mkdirSync(join(dir, "wasmfn/VERSION")),
      want: "no file was changed",
    },
  ])("fails and changes no file when $name", async ({ prepare, want }) => {
    const { dir } = await oldProject("python");
    appendFileSync(join(dir, "build"), EDIT);
    prepare(dir);
    const before = filesIn(dir);

    const { code, stderr } = await init(dir);

    expect(code).toBe(2);
    expect(stderr).toContain(want);
    expect(filesIn(dir)).toEqual(before);
  });

  it("refuses a TypeScript project from before the template used the SDK", async () => {
    const dir = dirOf({ "package.json": "{}" });
    write(dir, { "src/wasmfn.ts": "" });

    expect(await init(dir)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("has src/wasmfn.ts, the private SDK"),
    });
  });
});

function init(...args: string[]) {
  return runModule(["init", ...args]);
}

async function newProject(lang: string) {
  const dir = join(dirOf(), "tags");
  expect(await init(dir, "--lang", lang)).toMatchObject({ code: 0 });
  return dir;
}

/** Creates a project without a version file, and with some files of released templates. */
async function oldProject(lang: string) {
  const dir = await newProject(lang);
  const current = filesIn(dir);
  rmSync(join(dir, lang === "rust" ? "src" : "", "wasmfn/VERSION"));
  write(dir, oldFiles(lang));
  return { dir, current };
}

function oldFiles(lang: string) {
  const files = filesIn(join(root, "test/fixtures/old-adapters", lang));
  return Object.fromEntries(
    Object.entries(files).map(([path, text]) => [
      path.replace(/\.txt$/u, ""),
      text.replaceAll("greeter", "tags"),
    ]),
  );
}

function filesIn(dir: string): Record<string, string> {
  return Object.fromEntries(
    readdirSync(dir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name))
      .map((file) => [relative(dir, file), readFileSync(file, "utf8")]),
  );
}

function write(dir: string, files: Record<string, string>) {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
}
