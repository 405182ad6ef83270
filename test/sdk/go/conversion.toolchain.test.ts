import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { beforeAll, describe, expect, it } from "vitest";

import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import { root } from "../../support/committed-files.js";
import { run } from "../../support/examples.js";
import { local, requireFromModuleCache } from "../../support/go-project.js";
import { missingTool } from "../../support/tools.js";
import { PROGRAM, moduleRun } from "../../support/harness/command.js";
import { tempDir } from "../../support/harness/workspace.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";

const FIXTURE = join(root, "test/guests/go-function");
const LIBRARY = "example.com/function-wasm-test/server";

/** V8 compiles lazily, so this takes seconds where the server's compile takes a minute. */
const PRINT_WARM_UP_REQUEST = `
  import { readFileSync } from "node:fs";
  import { WASI } from "node:wasi";
  const wasi = new WASI({ version: "preview1", args: ["function"] });
  const imports = { ...wasi.getImportObject(), wasmfn: { log: () => 0, http: () => 0n } };
  const { instance } = await WebAssembly.instantiate(readFileSync(process.argv[1]), imports);
  wasi.initialize(instance);
  const range = instance.exports.wasmfn_warm_up_request();
  const bytes = Buffer.from(instance.exports.memory.buffer, Number(range >> 32n), Number(range & 0xffff_ffffn));
  console.log(bytes.toString("base64"));`;

describe.skipIf(missingTool("go"))("a converted Go function", () => {
  let dir = "";
  const at = (path: string) => join(dir, "a function", path);
  const build = () => run(at("build"), []);
  const call = (...args: string[]) =>
    moduleRun([at("out/function-greeter.wasm"), ...args], SHARED_CACHE);
  function edit(path: string, from: string, to: string): void {
    const text = readFileSync(at(path), "utf8");
    expect(text).toContain(from);
    writeFileSync(at(path), text.replace(from, to));
  }

  beforeAll(async () => {
    dir = tempDir();
    cpSync(FIXTURE, at("."), { recursive: true });
    const init = [PROGRAM, "module", "init", at("."), "--lang", "go"];
    expect(await run(process.execPath, init)).toMatchObject({ code: 0 });
    edit("cmd/function/module.go", "Args()", 'Args("--feature")');
    const { code, output } = await build();
    expect(code, output).toBe(0);
  });

  it("runs main after every init function, with its flag defaults and the project's arguments", async () => {
    const { code, stdout } = await call();

    expect(code).toBe(0);
    expect(stdout).toContain("default-region scheme feature=true");
  });

  it("records its adapter's version once, also after a rebuild", async () => {
    expect(await build()).toMatchObject({ code: 0 });

    const bytes = readFileSync(at("out/function-greeter.wasm"));
    const sections = WebAssembly.Module.customSections(
      new WebAssembly.Module(bytes),
      "wasmfn.adapter",
    );
    expect(sections.map((text) => `${Buffer.from(text)}\n`)).toEqual([
      readFileSync(at("wasmfn/VERSION"), "utf8"),
    ]);
  });

  it("logs no debug lines or masked values, and can have a snapshot", async () => {
    const { stderr } = await call();

    expect(stderr).toBe(
      'module run: info: an info line logr=*** slog={"password":"***"}\n',
    );
  });

  it("explains a failed file access", async () => {
    for (const file of ["/templates/a.yaml", "a.yaml"]) {
      const { code, stderr } = await call("--config", JSON.stringify({ file }));

      expect(code).toBe(1);
      expect(stderr).toContain("a module has no files");
    }
  });

  it("fails a call that continues without a file, unless the manifest has that fallback", async () => {
    const config = ["--config", "{optional: /etc/function/region}"];
    const manifest = join(dir, "fallback.yaml");
    writeFileSync(manifest, "abi: 1\nfallbacks: [files]\n");

    expect(await call(...config)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(
        /none of the pod's files.*internal\/fn\/fn\.go:\d+.*add files to fallbacks/u,
      ),
    });
    expect(await call(...config, `--manifest=${manifest}`)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("default-region"),
    });
  });

  it("reports the cause when main exits before Serve", async () => {
    const [manifest, policy] = [join(dir, "tmp.yaml"), join(dir, "tmp.cedar")];
    writeFileSync(
      manifest,
      "abi: 1\nrequires: {filesystem: {privateTmp: true}}\n",
    );
    writeFileSync(policy, "permit (principal, action, resource);\n");

    const { code, stderr } = await call(
      `--manifest=${manifest}`,
      `--sandbox-policy-file=${policy}`,
    );

    expect(code).toBe(1);
    expect(stderr).toMatch(
      /exited with status 2 .*flag provided but not defined: -typo/u,
    );
  });

  it("embeds the request that `module run` saves as its warm-up request", async () => {
    const config = ["--config", "{note: a-typical-value}"];
    await call(...config, "--save-request", at("cmd/function/warmup.json"));
    expect(await build()).toMatchObject({ code: 0 });

    const { code, output } = await run(process.execPath, [
      "--no-warnings",
      "--input-type=module",
      "--eval",
      PRINT_WARM_UP_REQUEST,
      at("out/function-greeter.wasm"),
    ]);

    expect(code, output).toBe(0);
    const bytes = Buffer.from(output, "base64");
    expect(fromBinary(RunFunctionRequestSchema, bytes).input).toMatchObject({
      config: { note: "a-typical-value" },
    });
  });

  it("links the type warm-up with the SDK's JSON library", () => {
    const module = readFileSync(at("out/function-greeter.wasm"));
    const files = ["warm_up_lookup.go", "warm_up_sdk_json.go"];

    expect(files.filter((file) => module.includes(file))).toEqual(files);
  });

  it("omits the Kubernetes API types that only the SDK's dependencies register", () => {
    const module = readFileSync(at("out/function-greeter.wasm"));

    expect(module.includes("k8s.io/apimachinery/pkg/runtime")).toBe(true);
    expect(module.includes("k8s.io/api/batch/v1")).toBe(false);
  });

  it("omits the project path", () => {
    expect(readFileSync(at("out/function-greeter.wasm")).includes(dir)).toBe(
      false,
    );
  });

  it("leaves the sources unchanged", () => {
    for (const file of [
      "cmd/function/main.go",
      "internal/server/server.go",
      "go.mod",
    ])
      expect(readFileSync(at(file))).toEqual(readFileSync(join(FIXTURE, file)));
  });

  it("fails the build with the original position of an error, or when nothing calls Serve", async () => {
    const file = "internal/server/server.go";

    edit(file, "options...)", "missing...)");
    expect((await build()).output).toMatch(/server\.go:12:\d+: undefined/u);
    edit(file, "sdk.Serve(f, missing...)", "options[0](nil)");
    expect(await build()).toMatchObject({
      code: 1,
      output: expect.stringContaining("never calls Serve"),
    });
  });

  it.each(["a local directory", "the module cache"])(
    "runs a main whose Serve is in a library in %s",
    async (location) => {
      const project = mkdtempSync(join(dir, "shared-"));
      const fn = join(project, "fn");
      cpSync(FIXTURE, fn, { recursive: true });
      const library = join(project, "shared");
      renameSync(join(fn, "internal/server"), library);
      writeFileSync(join(library, "go.mod"), `module ${LIBRARY}\n\ngo 1.24\n`);
      const main = join(fn, "cmd/function/main.go");
      writeFileSync(
        main,
        readFileSync(main, "utf8").replace(
          "example.com/function-greeter/internal/server",
          LIBRARY,
        ),
      );
      if (location === "the module cache")
        await requireFromModuleCache(LIBRARY, library, fn);
      else appendFileSync(join(fn, "go.mod"), local(LIBRARY, "../shared"));
      const goMod = readFileSync(join(fn, "go.mod"), "utf8");

      const init = [PROGRAM, "module", "init", fn];
      expect(await run(process.execPath, init)).toMatchObject({ code: 0 });
      const built = await run(join(fn, "build"), []);

      expect(built.code, built.output).toBe(0);
      expect(readFileSync(join(fn, "go.mod"), "utf8")).toBe(goMod);
      const ran = await moduleRun(
        [join(fn, "out/function-greeter.wasm")],
        SHARED_CACHE,
      );
      expect(ran).toMatchObject({
        code: 0,
        stdout: expect.stringContaining("default-region"),
      });
    },
  );
});
