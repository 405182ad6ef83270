import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import { codeBlock } from "../../../support/code-blocks.js";
import { root, textOf } from "../../../support/committed-files.js";
import {
  credentialGuide,
  expectReads,
  recipe,
  RECIPE_FILES,
  RECIPE_FLAGS,
  recipeComposition,
} from "../../../support/migration-recipes.js";
import {
  missingPythonTools,
  PYTHON_EXTENSIONS,
} from "../../../support/python-project.js";
import { SHARED_CACHE } from "../../../support/shared-cache.js";
import { writeTemplate } from "../../../support/templates.js";
import { missingTool } from "../../../support/tools.js";
import { linkInstalled } from "../../../support/typescript-example.js";
import { CLI } from "../../../support/harness/command.js";
import { project } from "../../../support/harness/workspace.js";

const BUILD = `${CLI} module build`;
const NEW_FILES = "git ls-files --others --directory";

describe("module build: TypeScript", () => {
  const RUN = `${CLI} module run out/greeter.wasm --xr xr.yaml`;

  async function minimal(files = {}) {
    const created = project({}, SHARED_CACHE);
    await writeTemplate("typescript-minimal", created.dir);
    await linkInstalled(created.dir);
    created.write(files);
    return created;
  }

  it("writes only the module and its manifest, without the cache's path", async () => {
    const { dir, run } = await minimal({ "build/tool": "" });
    await run("rm wasmfn.yaml && git init --quiet && git add --force .");

    expect(await run(BUILD)).toMatch(
      /^.*this CLI's typescript adapter .* no settings files\n(?:.*(?:waiting|still).*\n)*.*built .*\nout\/greeter\.wasm\n$/u,
    );

    expect(await run(`${NEW_FILES} && ls -A out | LC_ALL=C sort`)).toBe(
      "out/\n.gitignore\ngreeter.wasm\nwasmfn.yaml\n",
    );
    expect(await run(RUN)).toContain("greeting: hello, world");
    const module = readFileSync(join(dir, "out/greeter.wasm"));
    expect(module.includes("function-wasm/adapters")).toBe(false);
  });

  it("fails if it would drop the server's setup, and builds with the printed file", async () => {
    const { run, write } = await minimal({
      "src/function.ts": `import { to } from "@crossplane-org/function-sdk-typescript";\nexport class Fn {
        RunFunction(request, logger) { logger.info("logged in"); return to(request); }\n}`,
      "src/main.ts": `import { Fn } from "./function.ts";
        serve(new Fn({ backups: true }), { logger: pino({ redact: ["token"] }) }); /* \u2028 \0 */ \\`,
    });

    const [errors, printed] = (await run(BUILD, 1)).split("module.mjs:\n");
    write({ "module.mjs": printed });
    await run(BUILD);

    expect(errors).toContain("\n  src/main.ts:2: serve(new Fn({ backups");
    expect(await run(RUN)).toContain("logged in");
  });

  it("fails a call after a caught denial in the function's own code", async () => {
    const { run } = await minimal({
      "src/function.ts": `export const compose: ComposeFunction = (_, response) => {
        try { new Date().toLocaleDateString("de"); } catch {}
        return response;
      };`,
    });
    await run(BUILD);

    expect(await run(RUN, 1)).toContain("fallbacks");
  });

  it.each([
    {
      name: "a default export",
      entry:
        'export default compose;\nexport const options = { logLevel: "error" };',
    },
    {
      name: "the import of a deleted copy of the adapter",
      entry:
        'import { component } from "./wasmfn/component.js";\nexport const run = component(compose, { logLevel: "error" });',
    },
  ])("uses a module.mjs with $name", async ({ entry }) => {
    const { run } = await minimal({
      "module.mjs": `import { compose } from "./src/function.ts";\n${entry}\n`,
    });

    expect(await run(BUILD)).not.toMatch(/warning|note/u);

    const output = await run(RUN);
    expect(output).toContain("greeting: hello, world");
    expect(output).not.toContain("greeted");
  });

  it("ends with the cause if module.mjs exports no function", async () => {
    const { run } = await minimal({ "module.mjs": "export const a = 1;" });

    expect(await run(BUILD, 1)).toMatch(
      /module\.mjs: expected the function as its default export.*\n$/u,
    );
  });

  it("module init prints the command that makes ESLint skip the copy", async () => {
    const { run } = await minimal();
    await run("npm pkg set 'scripts.lint:fix=eslint . --fix'");

    const [command] = /npm pkg set.*/u.exec(await run(`${CLI} module init .`));

    expect(await run(`${command} && npm pkg get scripts.lint:fix`)).toMatch(
      /eslint --ignore-pattern wasmfn .* \. --fix/u,
    );
  });
});

const inMethod = (code: string) => code.replaceAll(/^(?=.)/gmu, " ".repeat(8));

const PYTHON_RECIPES = `import base64, os, secrets
from crossplane.function import request, resource, response

class FunctionRunner:
    def __init__(self):
        self.cluster = os.environ["CLUSTER"]

    async def RunFunction(self, req, _):
        rsp = response.to(req)
        xr = resource.struct_to_dict(req.observed.composite.resource)
${inMethod(recipe("python", "require_resources"))}
${inMethod(credentialGuide("python", "get_credentials"))}
${inMethod(recipe("python", "token_urlsafe"))}
        owner = namespace["metadata"]["labels"]["owner"]
        response.normal(rsp, f"owner={owner} classes={len(classes)} tokenLength={len(token)}")
        response.normal(rsp, f"cluster={self.cluster}")
        return rsp
`;

const PYTHON_ENTRY =
  codeBlock("docs/python.md", "python", "runner = FunctionRunner()").replace(
    /^runner = .*\n/mu,
    "",
  ) + codeBlock("docs/python.md", "python", "class Runner");

/** An Upbound embedded function with a relative import, and the server that docs/python.md names. */
const EMBEDDED_FILES = {
  "embedded-server.py": textOf("examples/embedded-server.py"),
  "embedded/model.py": 'KIND = "Bucket"\n',
  "embedded/main.py": `from .model import KIND

def compose(req, rsp):
    rsp.desired.resources["a"].resource.update({"apiVersion": "a.example.org/v1", "kind": KIND})
`,
};

describe.skipIf(missingPythonTools())("module build: Python", () => {
  it("builds the function of a Crossplane project, with its models, and then the migration recipes", async () => {
    const { dir, run, write } = project(
      {
        "crossplane-project.yaml": "kind: Project\n",
        "functions/kcl/main.k": "",
        "functions/compose-app/build/Makefile": "",
        "functions/compose-app/warmup.json": "{}",
      },
      { ...SHARED_CACHE, FUNCTION_WASM_PYTHON_EXTENSIONS: PYTHON_EXTENSIONS },
    );
    cpSync(join(root, "test/guests/python-project"), dir, { recursive: true });
    await run("git init --quiet && git add --force .");

    const output = await run(BUILD);

    expect(output).toContain("1 built, 1 skipped, 0 failed");
    expect(output).toMatch(/note: .*warmup\.json.* in module\.py/u);
    expect(await run(NEW_FILES)).toBe("functions/compose-app/out/\n");
    expect(
      await run(
        `${CLI} module run functions/compose-app/out/compose-app.wasm --xr xr.yaml`,
      ),
    ).toContain("retentionDays: 30");

    write({
      "functions/compose-app/serve.py": "serve(FunctionRunner(backups=True))",
    });
    expect(await run(`${BUILD} functions/compose-app`, 1)).toMatch(
      /serve\.py:1: .*backups=True.*\n.* Save this as \S+compose-app\/module\.py:\n[^]*runner = FunctionRunner\(\)/u,
    );

    // The recipes reuse this project, because installing its dependencies takes most of the time.
    const composition = recipeComposition("compose-app.wasm");
    composition.spec.pipeline[0].input.env = [{ name: "CLUSTER", value: "eu" }];
    write({
      ...RECIPE_FILES,
      "composition.yaml": composition,
      "functions/compose-app/module.py": PYTHON_ENTRY,
      "functions/compose-app/function/fn.py": PYTHON_RECIPES,
      "functions/compose-app/wasmfn.yaml": credentialGuide(
        "yaml",
        "requires:",
      ).replace("name: recipe", "name: compose-app"),
    });
    await run(`${BUILD} && cp -R functions/compose-app/out out`);
    expect(await expectReads(run)).toContain("cluster=eu");

    async function renderSecret(flags = "") {
      const rendered = await run(
        `${CLI} render xr.yaml composition.yaml --module-dir out ${RECIPE_FLAGS} ${flags} 2>/dev/null`,
      );
      return parseAllDocuments(rendered)
        .map((document) => document.toJS())
        .find(({ kind }) => kind === "Secret");
    }
    const secret = await renderSecret();
    write({ "observed.yaml": secret });
    expect((await renderSecret()).data).not.toEqual(secret.data);
    expect((await renderSecret("-o observed.yaml")).data).toEqual(secret.data);

    write(EMBEDDED_FILES);
    const [native] = /--native '[^']*embedded-server\.py'/u.exec(
      textOf("docs/python.md"),
    );
    expect(
      await run(
        `cd embedded && ln -s ../functions/compose-app/out . && ${CLI} module run ${native}`,
      ),
    ).toContain("kind: Bucket");
  }, 900_000);
});

describe.skipIf(missingTool("python3"))("module build: the cache", () => {
  /** Without dependencies, the builder starts and then fails immediately. */
  const FILES = {
    "pyproject.toml": "",
    "module.py": "runner = None\n",
    "argparse.py": 'raise SystemExit("the project shadows the builder")',
  };
  const ENV = { FUNCTION_WASM_PYTHON_EXTENSIONS: PYTHON_EXTENSIONS };
  const STARTED = /found no dependencies|cannot find the native extensions/u;

  it("warns if it is unusable, and uses a temporary directory", async () => {
    const { run } = project({ ...FILES, "tmp/.keep": "" }, ENV);

    const output = await run(
      `! TMPDIR=$PWD/tmp XDG_CACHE_HOME=/dev/null ${BUILD}`,
    );

    expect(output).toMatch(
      /warning: the cache is unusable.*ENOTDIR.*set XDG_CACHE_HOME/u,
    );
    expect(output).toMatch(STARTED);
    expect(await run("ls tmp")).toBe("");
  });

  it("repairs truncated files, and deletes old adapters and expired locks", async () => {
    const { run } = project(FILES, ENV);
    const build = `! XDG_CACHE_HOME=$PWD/.cache ${BUILD}`;
    const adapters = ".cache/function-wasm/adapters";
    await run(build);
    await run(`mkdir ${adapters}/go-{old,recent} out/.lock &&
      touch -t 202001010000 ${adapters}/go-old out/.lock &&
      : >${adapters}/python-*/wasmfn/builder/component.py`);

    expect(await run(build)).toMatch(STARTED);

    expect(await run(`ls ${adapters}`)).toMatch(/^go-recent\npython-\w+\n$/u);
  });
});

describe("module build: a project's own build script", () => {
  const withScript = (script: string) =>
    project({
      "wasmfn/wasmfn.go": "",
      build: `# wasmfn/build.go\r\nname=old\r\n${script}\r\ntouch out/old.wasm\r\n`,
    });

  it("waits for another build, and names the upgrade of an old adapter", async () => {
    const { run } = withScript(
      "set -e; mkdir running; until grep -q waiting log; do sleep 0.1; done; rmdir running",
    );

    const output = await run(
      `${BUILD} >>log 2>&1 & ${BUILD} >>log 2>&1 && wait $! && cat log`,
    );

    expect(output).toContain(
      "(unversioned); `function-wasm module init .` upgrades it",
    );
    expect(output.match(/^out\/old\.wasm$/gmu)).toHaveLength(2);
  });

  it.skipIf(missingTool("unshare"))(
    "names --output-dir in a read-only directory",
    async () => {
      const { run } = withScript("");
      const mount = 'mount --bind -o ro "$PWD" "$PWD" && cd "$PWD"';

      expect(
        await run(`unshare --mount bash -c '${mount} && ${BUILD}'`, 2),
      ).toMatch(/is read-only; .* --output-dir\n$/u);
    },
  );

  it("exits with 2 if the script reports a missing toolchain", async () => {
    const { run } = withScript("echo this needs Go >&2; exit 69");

    expect(await run(BUILD, 2)).toMatch(/this needs Go\n$/u);
  });

  it("stops the script and releases the lock on SIGTERM", async () => {
    const { run } = withScript(
      "trap 'touch stopped; exit' TERM; kill $PPID; while sleep 0.1; do :; done",
    );

    await run(`${BUILD}; exit $?`, 143);

    await expect.poll(() => run("ls")).toContain("stopped");
    expect(await run("ls -A out")).toBe(".gitignore\n");
  });
});
