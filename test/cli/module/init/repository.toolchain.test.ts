import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { root } from "../../../support/committed-files.js";
import { guest } from "../../../support/guests.js";
import { missingTool } from "../../../support/tools.js";
import { CLI } from "../../../support/harness/command.js";
import { project } from "../../../support/harness/workspace.js";

const INIT = `${CLI} module init`;
const PYTHON = {
  "fn/requirements.txt": "",
  "fn/main.py": "def compose(req, rsp):\r\n    pass\r\n",
};

describe("module init without --lang", () => {
  it.each([
    ["go-function", "cmd/function/module.go"],
    ["python-sdk", "module.py"],
    ["typescript/function", "module.mjs"],
  ])("detects the language of %s", async (fixture, entry) => {
    const { run } = project({});
    await run(`cp -R "${root}/test/guests/${fixture}/." .`);
    // The TypeScript fixture's server is not plain, and would stop the conversion.
    await run("rm -f src/main.ts");

    expect(await run(`${INIT} .`)).toContain(`added ${entry}\n`);
  });

  it.each([
    [["Cargo.toml"], ".", "expected one of go.mod, pyproject.toml"],
    [
      ["go.mod", "package.json"],
      ".",
      "go and typescript: choose one with --lang",
    ],
    [["go.mod"], ". --lang python", "has a go project"],
    [
      ["functions/.gitkeep", "functions/a/go.mod", "functions/b/main.k"],
      ".",
      "run the command in functions/a (go)\n",
    ],
    [["functions/b/main.k"], ".", "for a new project, name a directory"],
    [[], "new", "--lang is required for a new project"],
  ])("says what it expected in a folder with %j", async (files, args, want) => {
    const { run } = project(
      Object.fromEntries(files.map((file) => [file, ""])),
    );

    expect(await run(`${INIT} ${args}`, 2)).toContain(want);
  });
});

describe("other systems", () => {
  it.each([
    ...["go", "python", "rust", "typescript"].map((lang) => [
      `a new ${lang} project`,
      {},
      lang,
    ]),
    ["a converted function", PYTHON, "python"],
  ])(
    "a Windows clone of %s keeps the build script's line endings",
    async (_, files, lang) => {
      const { dir, run } = project(files);

      await run(
        `${INIT} fn --lang ${lang} && git init -q && git add fn && git -c core.autocrlf=true checkout-index --all --prefix=copy/`,
      );

      expect(readFileSync(`${dir}/copy/fn/wasmfn.yaml`, "utf8")).toContain(
        "\r",
      );
      expect(readFileSync(`${dir}/copy/fn/build`, "utf8")).not.toContain("\r");
    },
  );

  it("names the line to add to an existing .gitattributes", async () => {
    const { run } = project({
      ...PYTHON,
      "fn/.gitattributes": "* text=auto\n",
    });

    expect(await run(`${INIT} fn`)).toContain("add `/build text eol=lf`");
    expect(await run("cat fn/.gitattributes")).toBe("* text=auto\n");
  });

  it.skipIf(missingTool("unshare"))(
    "compiles and runs a module without /proc, as on macOS",
    async () => {
      const { run } = project({ "m.wasm": await guest("v1/hello") });

      expect(
        await run(
          `XDG_CACHE_HOME=$PWD unshare --mount sh -c 'mount -t tmpfs none /proc && ${CLI} module run m.wasm'`,
        ),
      ).toContain("hello world");
    },
  );
});
