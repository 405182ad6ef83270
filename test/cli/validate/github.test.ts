import { describe, expect, it } from "vitest";

import type { JsonObject } from "../../../src/admission/index.js";
import {
  compositionOf,
  inputOf,
  pathInput,
  useModuleDir,
  validate,
} from "./fixtures.js";
import { dirOf } from "../../support/harness/workspace.js";

const moduleDir = useModuleDir("greeter.wasm");

const invalidComposition = compositionOf([
  { input: pathInput },
  {
    input: inputOf({ module: { type: "Path", path: "a" }, limits: { cpu: 1 } }),
  },
]);

/**
 * Runs `validate --output=github` on files in a temporary GITHUB_WORKSPACE, and parses the workflow
 * commands.
 */
async function annotate(
  files: Readonly<Record<string, string | JsonObject>>,
  argv: readonly string[] = [],
) {
  const texts = Object.entries(files).map(([name, content]) => [
    name,
    typeof content === "string" ? content : JSON.stringify(content, null, 1),
  ]);
  const workspace = dirOf(Object.fromEntries(texts) as never);
  const outcome = await validate(
    [workspace, moduleDir, "--output=github", ...argv],
    { env: { GITHUB_WORKSPACE: workspace } },
  );
  const read = (output: string) =>
    output
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => commandIn(line) ?? line.replaceAll(workspace, "."));
  return {
    code: outcome.code,
    stdout: read(outcome.stdout),
    stderr: read(outcome.stderr),
  };
}

describe("cli/validate --output github", () => {
  it("annotates errors and warnings, and prints a summary", async () => {
    const location = { file: "f.yaml" };

    expect(await annotate({ "f.yaml": invalidComposition })).toEqual({
      code: 1,
      stderr: [],
      stdout: [
        {
          name: "warning",
          properties: {
            ...location,
            line: "24",
            title: "Composition/things pipeline[0] step-0",
          },
          data: expect.stringMatching(
            /^module\.type Path names a file/,
          ) as string,
        },
        {
          name: "error",
          properties: {
            ...location,
            line: "41",
            title: "Composition/things pipeline[1] step-1",
          },
          data: "refused [field-unknown]: unknown field limits.cpu, expected one of timeout, memory, concurrency, resources, addedData, selectors",
        },
        expect.stringMatching(/^not checked: whether each module exists, /u),
        "1 admitted, 1 refused, 1 warning",
      ],
    });
  });

  it("annotates invalid YAML at its line", async () => {
    const { code, stdout, stderr } = await annotate({
      "a, line 7: b.yaml": "a: 1\nkind: Input\na: 3\n",
    });

    expect({ code, stdout }).toEqual({ code: 2, stdout: [] });
    expect(stderr).toEqual([
      {
        name: "error",
        properties: { file: "a, line 7: b.yaml", line: "3" },
        data: expect.stringMatching(
          /^validate: .*\/a, line 7: b\.yaml, line 3: duplicate key "a"$/,
        ) as string,
      },
    ]);
  });

  it("uses the same name for stdin as the other output formats", async () => {
    const { stderr } = await validate(["-", "--output=github"], {
      stdin: "a: 1\na: 2\n",
    });

    expect(stderr).toBe(
      '::error file=<stdin>,line=2::validate: <stdin>, line 2: duplicate key "a"\n',
    );
  });

  it("annotates a flag error without a file or line", async () => {
    const { code, stderr } = await annotate({ "f.yaml": "a: 1" }, [
      "--module-timeout=x",
    ]);

    expect(code).toBe(2);
    expect(stderr).toMatchObject([
      {
        name: "error",
        properties: {},
        data: expect.stringMatching(/^validate: --module-timeout: /) as string,
      },
    ]);
  });

  it("escapes file content so that it cannot inject workflow commands", async () => {
    const evil =
      "100%25,a=b::error::x\r\n::stop-commands::token\n##[stop-commands]x";
    const { stdout, stderr } = await annotate({
      "f.yaml": compositionOf(
        [{ step: evil, input: inputOf({ module: {}, config: evil }) }],
        evil,
      ),
      "g.yaml": { apiVersion: "v1", kind: evil },
      "h.yaml": { ...pathInput, metadata: { name: evil }, kind: evil },
    });

    const shown = evil.replaceAll("\r", "\\u000d").replaceAll("\n", "\\u000a");
    const names = stdout.map((line) =>
      typeof line === "string" ? line : line.name,
    );
    expect(names).toEqual([
      "error",
      "error",
      "error",
      "0 admitted, 2 refused with 3 errors, 0 warnings",
    ]);
    expect(stdout[0]).toMatchObject({
      properties: { title: `Composition/${shown} pipeline[0] ${shown}` },
    });
    expect(stdout[2]).toMatchObject({
      data: `refused [input-version]: kind: expected Input, got "${shown}"`,
    });
    expect(stderr).toEqual([
      expect.stringContaining("skipped: documents of v1 100%25") as string,
    ]);
  });
});

interface WorkflowCommand {
  readonly name: string;
  readonly properties: Readonly<Record<string, string>>;
  readonly data: string;
}

/**
 * Parses a line as the GitHub Actions runner does, in either command syntax. Returns null for plain
 * text.
 */
function commandIn(line: string): WorkflowCommand | null {
  const old = /##\[(?<name>[\w-]+)[^\]]*\](?<data>.*)/u.exec(line)?.groups;
  const groups =
    /^\s*::(?<name>[\w-]+)(?: (?<list>.*?))?::(?<data>.*)$/u.exec(line)
      ?.groups ?? old;
  if (groups === undefined) return null;
  const { name = "", list = "", data = "" } = groups;
  const pairs = list
    .split(",")
    .filter((pair) => pair !== "")
    .map((pair) => {
      const at = pair.indexOf("=");
      return [pair.slice(0, at), unescaped(pair.slice(at + 1))];
    });
  return {
    name,
    properties: Object.fromEntries(pairs) as Record<string, string>,
    data: unescaped(data),
  };
}

function unescaped(text: string): string {
  return text.replace(/%(?:0D|0A|3A|2C|25)/gu, decodeURIComponent);
}
