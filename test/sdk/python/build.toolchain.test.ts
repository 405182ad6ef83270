import { createHash } from "node:crypto";
import {
  appendFile,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  symlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import {
  missingPythonTools,
  skipBytecodePass,
} from "../../support/python-project.js";
import { CLI, shell } from "../../support/harness/command.js";
import { codeBlock } from "../../support/code-blocks.js";
import { missingTool } from "../../support/tools.js";
import { templateDir } from "../../support/templates.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { tempDir } from "../../support/harness/workspace.js";

const TIMEOUT_MS = 900_000;
const INIT = `${CLI} module init . --lang python`;
const RUNNER =
  "class Runner:\n    async def RunFunction(self, req, _):\n        pass\n";

describe("sdk/python/build", { timeout: TIMEOUT_MS }, () => {
  let parent: string;
  beforeAll(() => {
    parent = tempDir();
  });

  async function project(
    files: Readonly<Record<string, string>>,
  ): Promise<string> {
    const dir = join(await mkdtemp(join(parent, "project-")), "My_Function");
    for (const [file, text] of Object.entries(files)) {
      await mkdir(dirname(join(dir, file)), { recursive: true });
      await writeFile(join(dir, file), text, { mode: 0o755 });
    }
    return dir;
  }

  async function converted(
    files: Readonly<Record<string, string>>,
  ): Promise<string> {
    const dir = await project(files);
    expect(await shell(INIT, dir)).toMatchObject({ code: 0 });
    return dir;
  }

  describe("module init", () => {
    it.each([
      ["function/fn.py", "function.fn"],
      ["src/acme/__init__.py", "acme"],
      ["main.py", "main"],
    ])("finds the function in %s", async (file, module) => {
      const dir = await converted({
        "requirements.txt": "",
        "tests/fake.py": RUNNER,
        "function/run_function_pb2_grpc.py": RUNNER,
        [file]: `class Other:\n    pass\n\n${RUNNER}`,
      });

      expect(await readFile(join(dir, "module.py"), "utf8")).toContain(
        `from ${module} import Runner\n\nrunner = Runner()\n`,
      );
      expect(await readFile(join(dir, "wasmfn.yaml"), "utf8")).toBe(
        'abi: 2\nname: "my-function"\nversion: 0.1.0\n',
      );
      expect((await shell(INIT, dir)).output).toMatch(
        /^module init: all files already exist.*\n\.\/build\nfunction-wasm module run out\/my-function\.wasm\n$/u,
      );
    });

    it("calls operate in an Upbound embedded function that has no compose", async () => {
      const dir = await converted({
        "requirements.txt": "",
        "main.py": "def operate(req, rsp):\n    pass\n",
      });

      expect(await readFile(join(dir, "module.py"), "utf8")).toContain(
        "main.operate(req, rsp)",
      );
    });

    it("prints an alternative build command when ./build already exists", async () => {
      const dir = await project({
        "pyproject.toml": "",
        "fn.py": RUNNER,
        "build/lib/x": "",
      });

      expect((await shell(INIT, dir)).output).toContain(
        "build exists already; build the module with: python3 -m wasmfn.builder",
      );
    });

    it.each([
      [
        { "tool.py": "" },
        "has a Python project and no function",
        "no function",
      ],
      [
        { "fn.py": RUNNER, "wasmfn.py": "" },
        "has wasmfn.py, the private SDK of an earlier template",
        "the wasmfn.py of an earlier template",
      ],
      [
        { "fn.py": RUNNER, "module.py": "x = 1" },
        "module.py exists and does not define runner",
        "a module.py that does not define runner",
      ],
    ])("adds nothing to a project that has $2", async (files, want) => {
      const dir = await project({ "pyproject.toml": "", ...files });
      const before = await readdir(dir);

      expect(await shell(INIT, dir)).toEqual({
        code: 2,
        output: expect.stringContaining(want),
      });
      expect(await readdir(dir)).toEqual(before);
    });
  });

  describe.skipIf(missingPythonTools())("dependencies", () => {
    let dir: string;
    let first: { code: number | null; output: string };
    beforeAll(async () => {
      dir = await converted({
        "requirements.txt": "-r base.txt\n",
        "base.txt":
          "crossplane-function-sdk-python==0.15.1\nrpds-py # not pinned\ncryptography\ngoogle-re2\npyperclip\nreferencing\n",
        "function/fn.py": [
          "import subprocess",
          "from typing import TYPE_CHECKING",
          "if TYPE_CHECKING:",
          "    import not_installed",
          "def late():",
          "    from socket import create_connection",
          "    import rpds",
          "    import not_installed",
          "    from . import helper",
          "    from . import native",
          "from cryptography.hazmat import backends",
          "class Runner:",
          "    def RunFunction(self, req, _):",
          "        self.sign()",
          "    def sign(self):",
          "        backends.default_backend()",
          "from . import clients",
        ].join("\n"),
        "function/clients.py": [
          "import sys",
          "from importlib import machinery, util",
          "try:",
          "    __import__('requests')",
          "except Exception:",
          "    pass",
          "spec = machinery.PathFinder.find_spec('httpx')",
          "sys.modules['httpx'] = util.module_from_spec(spec)",
          "import urllib3",
        ].join("\n"),
        "requests.py":
          "class adapters:\n    class HTTPAdapter:\n        pass\n",
        "httpx.py": "",
        // A folder with the name of a patched package needs no patch.
        "urllib3/example.py": "",
        "function/helper.py": "import ssl\n",
        "function/native.py":
          "def late():\n    import re2\n    import cryptography.exceptions\n    import boto3\n    import pyperclip\n    import referencing\n",
      });
      first = await shell("./build", dir);
    }, TIMEOUT_MS);

    it("fails if an HTTP client lacks a patched method, or bypasses its patch", () => {
      expect(first.output.match(/^cannot patch .*/gmu), first.output).toEqual([
        expect.stringMatching(/httpx .* a custom loader imported it/u),
        expect.stringMatching(/requests .* no attribute 'cert_verify'/u),
      ]);
    });

    it("names every unsupported import", () => {
      const noSockets =
        "a module has no sockets; use urllib or requests for HTTP";

      expect(first.code).toBe(1);
      expect(
        first.output.split("\n").filter((line) => line.startsWith("function/")),
        first.output,
      ).toEqual([
        "function/fn.py:1: cannot import subprocess: a module cannot start processes",
        `function/fn.py:6: cannot import socket: ${noSockets}`,
        "function/fn.py:7: import failed: rpds.rpds is a native extension, which a module cannot load",
        "function/fn.py:8: import failed: No module named 'not_installed'",
        `function/helper.py:1: cannot import ssl: ${noSockets}`,
        expect.stringMatching(
          /native\.py:2: .* re2\._re2 is a native extension/u,
        ),
        expect.stringMatching(/native\.py:3: .*\._rust is a native extension/u),
        expect.stringMatching(
          /native\.py:4: cannot import boto3: .*no sockets/u,
        ),
        "function/native.py:5: import failed: pyperclip cannot import ctypes: a module cannot load native libraries",
        expect.stringMatching(
          /native\.py:6: .* rpds\.rpds is a native extension/u,
        ),
        expect.stringMatching(
          /fn\.py:15: uses \S+\.default_backend, which needs \S+\._rust: a native extension/u,
        ),
      ]);
      expect(first.output).toMatch(
        /import chain: function.native -> pyperclip -> ctypes\n {2}Replace pyperclip/u,
      );
      expect(first.output.match(/UNUSED_PACKAGES.*/gu)).toEqual([
        'UNUSED_PACKAGES = ["rpds"]',
      ]);
      expect(first.output).toMatch(/UNUSED_EXTENSIONS = \["\S+\._rust"\]\n$/u);
    });

    it.each([
      ["protobuf==6.33.5", 0, "compatible, and overrides it"],
      ["pydantic==2.9.*", 0, "compatible, and overrides it"],
      ["protobuf==3.20.3", 1, "incompatible"],
      ["protobuf==8.0.0", 1, "incompatible"],
      ["pydantic==1.10.2", 1, "incompatible"],
      ["pydantic==2.99.0", 1, "incompatible"],
    ])("treats the exact version pin %s as $2", async (pin, code) => {
      const check = `.venv-module/bin/python3 -I wasmfn/builder/check_pins.py 'protobuf==7.37.1 pydantic==2.14.4'`;

      expect(await shell(`${check} '${pin}'`, dir)).toMatchObject({ code });
    });

    it("runs pip again after an upgrade of the builder", async () => {
      const restored =
        "wasmfn/builder/environment.py .venv-module/wasmfn-installed .venv-module/wasmfn-packages";

      const { output } = await shell(
        `tar cf saved.tar ${restored}; echo >>wasmfn/builder/environment.py; PIP_NO_INDEX=1 ./build; tar xf saved.tar`,
        dir,
      );

      expect(output).toContain("installing dependencies");
    });

    it("reruns pip only after the requirements change, and refuses an incompatible protobuf version", async () => {
      const unchanged = await shell("./build", dir);
      await appendFile(join(dir, "base.txt"), "protobuf<7\n");
      const changed = await shell("./build", dir);

      expect(first.output).toContain("installing dependencies");
      expect(unchanged.output).toMatch(
        /^(?:(?:note:|cannot patch) .*\n)*function\/fn\.py:1: /u,
      );
      expect(changed).toEqual({
        code: 1,
        output: expect.stringContaining(
          "the project requires protobuf<7, but the module's native extensions need protobuf 7.37.1",
        ),
      });
    });
  });

  describe.skipIf(missingPythonTools())("other layouts", () => {
    async function buildAndRun(dir: string) {
      await skipBytecodePass(dir, ".venv-module");
      const built = await shell("./build", dir);
      expect(built.code, built.output).toBe(0);
      return { log: built.output, results: await resultsOf(dir) };
    }

    async function resultsOf(dir: string, flags = "") {
      const { output } = await shell(
        `${CLI} module run out/*.wasm --output json ${flags} 2>/dev/null`,
        dir,
        SHARED_CACHE,
      );
      return JSON.parse(output).results;
    }

    it("runs an Upbound embedded function with linked models and exact pins, and warns about what cannot work", async () => {
      const dir = await project({
        ".up/models/io/bucket.py":
          "import pydantic\n\nclass Bucket(pydantic.BaseModel):\n    kind: str = 'Bucket'\n",
        "lazy/pyproject.toml":
          '[project]\nname = "lazy"\nversion = "1"\ndependencies = ["rpds-py"]\n[tool.setuptools.package-data]\n"*" = ["*.so"]\n',
        "lazy/src/lazy/__init__.py": [
          "from ssl import SSLContext",
          "import matcher",
          "def matches():",
          "    try:",
          "        return matcher.search()",
          "    except BaseException:",
          "        return False",
          "try:",
          "    from signing import _rsa",
          "except ImportError:",
          "    pass",
          "def never_referenced():",
          "    import rpds",
          "def never_called():",
          "    from . import _unused",
          "def suffix():",
          "    import pure",
          "    return pure.SUFFIX",
        ].join("\n"),
        "lazy/src/lazy/_unused.so": "",
        "lazy/src/matcher/__init__.py": "from ._native import search",
        "lazy/src/matcher/_native.so": "",
        "lazy/src/kubernetes/__init__.py": "",
        "lazy/src/signing/__init__.py": "",
        "lazy/src/signing/_rsa.so": "",
        "lazy/src/pure/__init__.py": "SUFFIX = 's'",
        "fn/templates/bucket.yaml": "",
        // These releases have no wheels for a current Python.
        "fn/.python-version": "3.11\n",
        "fn/requirements.txt":
          "crossplane-function-sdk-python==0.3.0\nprotobuf==5.27.2\npydantic==2.9.2\nhttpx==0.27.0\ncel-python\npyjwt\n../lazy\n",
        "fn/main.py": [
          "import celpy, httpx, jwt, kubernetes, lazy, pydantic",
          "from crossplane.function import resource, response",
          "from .model.io import bucket",
          "client = httpx.Client()",
          "class XR(pydantic.BaseModel):",
          "    spec: bucket.Bucket",
          "    items: list[bucket.Bucket]",
          "    data: pydantic.Base64Str | None = None",
          "def compose(req, rsp):",
          "    observed = resource.dict_to_struct({'spec': {'kind': 'A'}, 'items': [{}]})",
          "    assert XR(**observed).spec.kind == 'A' and not hasattr(observed, 'get')",
          "    assert XR(**resource.struct_to_dict(observed)).items[0].kind == 'Bucket'",
          "    response.normal(rsp, bucket.Bucket().kind + lazy.suffix())",
          "    cel = celpy.Environment()",
          "    assert cel.program(cel.compile('1 + 2')).evaluate({}) == 3",
          "    token = jwt.encode({'sub': 'a'}, 'k' * 32)",
          "    assert jwt.decode(token, 'k' * 32, ['HS256']) == {'sub': 'a'}",
          // protobuf 5 accepts a boolean for an enum.
          "    rsp.desired.composite.ready = True",
          "    assert type(rsp.desired.composite)(ready=True).ready == 1",
          "    if req.meta.tag == 'never':",
          "        lazy.never_called()",
          "    if 'matches' in req.input.fields:",
          "        lazy.matches()",
        ].join("\n"),
      });
      const folder = join(dir, "fn");
      await symlink("../.up/models", join(folder, "model"));
      expect(await shell(INIT, folder)).toMatchObject({ code: 0 });
      await appendFile(
        join(folder, "module.py"),
        'UNUSED_EXTENSIONS = ["lazy._unused"]\nUNUSED_PACKAGES = ["matcher", "re2"]\n' +
          codeBlock("docs/python.md", "python", "celpy"),
      );
      await skipBytecodePass(folder, ".venv-module");
      // A local package is the project's own code, so it may not just skip an extension.
      const { output } = await shell("./build", folder);
      expect(output.match(/^lazy\/.*/gmu), output).toEqual([
        expect.stringContaining(":9: signing._rsa is a native extension"),
      ]);
      await appendFile(join(folder, "wasmfn.yaml"), "fallbacks: [apis]\n");

      const { log, results } = await buildAndRun(folder);

      expect(results).toMatchObject([{ message: "Buckets" }]);
      expect(log).toMatch(
        /note: the module uses pydantic .* selected 2\.9\.2/u,
      );
      expect(log).toMatch(
        /note: the module uses protobuf 7\.37\.1.* selected 5\.27\.2\n/u,
      );
      expect(log).toContain(
        "note: the module contains these data files: function/templates/bucket.yaml\n",
      );
      expect(log).not.toContain("warmup.json");
      expect(log.match(/^warning: .*/gmu)).toEqual([
        expect.stringContaining("lazy runs without signing._rsa, a native"),
        expect.stringMatching(
          /kubernetes is a Kubernetes client.*Requirements/u,
        ),
        expect.stringContaining(
          "main.py uses Base64Str, which changed in pydantic 2.10",
        ),
        expect.stringContaining("re2._re2 is a native extension of google-re2"),
        expect.stringContaining("yaml._yaml is a native extension of pyyaml"),
        expect.stringContaining("rpds.rpds is a native extension of rpds-py"),
      ]);
      expect(
        await resultsOf(folder, "--config '{matches: true}'"),
      ).toMatchObject([
        {
          severity: "SEVERITY_FATAL",
          message: expect.stringMatching(
            /matcher\.search was used.*UNUSED_PACKAGES/u,
          ),
        },
      ]);
    });

    it("includes the packages that `lazy import` names, also in a library", async () => {
      const dir = await converted({
        "requirements.txt": "crossplane-function-sdk-python\n./local\n",
        ...Object.fromEntries(
          [..."abcde"].map((name) => [
            `installed/${name}/__init__.py`,
            `NAME = "${name}"`,
          ]),
        ),
        "installed/acme.py": [
          '__lazy_modules__ = ["e"]',
          "import e",
          "lazy import c, not_installed",
          "lazy from d import NAME",
          "def names(): return c.NAME + NAME + e.NAME",
        ].join("\n"),
        // The standard library is in a folder of this name too.
        "local/lib.py": 'NAME = "f"',
        "local/pyproject.toml": '[project]\nname = "local"\nversion = "1"\n',
        "fn.py": [
          "lazy import a, acme, lib",
          "lazy import also_not_installed",
          "lazy from b import NAME",
          "lazy from crossplane.function import response",
          "class Runner:",
          "    def RunFunction(self, req, _):",
          "        rsp = response.to(req)",
          '        response.normal(rsp, eval("a").NAME + NAME + acme.names() + lib.NAME)',
          "        return rsp",
        ].join("\n"),
      });
      await skipBytecodePass(dir, ".venv-module");
      await shell("mv installed/* .venv-module/lib/*/site-packages", dir);

      expect((await buildAndRun(dir)).results).toMatchObject([
        { message: "abcdef" },
      ]);
    });

    it("runs a function with its own generated protobuf code and no SDK", async () => {
      const generated = "test/fixtures/run_function_pb2.py";
      const dir = await converted({
        "requirements.txt": "protobuf==7.37.1\n",
        "acme/run_function_pb2.py": await readFile(
          join(root, generated),
          "utf8",
        ),
        "acme/fn.py": [
          "from . import run_function_pb2 as fnv1",
          "class Runner:",
          "    def RunFunction(self, req, _):",
          "        assert isinstance(req, fnv1.RunFunctionRequest)",
          "        return fnv1.RunFunctionResponse(results=[{'severity': 3, 'message': 'own'}])",
        ].join("\n"),
      });

      expect((await buildAndRun(dir)).results).toMatchObject([
        { message: "own" },
      ]);
    });
  });

  describe.skipIf(missingTool("python3"))("uv sources", () => {
    async function requirementsWith(source: string) {
      const dir = await project({
        "pyproject.toml": '[tool.uv.workspace]\nmembers = ["libs/*"]\n',
        "libs/schemas/pyproject.toml": '[project]\nname = "acme-models"\n',
        "fn/pyproject.toml": `[project]\ndependencies = ["acme_models>=1"]\n[tool.uv.sources]\nacme-models = ${source}\n`,
      });
      return await shell(
        "python3 -B -c 'from wasmfn.builder import dependencies; print(*dependencies.read().arguments)'",
        join(dir, "fn"),
        { PYTHONPATH: templateDir("python"), PYTHONDONTWRITEBYTECODE: "1" },
      );
    }

    it.each([
      ["{ workspace = true }", /^\S+\/My_Function\/libs\/schemas\n$/u],
      ['{ path = "../libs/schemas" }', /^\S+\/My_Function\/libs\/schemas\n$/u],
      [
        '{ index = "private" }',
        /cannot install acme-models from its tool\.uv\.sources entry/u,
      ],
    ])(
      "never takes a package with the source %s from the public index",
      async (source, want) => {
        expect((await requirementsWith(source)).output).toMatch(want);
      },
    );
  });

  describe.skipIf(missingPythonTools())("native extensions", () => {
    const EXPORT = "python3 -B -m wasmfn.builder extensions exported";
    const environment = (dir: string) => ({
      FUNCTION_WASM_PYTHON_EXTENSIONS: join(dir, "cache"),
      PATH: `${dir}/bin:${process.env["PATH"]}`,
      PIP_FIND_LINKS: dir,
      PIP_NO_INDEX: "1",
    });

    /** A project whose only extension is built from a local source package by `recipe`. */
    async function withRecipe(recipe: string, hash?: string): Promise<string> {
      const dir = await converted({
        "requirements.txt": "",
        "fn.py": RUNNER,
        "tiny-1.0/LICENSE": "",
        "tiny-1.0/pyproject.toml":
          '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
        "tiny-1.0/backend.py": [
          "import pathlib",
          "def prepare_metadata_for_build_wheel(folder, config_settings=None):",
          "    info = pathlib.Path(folder, 'tiny-1.0.dist-info')",
          "    info.mkdir()",
          "    (info / 'METADATA').write_text('Metadata-Version: 2.1\\nName: tiny\\nVersion: 1.0\\n')",
          "    return info.name",
        ].join("\n"),
      });
      await shell("tar -czf tiny-1.0.tar.gz tiny-1.0", dir);
      const archive = await readFile(join(dir, "tiny-1.0.tar.gz"));
      const digest = hash ?? createHash("sha256").update(archive).digest("hex");
      await writeFile(
        join(dir, "wasmfn/recipes/sources.txt"),
        `tiny==1.0 --hash=sha256:${digest}\n`,
      );
      await writeFile(join(dir, "wasmfn/recipes/tiny.sh"), recipe);
      return dir;
    }

    it("builds an extension once for concurrent builds that follow an interrupted build", async () => {
      const dir = await withRecipe(
        'echo half >"$1"; [[ -z $INTERRUPT ]] || { kill -KILL $PPID; exit; }; echo whole >"$1"',
      );
      const env = environment(dir);

      const interrupted = await shell(`INTERRUPT=1 ${EXPORT}`, dir, env);
      const builds = await Promise.all(
        [1, 2].map((n) => shell(`${EXPORT}-${n}`, dir, env)),
      );

      expect(interrupted.code).not.toBe(0);
      expect(
        builds.filter(({ output }) => output.includes("building")),
      ).toHaveLength(1);
      expect(
        (await shell("cat exported-*/*/extension.wasm; ls cache", dir)).output,
      ).toMatch(/^whole\nwhole\ntiny-1\.0-\w{16}\ntiny-1\.0-\w{16}\.lock\n$/u);
    });

    it("refuses a source package whose hash does not match", async () => {
      const dir = await withRecipe('touch "$1"', "0".repeat(64));

      const { code, output } = await shell(EXPORT, dir, environment(dir));

      expect(code).toBe(1);
      expect(output).toMatch(
        /DO NOT MATCH THE HASHES.*cannot download the source package of tiny 1\.0\n$/su,
      );
    });

    it("names the missing tools", async () => {
      const missing = "#!/bin/sh\nexit 127\n";
      const dir = await converted({
        "requirements.txt": "",
        "fn.py": RUNNER,
        "bin/clang": missing,
        "bin/function-wasm": missing,
        "bin/npm": missing,
        "bin/rustc": missing,
      });

      const { code, output } = await shell("./build", dir, environment(dir));

      expect(code).toBe(69);
      expect(output).toMatch(
        /^cannot find the native extensions of protobuf and pydantic-core\. .*\n {2}.*rustup target add wasm32-wasip2\n {2}clang: install clang\n$/u,
      );
    });
  });
});
