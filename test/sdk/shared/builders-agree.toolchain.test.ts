import { beforeAll, describe, expect, it } from "vitest";

import { manifestFor } from "../../../src/cli/module/build/manifest.js";
import { shell } from "../../support/harness/command.js";
import { missingTool } from "../../support/tools.js";
import { CHECKS, installChecks, LINK_SCRIPTS } from "./builder-checks.js";
import { project, tempDir, utf16 } from "../../support/harness/workspace.js";

const HEAD = "abi: 1\nname: shop\n";
const BLOCK = `${HEAD}fallbacks:
- http

# - files
- 'threads' # apis
requires:
  filesystem:
    privateTmp: true
  env:
    - fromCredential:
        key: name
        name: api
      name: TOKEN
    - { name: "USER", fromCredential: { name: api, key: user } }
`;

/** `./build` must read each manifest as the CLI does, or else name the form. */
const MANIFESTS: [title: string, text: unknown, refusal?: string][] = [
  ["block style", BLOCK],
  ["a BOM and CRLF", `\uFEFF---\n${BLOCK}...\n`.replaceAll("\n", "\r\n")],
  ["CR", BLOCK.replaceAll("\n", "\r")],
  ["UTF-16", utf16(BLOCK)],
  [
    "quoted keys",
    `abi: 1\n'name': shop\n"fallbacks" : [\n  http,\n  "threads",\n]`,
  ],
  ["an anchor and a tag", `${HEAD}fallbacks: &files\n  - !!str threads`],
  [
    "a field in a string",
    `${HEAD}description: |\n  it's\n  fallbacks: [threads]\nfallbacks: [] # threads`,
  ],
  ["JSON", { abi: 1, name: "shop", fallbacks: ["threads"] }, "JSON"],
  [
    "flow style",
    "--- {\nabi: 1,\nname: shop,\nfallbacks: [threads]\n}",
    "flow style",
  ],
  ["an indented root", BLOCK.replaceAll(/^/gmu, "  "), "indented"],
  ["an explicit key", `${HEAD}? fallbacks\n: [threads]`, "complex key"],
  ["an escape sequence", `${HEAD}fallbacks: ["\\x74hreads"]`, "escape"],
];

const GITIGNORE =
  ".aws/\n.env\nsecrets.yaml\n/secrets/\n*.local.*\n*.key\n/config.json\n/gen/\n";

/** Python embeds generated code, but no ignored data files. */
const FILES: [file: string, want: "local" | "generated" | "shared"][] = [
  [".env", "local"],
  [".aws/credentials", "local"],
  ["secrets.yaml", "local"],
  ["secrets/db.txt", "local"],
  ["dist/secrets.yaml", "local"],
  ["app.local.yaml", "local"],
  ["tls.key", "local"],
  ["config.json", "local"],
  ["gen/schema.json", "generated"],
  ["gen/aws_secrets.yaml", "generated"],
  ["templates/secret.yaml", "shared"],
];

const COPY_RULES =
  "dist/\n*.local.*\nsecrets.yaml\n*.key\n/config.json\n*.tgz\n*.swagger.json\n*_gen.json\n*token*\n";
/** Files in an ignored `dist/`. Python omits all of them, because they are data files. */
const COPIES: [file: string, isLocal: boolean, setup: string][] = [
  ["dev.local.yaml", true, "true"],
  ["a/secrets.yaml", true, "true"],
  ["secrets.yaml", true, "git init -q; mv .gitignore .git/info/exclude"],
  [
    "tls.key",
    true,
    "git init -q; git config core.excludesFile $PWD/global; mv .gitignore global; echo dist >.gitignore",
  ],
  ["config.json", true, "cp dist/config.json ."],
  ["config.json", false, "echo mine >config.json"],
  ["secrets.yaml", false, "git init -q; cp -r dist a; git add --force a"],
  ["external-secrets-1.0.tgz", false, "true"],
  ["secrets.swagger.json", false, "true"],
  ["secrets_gen.json", false, "true"],
  ["token.json", false, "true"],
  ["charts/redis/templates/secrets.yaml", false, "true"],
];

describe.skipIf(missingTool("go") || missingTool("python3"))(
  "the four builders",
  () => {
    let tools: string;
    beforeAll(async () => {
      tools = tempDir();
      await installChecks(tools);
    });

    async function open(files: Record<string, unknown>, setup = "") {
      const env = { TOOLS: tools };
      const { dir, run } = project({ "wasmfn.yaml": HEAD, ...files }, env);
      await run(`${LINK_SCRIPTS}; ${setup}`);
      const call = (command: string, more = {}) =>
        shell(command, dir, { ...env, ...more });
      return { dir, call };
    }

    it.each(MANIFESTS)(
      "agree on a manifest with %s",
      async (_, text, refusal?) => {
        const { dir, call } = await open({ "wasmfn.yaml": text });
        const { variables } = await manifestFor(dir, {
          abi: 1,
          name: "unused",
        });
        const want = `${variables["WASMFN_MANIFEST_FALLBACKS"].includes("threads")}\n`;

        for (const [language, { hasFallback }] of Object.entries(CHECKS)) {
          expect((await call(hasFallback, variables)).output, language).toBe(
            want,
          );
          // TypeScript's builder has a YAML library.
          const alone = language === "typescript" ? want : (refusal ?? want);
          expect((await call(hasFallback)).output, language).toContain(alone);
        }
        for (const [variable, value] of Object.entries(variables)) {
          const field = variable.replace("WASMFN_MANIFEST_", "");
          const { code, output } = await call(
            `bash wasmfn/manifest.sh ${field}`,
          );
          if (code === 0 || !refusal) expect(output, field).toBe(`${value}\n`);
        }
      },
    );

    it.each([
      ...FILES.map((row) => [...row, "git init -q"]),
      ["secrets.yaml", "local", "true"],
      ["secrets.yaml", "local", "git init -q; mv .gitignore .git/info/exclude"],
      ["secrets.yaml", "shared", "git init -q; git add --force secrets.yaml"],
    ])("treat %s as %s after `%s`", async (file, want, setup) => {
      const { call } = await open(
        { ".gitignore": GITIGNORE, [file]: "hunter2" },
        setup,
      );

      for (const [language, { embed }] of Object.entries(CHECKS)) {
        const { code, output } = await call(embed(file));
        const isKeptOut =
          want === "local" || (want === "generated" && language === "python");
        expect(code, `${language}: ${output}`).toBe(isKeptOut ? 1 : 0);
        if (want !== "generated")
          expect(output.includes(file), `${language}: ${output}`).toBe(
            isKeptOut,
          );
      }
    });

    it.each(COPIES)(
      "treat dist/%s as local: %s, after `%s`",
      async (name, isLocal, setup) => {
        const file = `dist/${name}`;
        const { call } = await open(
          { ".gitignore": COPY_RULES, [file]: "hunter2" },
          setup,
        );

        for (const language of ["go", "rust", "typescript"] as const) {
          const { code, output } = await call(CHECKS[language].embed(file));
          expect(code, `${language}: ${output}`).toBe(isLocal ? 1 : 0);
          if (isLocal) expect(output, language).toContain(file);
        }
      },
    );
  },
);
