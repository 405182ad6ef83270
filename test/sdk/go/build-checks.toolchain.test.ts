/** The Go build's errors and notes for code that needs a pod, and for a developer's local files. */
import { existsSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { CLIENT_GO, goProject, local } from "../../support/go-project.js";
import { missingTool } from "../../support/tools.js";

const MANIFEST = "abi: 1\nname: greeter\n";

describe.skipIf(missingTool("go"))("Go build checks", () => {
  it("refuses a Kubernetes client only if its code is linked and has no fallback", async () => {
    const main = (code) => `package main
import ("syscall"; "example.com/fn/cluster.v1")
func init() {
	syscall.WasmfnObserve(func(event, _ string) { println(event) })
	${code}
}
func main() {}`;
    const { dir, run, start, write } = goProject(
      {
        "main.go": main("println(cluster.Label)"),
        "cluster.v1/client.go": `package cluster
import kube "k8s.io/client-go/rest"
const Label = "team"
type Reader struct{}
func (*Reader) Connect() { kube.InClusterConfig() }`,
        ...CLIENT_GO,
      },
      local("k8s.io/client-go", "./client"),
    );
    expect(await run("bash build")).toMatch(/^built /u);

    write({ "main.go": main("new(cluster.Reader).Connect()") });
    expect(await run("bash build", 1)).toMatch(
      /client\.go:5 uses kube\.InClusterConfig.*docs\/migration-recipes\.md.*\n.*fallbacks: \[kubernetes\]/u,
    );
    expect(existsSync(join(dir, "out/greeter.wasm"))).toBe(false);

    write({ "wasmfn.yaml": `${MANIFEST}fallbacks: [kubernetes]\n` });
    expect(await run("bash build")).toMatch(/^built /u);
    expect(await start()).toContain("kubernetes\n");
  });

  it("only warns about a client that a library links", async () => {
    const { run } = goProject(
      {
        "main.go":
          'package main\nimport _ "k8s.io/client-go/rest"\nfunc main() {}',
        ...CLIENT_GO,
        "client/rest/transport.go":
          "package rest\n//go:noinline\nfunc HTTPClientFor() {}\nfunc init() { HTTPClientFor() }",
      },
      local("k8s.io/client-go", "./client"),
    );

    expect(await run("bash build")).toMatch(/^warning: .*Kubernetes client/u);
  });

  it("refuses a version of client-go in which a hooked file is renamed", async () => {
    const { run } = goProject(
      {
        "main.go":
          'package main\nimport _ "k8s.io/client-go/rest"\nfunc main() {}',
        ...CLIENT_GO,
      },
      local("k8s.io/client-go", "./client"),
    );
    await run("mv client/rest/config.go client/rest/settings.go");

    expect(await run("bash build", 1)).toMatch(
      /client-go is not supported: expected config\.go/u,
    );
  });

  it("notes the position of each file read and host query that has no fallback", async () => {
    const { run, write } = goProject({
      "main.go": `package main
import ("os"; "os/exec"; "text/template")
func init() { os.ReadFile("settings.txt"); load[int]("a") }
func load[T any](name string) { template.New("").ParseFiles(name) }
var host, _ = os.Hostname()
func main() { exec.LookPath("helm") } // os.Open("comment")
func unused() { os.Open("a") }`,
    });
    const notes = async () =>
      (await run("bash build")).match(/(?<=main\.go:)\d+ uses [^,]+/gu);

    expect(await notes()).toEqual([
      "3 uses os.ReadFile",
      '4 uses template.New("").ParseFiles',
      "5 uses os.Hostname",
      "6 uses exec.LookPath",
    ]);

    write({ "wasmfn.yaml": `${MANIFEST}fallbacks: [files, processes]\n` });
    expect(await notes()).toEqual(["5 uses os.Hostname"]);
  });

  it("refuses to embed local settings, but embeds samples and generated files", async () => {
    const { run, write } = goProject(
      {
        ".gitignore": ".token\n*.local.yaml\ngenerated.json\nsecrets.go\n",
        "main.go": 'package main\nimport _ "example.com/lib"\nfunc main() {}',
        "lib/go.mod": "module example.com/lib\ngo 1.24",
        "lib/lib.go":
          'package lib\nimport "embed"\n//go:embed all:data\nvar Data embed.FS',
        "lib/data/.env.example": "",
        "lib/data/.helmignore": "",
        "lib/data/defaults.env": "",
        "lib/data/generated.json": "",
      },
      local("example.com/lib", "./lib"),
    );
    expect(await run("git init --quiet && bash build")).toMatch(
      /^note: .*generated\.json, which Git ignores\nbuilt /u,
    );

    for (const name of [".env", "a/.env.prod", ".token", "app.local.yaml"]) {
      write({ [`lib/data/${name}`]: "TOKEN=hunter2" });
      expect(await run("bash build", 1)).toContain(
        `lib/data/${name} in the module`,
      );
      await run(`rm lib/data/${name}`);
    }
    write({ "secrets.go": "package main" });
    expect(await run("bash build", 1)).toContain("secrets.go in the module");
  });

  it("names a function or file of the standard library that it cannot hook", async () => {
    const { run, write } = goProject({
      "main.go": 'package main\nimport _ "os"\nfunc main() {}',
      "changed.txt": "//go:build wasm\n\npackage os",
    });
    const file = join(
      (await run("go env GOROOT")).trim(),
      "src/os/pipe_wasm.go",
    );
    write({ "overlay.json": { Replace: { [file]: "changed.txt" } } });

    expect(await run("GOFLAGS=-overlay=overlay.json bash build", 1)).toMatch(
      /Go version is not supported.*"func Pipe\(\)"/u,
    );

    write({ "changed.txt": "//go:build js\n\npackage os\nfunc Pipe() {}" });
    expect(await run("GOFLAGS=-overlay=overlay.json bash build", 1)).toMatch(
      /Go version is not supported.*expected pipe_wasm\.go/u,
    );
  });
});
