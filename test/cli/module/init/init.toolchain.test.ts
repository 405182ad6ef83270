import { spawnSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import { committedFiles, textOf } from "../../../support/committed-files.js";
import { exampleFiles } from "../../../support/database-example.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { PROGRAM } from "../../../support/harness/command.js";

const LANGUAGES = ["go", "rust", "typescript", "python"];
const UNCHANGED = /^module init: all files already exist.*\n$/u;

describe("cli/module/init", () => {
  let dir = "";

  beforeAll(() => {
    dir = tempDir();
  });

  function init(...args: readonly string[]) {
    const { status, stderr, stdout } = spawnSync(
      process.execPath,
      [PROGRAM, "module", "init", ...args],
      { cwd: dir, encoding: "utf8" },
    );
    return { code: status, stderr, stdout };
  }

  function filesIn(folder: string) {
    return readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
      .sort();
  }

  const contentOf = (file: string) => ({
    text: readFileSync(file, "utf8"),
    isProgram: (statSync(file).mode & 0o100) !== 0,
  });

  const committedBelow = (folder: string) =>
    committedFiles()
      .filter((file) => file.startsWith(folder))
      .map((file) => file.slice(folder.length));

  it.each(LANGUAGES)(
    "generates a %s project with ./build, and an adapter that is marked as generated and has no tests",
    (lang) => {
      const { code, stderr, stdout } = init(`${lang}/greeter`, "--lang", lang);

      expect(code, stderr).toBe(0);
      expect(stdout).toContain(`cd ${lang}/greeter\n./build\n`);
      const written = join(dir, lang, "greeter");
      const textIn = (file: string) => contentOf(join(written, file)).text;
      const own = [
        ...committedBelow(`examples/${lang}/`),
        ...committedBelow(`sdk/${lang}/template/`),
        ...committedBelow("package/schemas/").map((name) => `.schemas/${name}`),
      ];
      expect(filesIn(written)).toEqual(expect.arrayContaining(own));
      expect(contentOf(join(written, "build")).isProgram).toBe(true);
      expect(textIn("xrd.yaml")).toBe(textOf("examples/package/xrd.yaml"));
      expect(textIn("wasmfn.yaml")).toContain("$schema=.schemas/");
      for (const file of own.filter((path) => !path.startsWith(".schemas/")))
        expect(textIn(file), file).not.toMatch(/module build |\.venv-module/u);

      const adapter = filesIn(written).filter((file) => !own.includes(file));
      const sources = committedBelow(`sdk/${lang}/`).filter(
        (file) => !/^(?:template|test)\//u.test(file),
      );
      expect(adapter).toHaveLength(
        sources.length + committedBelow("sdk/shared/").length,
      );
      expect(adapter.join()).not.toContain("test");
      for (const file of adapter.filter((path) =>
        /\.(?:go|js|py|rs)$/u.test(path),
      ))
        expect(textIn(file), file).toMatch(
          /^\S+ Code generated .* DO NOT EDIT\.\n/u,
        );
    },
  );

  it.each([
    ["--lang", "go"],
    ["--lang", "python"],
    ["--lang", "typescript"],
    ["--example", "database"],
  ])("writes only the example's files with %s %s --minimal", (flag, name) => {
    const path = `minimal/${name}/greeter`;

    const { code, stderr, stdout } = init(path, flag, name, "--minimal");

    expect(code, stderr).toBe(0);
    expect(stdout).toContain("\nfunction-wasm module build .\n");
    const files = filesIn(join(dir, path));
    expect(files).toEqual(committedBelow(`examples/${name}/`).sort());
    for (const file of files)
      expect(contentOf(join(dir, path, file)).text).toBe(
        textOf(`examples/${name}/${file}`).replace(/^# yaml-language.*\n/u, ""),
      );
    if (flag === "--lang") expect(files.length).toBeLessThanOrEqual(14);
  });

  it.each([
    ["Rust", "small", "rust", "so omit --minimal"],
    ["an existing directory", ".", "go", "run `function-wasm module build`"],
  ])("refuses --minimal for %s", (_, path, lang, want) => {
    expect(init(path, "--lang", lang, "--minimal")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(want),
    });
  });

  it.each(LANGUAGES)(
    "replaces the template's name in every file of a %s module",
    (lang) => {
      const { code, stderr } = init(`${lang}-tags`, "--lang", lang);

      expect(code, stderr).toBe(0);
      const written = join(dir, `${lang}-tags`);
      const files = filesIn(written);
      expect(files.join()).not.toContain("greeter");
      const texts = files.map((file) =>
        readFileSync(join(written, file), "utf8"),
      );
      expect(texts.join("\n")).not.toContain("greeter");
      expect(readFileSync(join(written, "wasmfn.yaml"), "utf8")).toContain(
        `name: "${lang}-tags"\n`,
      );
    },
  );

  it("copies the Database example with an adapter, and never over an existing directory", () => {
    const { code, stderr, stdout } = init("network", "--example", "database");

    expect(code, stderr).toBe(0);
    expect(stdout).toContain("module run out/database.wasm\n");
    expect(filesIn(join(dir, "network"))).toContain("wasmfn/build.js");
    expect(contentOf(join(dir, "network/.gitignore")).text).toContain(
      "\n/wasmfn/\n",
    );
    for (const file of exampleFiles()) {
      if (/(?:\.gitignore|README\.md)$/u.test(file)) continue;
      const copy = join(dir, "network", relative("examples/database", file));
      expect(readFileSync(copy, "utf8"), file).toBe(textOf(file));
    }
    expect(init("network", "--example", "database")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("network already exists"),
    });
    expect(filesIn(join(dir, "network"))).toContain("xrd.yaml");
  });

  it("converts an existing Go function without changing its files", () => {
    const own = {
      "go.mod": "module github.com/example/function-hello/v2\n\ngo 1.25\n",
      "fn.go":
        "package main\n\ntype Hello struct {\n\tfnv1.UnimplementedFunctionRunnerServiceServer\n}\n",
      build: "#!/bin/sh\n",
    };
    const folder = join(dir, "Function Hello");
    mkdirSync(folder);
    for (const [file, text] of Object.entries(own))
      writeFileSync(join(folder, file), text);

    const { code, stderr, stdout } = init("Function Hello", "--lang", "go");

    expect(code, stderr).toBe(0);
    expect(stdout).toBe(
      "cd 'Function Hello'\n./build\nfunction-wasm module run out/function-hello.wasm\n",
    );
    const textIn = (file: string) => readFileSync(join(folder, file), "utf8");
    expect(textIn("module.go")).toContain(
      '"github.com/example/function-hello/v2/wasmfn"',
    );
    expect(textIn("module.go")).toContain("wasmfn.Run(&Hello{}, ");
    expect(textIn("wasmfn.yaml")).toBe(
      'abi: 1\nname: "function-hello"\nversion: 0.1.0\n',
    );
    for (const [file, text] of Object.entries(own))
      expect(textIn(file)).toBe(text);
    const before = filesIn(folder);
    expect(before.join()).toMatch(
      /^\.gitattributes,build,fn\.go,go\.mod,module\.go,warmup\.json,wasmfn\.yaml,wasmfn\//u,
    );
    expect(init("Function Hello", "--lang", "go")).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(UNCHANGED),
    });
    expect(filesIn(folder)).toEqual(before);
  });

  describe("a Go function that calls Serve", () => {
    const SDK = "github.com/crossplane/function-sdk-go";
    const main = `package main\n\nimport "${SDK}"\n\nfunc main() { function.Serve(nil) }\n`;

    function project(files: Record<string, string>, sdk = "v0.5.0"): string {
      const folder = mkdtempSync(join(dir, "go-"));
      const goMod = `module github.com/example/function-hello\n\nrequire ${SDK} ${sdk}\n`;
      for (const [file, text] of Object.entries({
        "go.mod": goMod,
        ...files,
      })) {
        mkdirSync(dirname(join(folder, file)), { recursive: true });
        writeFileSync(join(folder, file), text);
      }
      return folder;
    }

    it.each([
      ["LF line endings", main],
      [
        "a byte order mark and CRLF line endings",
        `\uFEFF${main.replaceAll("\n", "\r\n")}`,
      ],
    ])("gets a module.go that runs main when main.go has %s", (_, text) => {
      const folder = project({ "main.go": text, "cmd/tool/main.go": main });

      expect(init(folder, "--lang", "go").stderr).not.toContain("warning");

      const written = readFileSync(join(folder, "module.go"), "utf8");
      expect(written).toContain(
        "wasmfn.Main(main, wasmfn.Args(), wasmfn.WarmUp(wasmfnWarmUp))",
      );
      expect(readFileSync(join(folder, "warmup.json"), "utf8")).toBe("{}\n");
      expect(init(folder, "--lang", "go").stderr).toContain("already exist");
    });

    it.each(["main.go", "cmd/function/main.go"])(
      "runs a %s that calls Serve through a shared library",
      (file) => {
        const shared =
          'package main\n\nimport "example.com/shared"\n\nfunc main() { shared.Run() }\n';
        const folder = project({ [file]: shared });

        expect(init(folder).stderr).not.toContain("warning");

        const entry = join(folder, dirname(file), "module.go");
        expect(readFileSync(entry, "utf8")).toContain("wasmfn.Main(main");
      },
    );

    it("keeps the entry point in the function's own main package, beside a binary with subcommands", () => {
      const folder = project({ "main.go": main, "cmd/function/main.go": main });
      expect(init(folder).code).toBe(0);
      for (const file of ["module.go", "warmup.json"])
        renameSync(join(folder, file), join(folder, "cmd/function", file));

      expect(init(folder).stderr).toMatch(UNCHANGED);
    });

    it.each([
      ["storage-fn", "storage-fn"],
      ["function-template-go", "function-hello"],
    ])("with the Crossplane package %s names the module %s", (name, want) => {
      const folder = project({
        "main.go": main,
        "package/crossplane.yaml": `kind: Function\r\nmetadata:\r\n  name: ${name}\r\n`,
      });

      expect(init(folder).code).toBe(0);

      expect(readFileSync(join(folder, "wasmfn.yaml"), "utf8")).toContain(
        `name: "${want}"`,
      );
    });

    it.each([
      ["go mod tidy", {}],
      ["go mod tidy && go mod vendor", { "vendor/modules.txt": "" }],
    ])("prints `%s` to keep the project's checks passing", (want, files) => {
      const folder = project({ "main.go": main, ...files });

      expect(init(folder).stderr).toContain(`checks passing, run: ${want}\n`);
    });

    it("warns if an existing module.go does not use warmup.json", () => {
      const folder = project({
        "main.go": main,
        "module.go": "package main\n\nfunc init() { wasmfn.Main(main) }\n",
        "warmup.json": "{}",
      });

      expect(init(folder).stderr).toContain("./build ignores warmup.json");
    });

    it("keeps an earlier conversion, and warns that it does not run main", () => {
      const earlier =
        "package main\n\nfunc init() { wasmfn.Run(&Function{}) }\n";
      const folder = project({
        "main.go": main,
        "module.go": earlier,
        build: "",
      });

      expect(init(folder, "--lang", "go")).toMatchObject({
        code: 0,
        stderr: expect.stringContaining("module.go does not run main"),
      });
      expect(readFileSync(join(folder, "module.go"), "utf8")).toBe(earlier);
    });

    it("does not warn about the template, whose main is only for native builds", () => {
      expect(init("served", "--lang", "go").code).toBe(0);

      expect(init("served").stderr).toMatch(UNCHANGED);
    });

    it.each([
      {
        name: "the SDK is older than v0.3.0",
        files: { "main.go": main },
        sdk: "v0.2.0",
        want: "v0.3.0 or newer, got v0.2.0",
      },
      {
        name: "two packages call Serve",
        files: { "a/main.go": main, "b/main.go": main },
        want: "found a, b: pass their directories to `function-wasm module build`",
      },
      {
        name: "a build directory exists",
        files: { "main.go": main, "build/Makefile": "" },
        want: "build exists",
      },
      {
        name: "an unrelated module.go exists",
        files: { "main.go": main, "module.go": "package main\n" },
        want: "module.go exists",
      },
      {
        name: "module.go was written for module build",
        files: {
          "main.go": main,
          "module.go": "//go:build ignore\n\npackage main\n",
        },
        want: "expected //go:build wasip1 for ./build",
      },
    ])(
      "module init fails and writes nothing when $name",
      ({ files, sdk, want }) => {
        const folder = project(files, sdk);
        const before = filesIn(folder);

        expect(init(folder, "--lang", "go")).toMatchObject({
          code: 2,
          stderr: expect.stringContaining(want),
        });
        expect(filesIn(folder)).toEqual(before);
      },
    );
  });

  it("refuses a Go module that has no function", () => {
    mkdirSync(join(dir, "tool"));
    writeFileSync(join(dir, "tool/go.mod"), "module example.com/tool\n");

    expect(init("tool", "--lang", "go")).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /tool has a go\.mod and no function: .*\n$/u,
      ),
    });
    expect(filesIn(join(dir, "tool"))).toEqual(["go.mod"]);
  });

  it("refuses an existing directory and does not change it", () => {
    mkdirSync(join(dir, "mine"));

    const { code, stderr } = init("mine", "--lang", "rust");

    expect(code).toBe(2);
    expect(stderr).toBe(
      "module init: mine has no Go, Python or TypeScript function to convert: expected one of go.mod, pyproject.toml, requirements.txt, package.json; for a new project, name a directory that does not exist yet\n",
    );
    expect(filesIn(join(dir, "mine"))).toEqual([]);
  });

  it.each(["Greeter", "my_module", "1st", "a-", "a b", "", "a".repeat(64)])(
    "refuses the name %j",
    (name) => {
      const { code, stderr } = init(name, "--lang", "go");

      expect(code).toBe(2);
      expect(stderr).toMatch(/^module init: <name>: expected .*, got ".*"\n$/u);
    },
  );

  it("lists the supported languages for an unknown --lang", () => {
    expect(init("new", "--lang", "cobol")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("go, rust, typescript, python"),
    });
    expect(init("new").stderr).toContain("--lang");
  });
});
