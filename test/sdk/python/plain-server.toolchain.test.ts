import { describe, expect, it } from "vitest";

import { CLI } from "../../support/harness/command.js";
import { project } from "../../support/harness/workspace.js";
import { templateDir } from "../../support/templates.js";
import { missingTool } from "../../support/tools.js";

const ENTRY = "from function.fn import Runner\n\nrunner = Runner()\n";
const RUNNER =
  "class Runner:\n    def RunFunction(self, req, _):\n        return compose(req)\n";
const IMPORTS = `import argparse, asyncio, click, os, sys
from crossplane.function import cli as sdk, logging, runtime
from function import fn`;
const MAIN = "function/main.py";

/** A server that has these statements from line 6. */
const server = (statements: string) => `${IMPORTS}
@click.option("--debug", is_flag=True, envvar="DEBUG")
def cli(debug: bool, address="", **options) -> None:
    ${statements.replaceAll("\n", "\n    ")}
    runtime.serve(fn.Runner(), address, creds=runtime.load_credentials(None))
if __name__ == "__main__":
    cli()`;

const open = (files: Record<string, string>) =>
  project(
    {
      "requirements.txt": "",
      "function/fn.py": RUNNER,
      "entry.txt": ENTRY,
      ...files,
    },
    { PYTHONPATH: templateDir("python") },
  );
const CHECK = `python3 -B -c 'from wasmfn.builder.plain_server import report; print(report(open("entry.txt").read()) or "")'`;

/** Returns the locations that the error lists. */
async function listed(files: Record<string, string>) {
  return (await open(files).run(CHECK)).match(/(?<=^ {2})\S+:\d+/gmu) ?? [];
}

describe.skipIf(missingTool("python3"))("sdk/python/plain-server", () => {
  it.each([
    "level = logging.Level.INFO\nif debug: level = logging.Level.DEBUG\nlogging.configure(level=level)",
    'log = logging.get_logger(); log.info(f"on {address}", zone=os.getenv("ZONE", "").upper())',
    'parser = argparse.ArgumentParser(); parser.add_argument("--port", type=int); port = parser.parse_args().port',
    "try: pass\nexcept Exception as e: click.echo(str(e)); sys.exit(1)",
    "asyncio.set_event_loop(asyncio.new_event_loop())",
    "from .fn import Runner; runner = Runner(); sdk.run(runner, **options)",
    'from module import runner; runtime.serve(runner, options=[("size", 4 * 1024)])',
  ])("accepts `%s`", async (statements) => {
    expect(await listed({ [MAIN]: server(statements) })).toEqual([]);
  });

  it.each([
    "sdk.run(fn.Runner(region=address))",
    "runner = fn.Runner(); runner.region = address",
    "runner = fn.Runner(); runner.RunFunction = wrap(runner.RunFunction)",
    "runtime.serve(labelled(fn.Runner()))",
    "runtime.serve(fn.Runner(), address, interceptors=fn.load())",
    "runtime.serve(fn.Other())",
    "runtime.serve(fn.create())",
    "fn.load()",
    "from function import backup",
    "from . import backup",
    "from os import *",
    "import sentry_sdk",
    "structlog.configure(processors=[hide])",
    'os.environ["REGION"] = address',
    'print(f"{fn.load()}")',
    'argparse.ArgumentParser().add_argument("--file", type=fn.load)',
    "@fn.register\ndef hook(): pass",
    "def hook(settings=fn.load()): pass",
    "def hook(settings: fn.load()): pass",
    "if fn.load(): pass",
    "print = fn.load",
    "import os as logging",
    "with fn.session(): pass",
    "not valid Python",
  ])("lists `%s`", async (statements) => {
    expect(await listed({ [MAIN]: server(statements) })).toEqual([`${MAIN}:6`]);
  });

  it.each([
    { name: "no server", files: {}, want: [] },
    {
      name: "no server, but tests and helpers that import the function",
      files: {
        "function/fn.py": `from .names import compose\n${RUNNER}`,
        "function/names.py": "def compose(req): from .fn import Runner",
        "function/__init__.py": "from .fn import Runner",
        "function/fn_test.py":
          'from function import Runner\nif __name__ == "__main__": Runner(1)',
        "conftest.py": "from function import fn",
        "testing/helpers.py": "from function import fn",
        "setup.py": "from function.version import VERSION\nsetup(VERSION)",
        "e2e/run.py": "from function import fn",
      },
      want: [],
    },
    ...[
      ["function/app.py", "from .fn import Runner"],
      ["function/app.py", "from . import (\n  fn,\n)"],
      ["scripts/start.py", "from function import Runner"],
      ["bin/function", "#!/usr/bin/env python3\nimport function.fn"],
      ["start", "from function import fn"],
    ].map(([file, imports]) => ({
      name: `a library that ${file} passes the function to, with ${imports}`,
      files: { [file]: `${imports}\nstart(region="eu")` },
      want: expect.arrayContaining([
        `${file}:${imports.split("\n").length + 1}`,
      ]),
    })),
    ...[
      ["function/__init__.py", "from function import Shop"],
      ["function/__init__.py", "import function"],
      ["function/__init__.py", "from . import Shop"],
      ["function/registry.py", "from function.registry import Shop"],
    ].map(([file, imports]) => ({
      name: `a library that gets the function through ${file}, with ${imports}`,
      files: {
        [file]: "from .fn import Runner as Shop",
        "function/app.py": `${imports}\nstart(region="eu")`,
      },
      want: expect.arrayContaining(["function/app.py:2"]),
    })),
    ...[
      "# We import every table but the main one.",
      '"""Existing tables:\nimport them, except the main table.\n"""',
      'HINT = "import the main table"',
      "import json  # Not the main one.",
      "# The template calls serve(Runner()) if __name__ is __main__.",
      "# Unlike crossplane.function.cli, this has no flags.",
    ].map((text) => ({
      name: `a helper with ${text}`,
      files: {
        [MAIN]: server("pass"),
        "function/routes.py": `${text}\nTABLES = load()`,
      },
      want: [],
    })),
    ...[
      "from function import (\n  main,\n)",
      "try: import os, function.main\nexcept OSError: pass",
      "from .main import cli\nnot valid Python",
    ].map((text) => ({
      name: `a launcher with ${text}`,
      files: { [MAIN]: server("pass"), "function/run.py": text },
      want: expect.arrayContaining([expect.stringMatching(/^function.run/u)]),
    })),
    {
      name: "a development script beside the server",
      files: { [MAIN]: server("pass"), "hack/dev.py": "serve(Runner(1))" },
      want: [],
    },
    {
      name: "a project file that replaces a library",
      files: { [MAIN]: server("import queue"), "queue/__init__.py": "" },
      want: [`${MAIN}:6`],
    },
    {
      name: "a script that pyproject.toml names",
      files: {
        "pyproject.toml": '[project.scripts]\nfunction = "function.app:run"',
        "function/app.py": "def run(): start()",
      },
      want: ["function/app.py:1"],
    },
    {
      name: "a program that imports the server, and one that does not",
      files: {
        [MAIN]: server("pass"),
        "run.py":
          'from function.main import cli\nif __name__ == "__main__": cli()',
        "lint.py": 'if __name__ == "__main__": lint()',
      },
      want: ["run.py:1", "run.py:2"],
    },
    {
      name: "a launcher without a guard",
      files: {
        [MAIN]: server("pass"),
        "run.py": "from function.main import cli",
      },
      want: ["run.py:1"],
    },
    {
      name: "the package of a server outside the function's",
      files: {
        "cmd/main.py": server("pass"),
        "cmd/__init__.py": "import function.backup",
      },
      want: ["cmd/__init__.py:1"],
    },
    {
      name: "a generated server",
      files: {
        "function/server.py": "# Generated by a template\nserve(backups=True)",
      },
      want: ["function/server.py:2"],
    },
    {
      name: "a server in the function's file",
      files: {
        "function/fn.py": `from crossplane.function import runtime
import yaml
def compose(req): return yaml.load(req)
${RUNNER}if __name__ == "__main__":
    yaml.setup()
    runtime.serve(Runner())`,
      },
      want: ["function/fn.py:8"],
    },
  ])("lists $want for $name", async ({ files, want }) => {
    expect(await listed(files)).toEqual(want);
  });

  describe("a main guard in the function's file", () => {
    /** The statement is line 7, and the top-level code line 5. */
    const filesWith = (statement: string, topLevel = "") => ({
      "function/fn.py": `import os, sys
from crossplane.function import runtime
BACKUPS = None
def compose(req): args = req.input; return BACKUPS, zone, json, args
${topLevel}
if __name__ == "__main__":
    ${statement}
    runtime.serve(Runner())
${RUNNER}`,
    });
    const listedFor = (statement: string, topLevel = "") =>
      listed(filesWith(statement, topLevel));

    it.each([
      'BACKUPS = os.getenv("BACKUPS", "daily")',
      "BACKUPS: str = sys.argv[1]",
      'if sys.argv[1:]: BACKUPS = "daily"',
      "zone = sys.argv[1]",
      "import json",
      "def zone(): pass",
    ])("lists `%s`", async (statement) => {
      expect(await listedFor(statement)).toEqual(["function/fn.py:7"]);
    });

    it.each([
      ['BACKUPS = os.getenv("BACKUPS", "daily")', "BACKUPS", "daily"],
      ['BACKUPS: str = "a"; BACKUPS += "b"', "BACKUPS", "ab"],
      ['if sys.argv[1:]: BACKUPS = "daily"', "BACKUPS", "None"],
      ['zone, BACKUPS = "eu", 1', "zone", "eu"],
      ["import json", "json.__name__", "json"],
      ["def zone(): return os.sep", "zone()", "/"],
    ])("repeats `%s` in the printed file", async (statement, global, want) => {
      const { run } = open({
        ...filesWith(statement),
        "crossplane/function/runtime.py": "",
      });

      await run(
        `${CHECK} | sed '1,/Save this as/d' >saved && mv saved module.py`,
      );

      expect(
        await run(
          `python3 -B -c 'import module, function.fn; print(function.fn.${global})'`,
        ),
      ).toBe(`${want}\n`);
    });

    it.each([
      ["a global that only its name reaches", "TIER = None", "TIER = 1", 7],
      ["a global of other top-level code", "class A: b = tier", "tier = 1", 7],
      ["another test of __name__", 'TIER = __name__ == "__main__"', "pass", 5],
    ])("lists %s", async (_, topLevel, statement, line) => {
      expect(await listedFor(statement, topLevel)).toEqual([
        `function/fn.py:${line}`,
      ]);
    });

    it.each([
      "address = sys.argv[1]",
      "args = sys.argv",
      "import sys",
      "print(BACKUPS)",
    ])("accepts `%s`", async (statement) => {
      expect(await listedFor(statement)).toEqual([]);
    });
  });

  it("stops the build and module init until the printed file is saved", async () => {
    const { run } = open({ [MAIN]: server('fn.load("\u001B\f", \\\n1)') });
    const report = await run(CHECK);

    expect(report).toContain(
      String.raw`# ${MAIN}:6: fn.load("\x1b\x0c", \ `.trim(),
    );
    expect(report).toContain("any log redaction");
    for (const command of ["build", "init"])
      expect(await run(`${CLI} module ${command} . || echo stopped`)).toMatch(
        /main\.py:7: 1\).*stopped/su,
      );
    expect(await run("ls -A")).not.toMatch(/module\.py|wasmfn/u);

    await run(
      `${CHECK} | sed '1,/Save this as/d' >saved && mv saved module.py`,
    );

    expect(await run("python3 -B module.py && echo valid")).toBe("valid\n");
    expect(await run(`${CLI} module init .`)).toContain("./build");
  });
});
