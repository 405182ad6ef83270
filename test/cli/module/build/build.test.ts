import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { runModule } from "../run-module.js";
import { project, utf16 } from "../../../support/harness/workspace.js";

const SDK = "github.com/crossplane/function-sdk-go";
const MAIN = `package main\n\nimport "${SDK}"\n\nfunc main() { function.Serve(nil) }\n`;
const GO = { "go.mod": `module example.com/fn\n\nrequire ${SDK} v0.7.1\n` };
const FUNCTION = { ...GO, "main.go": MAIN };
const RUNNER = "class Runner:\n    def RunFunction(self): ...\n";
const PACKAGE = {
  dependencies: { "@crossplane-org/function-sdk-typescript": "0.7.0" },
};
const ownServer = (version: string) => `package main

import fn "${SDK}/proto/${version}"

type Function struct {
	fn.UnimplementedFunctionRunnerServiceServer
	region string
}

func main() { fn.RegisterFunctionRunnerServiceServer(nil, &Function{region: "eu"}) }
`;

/** Runs the command without any toolchain, so that it ends after planning. */
async function plan(files: Record<string, unknown>, ...paths: string[]) {
  return await planIn(project(files).dir, ...paths);
}

async function planIn(dir: string, ...paths: string[]) {
  const env = { PATH: dir, XDG_CACHE_HOME: project({}).dir };
  const args = paths.map((path) =>
    path.startsWith("--") ? path : join(dir, path),
  );
  return { dir, ...(await runModule(["build", ...args], { env })) };
}

describe("cli/module/build", () => {
  it.each([
    {
      name: "a missing path",
      files: FUNCTION,
      paths: [".", "typo"],
      want: /cannot read ".*typo"/u,
    },
    { name: "a file", files: FUNCTION, paths: ["go.mod"], want: "got a file" },
    {
      name: "a pattern without a match",
      files: {},
      paths: ["..."],
      want: "matches no main package",
    },
    {
      name: "a directory without a project",
      files: {},
      want: "expected one of go.mod",
    },
    {
      name: "a Python project with an early template's private SDK",
      files: {
        "requirements.txt": "protobuf\n",
        "fn.py": "import wasmfn\n",
        "wasmfn.py": "class Fatal(Exception): ...\n",
        build: "touch out/greeter.wasm\n",
      },
      want: /has wasmfn\.py, the private SDK.*docs\/upgrading\/older-builds\.md#/u,
    },
    {
      name: "a TypeScript project with an early template's private SDK",
      files: {
        "package.json": {},
        "src/wasmfn.ts": "export {};\n",
        build: "touch out/greeter.wasm\n",
      },
      want: /has src\/wasmfn\.ts, the private SDK.*docs\/upgrading\/older-builds\.md#/u,
    },
    { name: "a Go library", files: GO, want: "has no function" },
    {
      name: "two languages",
      files: { ...FUNCTION, "package.json": {} },
      want: "choose one with --lang",
    },
    {
      name: "two main packages",
      files: { ...GO, "cmd/a/main.go": MAIN, "cmd/b/main.go": MAIN },
      want: "found cmd/a, cmd/b",
    },
    {
      name: "a Go package with another language's file",
      files: { ...GO, "a/main.go": MAIN, "a/requirements.txt": "" },
      paths: ["a"],
      want: "choose one with --lang",
    },
    {
      name: "two Python functions",
      files: { "pyproject.toml": "", "a/fn.py": RUNNER, "b/fn.py": RUNNER },
      want: "found them in a/fn.py, b/fn.py",
    },
    {
      name: "a function of v1beta1",
      files: { ...GO, "main.go": ownServer("v1beta1") },
      want: "got proto/v1beta1: change that import",
    },
    {
      name: "a manifest without an ABI",
      files: { ...FUNCTION, "wasmfn.yaml": "name: a\n" },
      want: 'add the line "abi: 1"',
    },
    {
      name: "another language's ABI",
      files: { ...FUNCTION, "wasmfn.yaml": utf16("abi: 2\n") },
      want: "abi: expected 1 in this language, got 2",
    },
    {
      name: "an unknown manifest field",
      files: { ...FUNCTION, "wasmfn.yaml": "abi: 1\nargs: []\n" },
      want: /wasmfn\.yaml: .*args/u,
    },
    {
      name: "a name that leaves out/",
      files: { ...FUNCTION, "wasmfn.yaml": "abi: 1\nname: ../a\n" },
      want: 'got "../a"',
    },
    {
      name: "an invalid warm-up request",
      files: { ...FUNCTION, "warmup.json": "{" },
      want: /warmup\.json: .* got invalid JSON/u,
    },
    {
      name: "a large warm-up request",
      files: {
        ...FUNCTION,
        "warmup.json": { input: { a: "a".repeat(2 ** 20) } },
      },
      want: /at most 1 MiB, got \d+ bytes/u,
    },
    {
      name: "an invalid project file",
      files: { "crossplane-project.yaml": "spec: [" },
      want: "is not valid YAML",
    },
  ])(
    "prints one error and writes nothing for $name",
    async ({ files, paths = ["."], want }) => {
      const { dir, code, stdout, stderr } = await plan(files, ...paths);

      expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
      expect(stderr).toMatch(/^module build: .*\n$/u);
      expect(stderr).toMatch(want);
      expect(existsSync(join(dir, "out"))).toBe(false);
    },
  );

  it.each([
    ["go", "go/cmd/a/"],
    ["go", "go/cmd/a/main.go"],
    ["go", "go/_tools/b"],
    ["go", "go/cmd/linked"],
    ["python", "python"],
  ])(
    "finds the %s function in %s among links and unreadable files",
    async (language, path) => {
      const { dir, run } = project({
        "go/go.mod": GO["go.mod"],
        "go/cmd/a/main.go": MAIN,
        "go/cmd/a/package": "",
        "go/_tools/b/main.go": MAIN,
        "go/web/large.go": Buffer.alloc(17_000_000, "a"),
        "outside/main.go": MAIN,
        "outside/fn.py": RUNNER,
        "python/requirements.txt": "",
        "python/latin1.py": Buffer.from("# é", "latin1"),
      });
      await run(`mkdir -m 0 go/data python/data && mkfifo go/web/pipe.go &&
      ln -s missing go/web/dangling.go && ln -s ../../outside go/cmd/linked &&
      ln -s ../outside python/function`);

      const { stderr } = await planIn(dir, path);
      await run("rmdir go/data python/data");

      expect(stderr).toContain(`using this CLI's ${language} adapter`);
    },
  );

  it("names an unreadable Go file if it finds no function", async () => {
    const { dir, run } = project(GO);
    await run("ln -s missing main.go");

    expect((await planIn(dir, ".")).stderr).toMatch(/ENOENT.*main\.go/u);
  });

  it("names the missing toolchain of --lang, and leaves no lock or work files", async () => {
    const files = { ...FUNCTION, "package.json": {} };

    const { dir, code, stderr } = await plan(files, ".", "--lang=go");

    expect(code).toBe(2);
    expect(stderr).toMatch(/this needs Go 1\.27 or newer: install it .*\n$/u);
    expect(readdirSync(join(dir, "out"))).toEqual([".gitignore"]);
  });

  it("warns about Go settings in another directory, unless the function has its own", async () => {
    const files = {
      ...GO,
      "wasmfn.yaml": "abi: 1",
      "a/main.go": MAIN,
      "b/main.go": MAIN,
      "b/wasmfn.yaml": "abi: 1",
    };

    expect((await plan(files, "a")).stderr).toMatch(
      /warning: ignoring \S+wasmfn\.yaml/u,
    );
    expect((await plan(files, "b")).stderr).not.toContain("warning");
  });

  it("runs a main that may serve through a dependency, whatever the other functions do", async () => {
    const { stderr } = await plan(
      {
        ...GO,
        "a/main.go": MAIN,
        "b/main.go": ownServer("v1"),
        "c/main.go": ownServer("v1").replace(/fn\.Register\w+/u, "shared.Run"),
      },
      "c",
    );

    expect(stderr).toMatch(/^.*no settings files\n.*this needs Go.*\n$/u);
  });

  it("warns that it ignores a copy of the adapter without ./build", async () => {
    const { stderr } = await plan({ ...FUNCTION, "wasmfn/wasmfn.go": "" }, ".");

    expect(stderr).toContain("warning: ignoring the copy of the adapter");
  });

  it("skips a library, but fails for a server whose function it cannot find", async () => {
    const { stderr } = await plan(
      {
        "library/package.json": PACKAGE,
        "a/package.json": PACKAGE,
        "a/index.ts": "serve(create());",
        "b/requirements.txt": "",
        "b/function/main.py": "",
        "c/wasmfn.yaml": "",
      },
      "library",
      "a",
      "b",
      "c",
    );

    expect(stderr).toMatch(/1 skipped, 3 failed\n.*library: no function/u);
  });

  it("reports each function of a Crossplane project, and continues after a failure", async () => {
    const { code, stderr } = await plan(
      {
        "crossplane-project.yaml": utf16(
          "spec:\n  paths:\n    functions: fns\n",
        ),
        "pyproject.toml": "",
        "fns/.gitkeep": "",
        "fns/a/go.mod": "",
        "fns/kcl/main.k": "",
        "fns/library/requirements.txt": "",
      },
      ".",
    );

    expect(code).toBe(2);
    expect(stderr).toMatch(
      /0 built, 2 skipped, 1 failed\n.*kcl: no function\n.*library: no function\n.*has no module directive\n.*run: function-wasm module build \S+fns\/a\n$/u,
    );
  });
});
