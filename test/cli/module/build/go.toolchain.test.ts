import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { textOf } from "../../../support/committed-files.js";
import { missingTool } from "../../../support/tools.js";
import { CLI } from "../../../support/harness/command.js";
import { project, utf16 } from "../../../support/harness/workspace.js";

const BUILD = `${CLI} module build`;
const SDK = "github.com/crossplane/function-sdk-go";
/** Lists the files that differ from the last `git add`, also ignored ones. */
const CHANGES = "git diff --name-only && git ls-files --others --directory";

const GO_MODULE = {
  "go.mod": textOf("examples/go/go.mod"),
  "go.sum": textOf("examples/go/go.sum"),
  // V8 compiles lazily, so this starts a module in a second. It also prints the warm-up request.
  "start.mjs": `import { readFileSync } from "node:fs";
import { WASI } from "node:wasi";
const wasi = new WASI({ version: "preview1", args: ["function"] });
const imports = { ...wasi.getImportObject(), wasmfn: { log() {}, http() {} } };
const { instance } = await WebAssembly.instantiate(readFileSync(process.argv[2]), imports);
wasi.initialize(instance);
const range = instance.exports.wasmfn_warm_up_request();
process.stdout.write(Buffer.from(instance.exports.memory.buffer, Number(range >> 32n), Number(range & 0xffffffffn)));`,
};
const START = "node --no-warnings start.mjs";

const LIBRARY = `package server

import (
	"fmt"
	"os"

	"${SDK}"
)

func Run(name string) {
	fmt.Println(name, os.Args[1:])
	panic(function.Serve(nil))
}
`;
const main = (name: string) =>
  `package main\n\nimport "example.com/function-greeter/server"\n\nfunc main() { server.Run("${name}") }\n`;

/** The manual's file with arguments. */
const MODULE_GO = /```go\n(.*?)```/su
  .exec(textOf("docs/migration.md"))[1]
  .replace("github.com/example/function-hello", "example.com/function-greeter");

describe.skipIf(missingTool("go"))("module build: Go", () => {
  it("builds several functions under one go.mod with their own settings, and writes only out/", async () => {
    const { dir, run } = project({
      ...GO_MODULE,
      "build/Makefile": "",
      "server/server.go": LIBRARY,
      "cmd/a/main.go": main("a"),
      "cmd/a/module.go": "package main\n",
      "cmd/b/main.go": main("b"),
      "cmd/b/module.go": `\uFEFF${MODULE_GO.replaceAll("\n", "\r\n")}`,
      "cmd/b/wasmfn.yaml": utf16("abi: 1\nname: blog\n"),
      "cmd/b/warmup.json": utf16(
        '{"input": {"note": "a `typical` \\"value\\""}}\n',
      ),
      "cmd/broken/main.go": main("c").replace("Run", "Typo"),
      "cmd/tool/main.go": "package main\n\nfunc main() {}\n",
    });
    await run("git init --quiet && git add .");

    const output = await run(`${BUILD} cmd/*`, 1);

    expect(output).toContain("[2/4] cmd/b\n");
    expect(output).toContain("with wasmfn.yaml, module.go, warmup.json\n");
    expect(output).toMatch(
      /2 built, 1 skipped, 1 failed\n.*undefined: server\.Typo.*run: function-wasm module build cmd\/broken\n$/su,
    );
    expect(await run(CHANGES)).toBe(
      "cmd/a/out/\ncmd/b/out/\ncmd/broken/out/\ncmd/tool/out/\n",
    );
    expect(await run(`${START} cmd/a/out/a.wasm`)).toBe("a []\n");
    expect(await run(`${START} cmd/b/out/blog.wasm`)).toMatch(
      /^b \[--feature-gates=Example=true\]\n.*a `typical` "value"/su,
    );
    expect(await run("cat cmd/{a,b}/out/wasmfn.yaml")).toBe(
      'abi: 1\nname: "a"\nabi: 1\nname: blog\n',
    );
    expect(readFileSync(join(dir, "cmd/b/out/blog.wasm")).includes(dir)).toBe(
      false,
    );
  });

  it("expands Go's patterns and import paths to main packages", async () => {
    const { run } = project({
      "go.mod": "module example.com/fn\n\ngo 1.24\n",
      "cmd/a/main.go": "package main",
      "cmd/library/library.go": "package library",
      "b/main.go": "package main",
    });

    const output = await run(`${BUILD} ./cmd/... example.com/fn/b ./...`, 2);

    expect(output.match(/\[\d.*/gu)).toEqual(["[1/2] cmd/a", "[2/2] b"]);
  });

  it("keeps a minimal project tidy when it has a module.go", async () => {
    const { run, write } = project({});
    await run(`${CLI} module init greeter --lang go --minimal`);
    write({ "greeter/module.go": MODULE_GO });

    expect(
      await run("cd greeter && go mod tidy -diff 2>/dev/null && gofmt -l ."),
    ).toBe("");
  });

  it("runs concurrent builds in a go.work with an empty cache, also with symbolic links and trailing slashes in paths", async () => {
    const { run } = project({
      ...GO_MODULE,
      "server/server.go": LIBRARY,
      "my fn/go.mod": "module example.com/shop\n\ngo 1.24\n",
      "my fn/main.go": main("shop"),
    });
    await run("go work init . 'my fn' && ln -s 'my fn' link");

    const output =
      await run(`export GOCACHE=$(go env GOCACHE) XDG_CACHE_HOME=$PWD/.cache
      ${BUILD} 'my fn' & cd link && ${BUILD} && wait $!`);

    expect(output.match(/built .*shop\.wasm/gu)).toHaveLength(2);
    expect(await run(`${START} link/out/shop.wasm`)).toBe("shop []\n");

    await run(`cp link/out/shop.wasm first.wasm && ln -s . self
      for name in GOMODCACHE GOPATH GOROOT GOCACHE; do
        ln -s "$(go env $name)" .$name && export $name=$PWD/.$name/
      done
      GOWORK=$PWD/self/go.work ${BUILD} link && cmp first.wasm link/out/shop.wasm`);
  });

  it("builds a function with its own server from a vendor/ that has only the SDK's messages, once the printed module.go is saved", async () => {
    const { run, write } = project({
      ...GO_MODULE,
      "cmd/function/main.go": `package main

import fnv1 "${SDK}/proto/v1"

type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer
	region string
}

func init() { println("started") }

func main() {
	println("*/ \u001B \r") /* //go:embed missing */
	fnv1.RegisterFunctionRunnerServiceServer(nil, &Function{region: "eu"})
}
`,
    });
    await run("go mod vendor");
    const refusal = await run(BUILD, 1);
    const [, source] = refusal.split(
      /Save this as \S*cmd\/function\/module\.go:\n\n/u,
    );
    write({ "cmd/function/module.go": source });
    await run("rm -r out && git init --quiet && git add --force .");

    await run(`GOPROXY=off ${BUILD}`);

    expect(await run(CHANGES)).toBe("out/\n");
    expect(await run(`${START} out/function-greeter.wasm`)).toBe("started\n");
  });

  it("ends with Go's message if a dependency is missing", async () => {
    const { run } = project({
      ...GO_MODULE,
      "server/server.go": LIBRARY,
      "main.go": main("a"),
      "other.go": 'package main\n\nimport _ "example.com/missing"\n',
    });

    const output = await run(`GOPROXY=off ${BUILD}`, 1);

    expect(output).toMatch(/to add it:\s+go get example\.com\/missing\n$/u);
  });

  it("uses a project's copy of the adapter until the project drops it", async () => {
    const { run } = project({
      ...GO_MODULE,
      "server/server.go": LIBRARY,
      "main.go": main("a"),
    });
    await run(`${CLI} module init .`);

    expect(await run(BUILD)).toMatch(
      /the project's own go adapter \(version \d+\)\n/u,
    );
    await run(
      "mv out .before && rm -r wasmfn build && sed -i.bak s/wasip1/ignore/ module.go",
    );
    expect(await run(BUILD)).toContain("this CLI's go adapter");

    expect(await run(`${START} out/function-greeter.wasm`)).toBe("a []\n");
    await run("cmp {.before,out}/wasmfn.yaml");
  });
});
