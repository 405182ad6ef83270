import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { missingTool } from "../../support/tools.js";
import { templateDir } from "../../support/templates.js";
import { project } from "../../support/harness/workspace.js";

const open = (files) =>
  project(files, {
    PYTHONPATH: templateDir("python"),
    PYTHONDONTWRITEBYTECODE: "1",
  });
/** A command that prints the value of an expression as JSON. */
const evaluate = (expression) =>
  `python3 -B -c 'import json; from pathlib import Path; from wasmfn.builder import server_code, server_variables, sources; print(json.dumps(${expression}, default=str))'`;
const empty = (names) => Object.fromEntries(names.map((name) => [name, ""]));

describe.skipIf(missingTool("python3"))("Python build: project files", () => {
  describe("local files", () => {
    async function staged(run) {
      await run(
        evaluate(
          'sources.stage(sources.Layout(Path("module.py"), None), Path(".stage"))',
        ),
      );
      const files = await run("cd .stage && find * -type f");
      return files.trim().split("\n").sort();
    }

    it.each(["git init --quiet", "true"])(
      "keeps generated code, and omits settings, after `%s`",
      async (setup) => {
        const kept = [
          "fn/a_pb2.py",
          "fn/data.yaml",
          "fn/public.pem",
          "models/secret/v1.py",
        ];
        const { run } = open({
          ...empty(kept),
          ...empty([
            ".aws/credentials",
            "fn/.env",
            "fn/dev.yaml",
            "fn/key.pem",
            "fn/mine.py",
            "local/values.py",
            "models/secrets.py",
          ]),
          ".gitignore":
            "\ufeff*.pem\r\n# Comment\r\n!public.pem\r\n*_pb2.py\r\nmine.py\r\n/models/\r\nlocal\r\n",
          ".dockerignore": "data.yaml\n*/dev.*\n",
        });
        await run(
          `${setup} && ln -s ../.aws fn/aws && ln -s key.pem fn/key.txt`,
        );

        expect(await staged(run)).toEqual(kept);
      },
    );

    it.each(["git init --quiet && mv .gitignore .git/info/exclude", "true"])(
      "omits the copies of ignored sources in an ignored folder, after `%s`",
      async (setup) => {
        const kept = [
          "dist/a_gen.py",
          "dist/a_pb2.py",
          "dist/other/site.py",
          "dist/shared.py",
          "dist/tokens.py",
          "fn/shared.py",
        ];
        const { run } = open({
          ...empty([...kept, "dist/docker.py", "dist/mine.py"]),
          "fn/site.py": "hunter2",
          "dist/site.py": "hunter2",
          ".gitignore":
            "dist/\nmine.py\n/fn/site.py\n*_gen.py\n*_pb2.py\n*token*\nshared.py\n!/fn/shared.py\n",
          ".dockerignore": "**/docker.py\n",
        });
        await run(setup);

        expect(await staged(run)).toEqual(kept);
      },
    );

    it("removes a file that becomes ignored, unless Git tracks it", async () => {
      const { run, write } = open(empty(["a/local.json", "b/tracked.json"]));
      expect(await staged(run)).toHaveLength(2);

      await run("git init --quiet && git add b");
      write({ ".gitignore": "*.json" });

      expect(await staged(run)).toEqual(["b/tracked.json"]);
    });

    it("reads generated .gitignore files as Git does", async () => {
      const part = fc.constantFrom(
        "a",
        "b",
        "*",
        "**",
        "?.txt",
        "[!a]*",
        "a.*",
      );
      const pattern = fc
        .tuple(
          fc.constantFrom("", "/"),
          fc.array(part, { minLength: 1, maxLength: 3 }),
          fc.constantFrom("", "/"),
        )
        .map(([start, parts, end]) => start + parts.join("/") + end);
      const { run, write } = open({});
      for (const [index, line] of (
        await fc.sample(pattern, { seed: 1, numRuns: 100 })
      ).entries()) {
        const files = ["a.txt", "b", "a/b.txt", "a/b/a", "c/a/a.txt"];
        write(empty(files.map((file) => `${index}/${file}`)));
        write({ [`${index}/.gitignore`]: line });
      }
      const withoutGit = await staged(run);

      await run("git init --quiet");

      expect(withoutGit).toEqual(await staged(run));
    });
  });

  describe("the server's main", () => {
    async function analyze(statement) {
      const { run } = open({
        "function/config.py":
          'class Settings(BaseSettings):\n    zone: str\ndef region():\n    return os.getenv("REGION")',
        "function/fn.py":
          "from function import config\nclass Runner:\n    settings: config.Settings\n    def RunFunction(self):\n        config.region()",
        "function/main.py": `from function import config, fn\nNAME = "TIER"\ndef main():\n    runner = fn.Runner()\n    ${statement}\n    serve(runner)`,
      });
      return JSON.parse(
        await run(
          evaluate("list(server_variables.find(server_code.find([])))"),
        ),
      );
    }

    it.each([
      ["os.getenv(NAME)", ["TIER"]],
      ['env_flag("DRY_RUN")', ["DRY_RUN"]],
      ["config.Settings()", ["ZONE"]],
      [
        'click.option("--dry-run")(cli)(auto_envvar_prefix="FN")',
        ["FN_DRY_RUN"],
      ],
      ['fn.Runner(os.getenv("PORT"))', ["PORT"]],
      ['os.getenv("PORT")', []],
      ["config.region()", []],
    ])("with `%s`, is the only reader of %j", async (statement, want) => {
      expect(await analyze(statement)).toEqual(want);
    });
  });
});
