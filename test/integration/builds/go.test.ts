import { describe, expect, it } from "vitest";

import { textOf } from "../../repo/committed-files.js";
import { project, utf16 } from "../../support/project.js";
import { missingTool } from "../../support/tools.js";

/** The template's build around a program without the SDK, which builds in seconds. */
function goProject(files, requires = "") {
  return project({
    build: textOf("examples/go/build"),
    "wasmfn/build.go": textOf("examples/go/wasmfn/build.go"),
    "wasmfn/VERSION": textOf("examples/go/wasmfn/VERSION"),
    "wasmfn.yaml": "abi: 1\n",
    "go.mod": `module example.com/fn\r\n\r\ngo 1.24\r\n${requires}`,
    ...files,
  });
}
const local = (name, path) =>
  `require ${name} v0.0.0\nreplace ${name} => ${path}\n`;
const mainImporting = (name) =>
  `package main\nimport _ "${name}"\nfunc main() {}\n`;

describe.skipIf(missingTool("go"))("Go build", () => {
  it("keeps the tags, linker flags and overlay of GOFLAGS, and names what it omits", async () => {
    const { run } = goProject({
      "main.go":
        "package main\nvar version string\nfunc init() { println(edition, version, extra) }\nfunc main() {}\n",
      "fips.go":
        '//go:build fips\npackage main\nconst edition = "marker-fips!"',
      "plain.go":
        '//go:build !fips\npackage main\nconst edition = "marker-plain!"',
      "limits_linux.go": "package main",
      "extra.txt": 'package main\nconst extra = "marker-overlay!"',
      "overlay.json": { Replace: { "extra.go": "extra.txt" } },
    });

    const output = await run(
      `GOFLAGS="-tags=a,fips '-ldflags=-X main.version=marker-linker!' -overlay=overlay.json" bash build`,
    );

    expect(
      await run("grep -ao 'marker-[a-z]*' out/greeter.wasm | sort -u"),
    ).toBe("marker-fips\nmarker-linker\nmarker-overlay\n");
    expect(output).toMatch(
      /^note: the module omits \S+limits_linux\.go.*\nbuilt/u,
    );
  });

  it("names the environment variables that the code reads and the manifest does not request", async () => {
    const { run } = goProject({
      "main.go": `package main
import "os"
// os.Getenv("IN_A_COMMENT")
func main() { println(os.Getenv("TOKEN"), os.Getenv("BASE_URL"), os.Getenv("BASE_URL")) }
var region, _ = os.LookupEnv("REGION")`,
      "wasmfn.yaml":
        "abi: 1\nrequires:\n  env:\n    - name: TOKEN\n      fromCredential: {name: api, key: token}\n    # - name: REGION\n",
    });

    const output = await run("bash build");

    expect(output.match(/main\.go:\d+ reads \w+/gu)).toEqual([
      "main.go:4 reads BASE_URL",
      "main.go:5 reads REGION",
    ]);
  });

  it("edits net/http of a toolchain in the module cache", async () => {
    const { run } = goProject({
      "main.go":
        'package main\nimport "net/http"\nfunc main() { _ = http.WasmfnRoundTrip }',
    });
    await run('mkdir cache && ln -s "$(go env GOROOT)" cache/toolchain');

    expect(
      await run("GOMODCACHE=$PWD/cache GOROOT=$PWD/cache/toolchain bash build"),
    ).toContain("built ");
  });

  it.each([
    [
      "a compile error",
      "watch.go",
      'package watch\nimport "syscall"\nvar _ = syscall.InotifyInit',
    ],
    ["a package without files for WASI", "watch_linux.go", "package watch"],
  ])("prints the import chain and the remedy for %s", async (_, file, text) => {
    const { run } = goProject(
      {
        "main.go": mainImporting("example.com/lib"),
        "lib/go.mod": "module example.com/lib",
        "lib/lib.go": 'package lib\nimport _ "example.com/lib/watch"',
        [`lib/watch/${file}`]: text,
      },
      local("example.com/lib", "./lib"),
    );

    expect(await run("bash build", 1)).toContain(
      "import chain: example.com/fn -> example.com/lib -> example.com/lib/watch\n  Upgrade or replace",
    );
  });

  it("says that missing models must be generated", async () => {
    const { run } = goProject(
      { "main.go": mainImporting("example.com/models/io") },
      local("example.com/models", "./.up/go/models"),
    );

    expect(await run("bash build", 1)).toContain("generate them first");
  });

  it("names a UTF-16 source file", async () => {
    const { run } = goProject({ "main.go": utf16("package main\n") });

    expect(await run("bash build", 1)).toMatch(/main\.go.*UTF-16/su);
  });

  it.each([
    ["omits", "nothing uses the scheme", "", "0"],
    [
      "keeps",
      "the function imports the scheme",
      'import _ "k8s.io/client-go/kubernetes/scheme"',
      "1",
    ],
    [
      "keeps",
      "the function creates a client",
      'import "k8s.io/client-go/rest"\nfunc init() { rest.NewRESTClient() }',
      "1",
    ],
  ])(
    "%s the API types of client-go's scheme if %s",
    async (_, __, code, count) => {
      const { run } = goProject(
        {
          "main.go": mainImporting("k8s.io/client-go/discovery"),
          "use.go": `package main\n${code}`,
          "api/go.mod": "module k8s.io/api",
          "api/batch/v1/register.go":
            'package v1\nfunc AddToScheme() { println("marker-batch") }',
          "client/go.mod": "module k8s.io/client-go",
          "client/discovery/client.go":
            'package discovery\nimport _ "k8s.io/client-go/kubernetes/scheme"',
          "client/rest/rest.go":
            "package rest\n//go:noinline\nfunc NewRESTClient() { println() }",
          "client/kubernetes/scheme/register.go": `package scheme
import (
\tbatchv1 "k8s.io/api/batch/v1"
)
var builders = []func(){
\tbatchv1.AddToScheme,
}
func init() { for _, add := range builders { add() } }`,
        },
        local("k8s.io/client-go", "./client") + local("k8s.io/api", "./api"),
      );

      await run("bash build");

      expect(await run("grep -ac marker-batch out/greeter.wasm || true")).toBe(
        `${count}\n`,
      );
    },
  );

  it("warns about a Kubernetes client only if the code creates one", async () => {
    const { run, write } = goProject(
      {
        "main.go": mainImporting("k8s.io/client-go/rest"),
        "client/go.mod": "module k8s.io/client-go",
        "client/rest/rest.go":
          "package rest\n//go:noinline\nfunc HTTPClientFor() { println() }",
      },
      local("k8s.io/client-go", "./client"),
    );
    expect(await run("bash build")).not.toContain("warning");

    write({
      "use.go":
        'package main\nimport "k8s.io/client-go/rest"\nfunc init() { rest.HTTPClientFor() }',
    });

    expect(await run("bash build")).toMatch(/^warning: .*Requirements/u);
  });
});
