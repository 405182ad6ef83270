import { createRequire } from "node:module";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { runInNewContext } from "node:vm";

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { bundled, matching } from "./bundled.js";

const IMPORTS = `import fs from "node:fs";
  import path, { dirname, join } from "node:path";
  import { fileURLToPath } from "node:url";`;
const withOwnName = (files: string[]) =>
  Object.fromEntries(files.map((file) => [`fn/${file}`, `text of ${file}`]));

/** built-in-modules.toolchain.test.ts compares the functions of `fs` with those of Node.js. */
describe("TypeScript data files", () => {
  it("includes and lists only what the source names or module.mjs lists, and the native server reads the same", async () => {
    const included = [
      "../shared/logo.txt",
      "config/dev.yaml",
      "config/prod.yaml",
      "listed/.gitkeep",
      "listed/a.txt",
      "node_modules/reader/data.txt",
      "src/lazy.txt",
      "src/my motd ü.txt",
      "templates/a.hbs",
    ];
    const omitted = [
      "observed.yaml",
      "config/other.yaml",
      "src/unused.txt",
      "listed/.DS_Store",
      "templates/observed.yaml",
      "dump.json",
    ];
    const files = {
      ...withOwnName(
        [...included, ...omitted].map((file) =>
          file.replace(/^node_modules/u, "../$&"),
        ),
      ),
      "fn/module.mjs":
        'export const files = ["listed", "../node_modules/reader/data.txt"];',
      "node_modules/reader/index.js":
        '"use strict"; module.exports = require("fs").readFileSync(__dirname + "/data.txt", "utf8");',
      "shared/index.mjs":
        'export const logo = new URL("logo.txt", import.meta.url);',
      "fn/src/lazy.ts":
        'const { dirname } = import.meta; export const file = dirname + "/lazy.txt";',
      "fn/src/lib/paths.ts": `${IMPORTS}
        const __dirname = dirname(fileURLToPath(import.meta.url));
        export const ROOT = path.resolve(__dirname, "../..");
        export const unused = () => join(ROOT, "src/unused.txt");`,
      "fn/src/main.ts": `${IMPORTS}
        import ofPackage from "reader";
        import { logo } from "../../shared/index.mjs";
        import { ROOT } from "./lib/paths.js";
        const config = (isProd) => join(CONFIG, isProd ? "prod.yaml" : "dev.yaml");
        const CONFIG = join(ROOT, "config");
        const template = (name) => \`\${__dirname}/../templates/\${name}.hbs\`;
        const any = (name) => join(ROOT, name);
        const { file } = await import("./lazy.js");
        const motd = new URL("my motd ü.txt", import.meta.url);
        for (const each of [logo, config(true), template("a"), any("listed/a.txt"), file, motd])
          console.log(fs.readFileSync(each, "utf8"));
        if (process.env.DUMP) fs.writeFileSync(join(ROOT, "dump.json"), "");
        console.log(ofPackage);`,
    };

    const { dir, run, messages } = await bundled(files);

    expect(messages).toEqual([
      `note: the module includes these data files: ${included.join(", ")}`,
    ]);
    const bundle = await run("cat fn/out/function.mjs");
    expect(bundle.match(/"text of /gu)).toHaveLength(included.length);
    expect(bundle).not.toContain(path.basename(dir));
    expect(await run("node fn/out/function.mjs")).toBe(
      await run("cd fn && node wasmfn/serve.js 2>/dev/null"),
    );
  });

  it("notes the paths that it does not include, and using one is a denial", async () => {
    const { run, messages } = await bundled({
      ...withOwnName(["observed.yaml", "src/a.txt"]),
      "fn/src/main.ts": `${IMPORTS}
        const beside = (name) => join(__dirname, name);
        const paths = [beside("a.txt"), join(__dirname, ".."), join(__dirname, "missing.txt"), "observed.yaml", "/etc/hosts"];
        for (const each of paths) fs.existsSync(each);`,
    });

    expect(messages).toEqual(
      matching([
        /cannot tell which files the code reads in src\/.*export const files/u,
        /cannot tell which files the code reads in \.\//u,
        /names src\/missing\.txt, which does not exist/u,
      ]),
    );
    const output = await run("node fn/out/function.mjs");
    expect(
      output.match(/"files","reason":"a module has no file/gu),
    ).toHaveLength(5);
  });

  it("notes a pattern that matches nothing, or whose folder links to another", async () => {
    const { messages } = await bundled(
      {
        ...withOwnName(["typo/a.yaml", "envs/dev/a.yaml", "shared/a.yaml"]),
        "fn/src/main.ts": `${IMPORTS}
          const name = process.env.NAME;
          fs.readFileSync(join(__dirname, "../typo", name + ".yml"));
          fs.readFileSync(join(__dirname, "../envs", name, "a.yaml"));`,
      },
      { before: "ln -s ../shared envs/prod" },
    );

    expect(messages).toEqual(
      matching([
        /cannot tell .* in typo\//u,
        /cannot tell .* in envs\//u,
        /data files: envs\/dev\/a\.yaml$/u,
      ]),
    );
  });

  it("includes nothing through a symbolic link to the project or to a folder above it", async () => {
    const { run, messages } = await bundled(
      {
        ...withOwnName(["observed.yaml"]),
        "fn/src/main.ts": `${IMPORTS}
          const name = process.env.NAME;
          fs.readFileSync(join(__dirname, "root", name + ".yaml"));
          fs.readFileSync(join(__dirname, "chained", "obs" + name));
          fs.readFileSync(join(__dirname, "absolute", name));
          fs.readFileSync(join(__dirname, "above", name, "observed.yaml"));
          fs.readFileSync(join(__dirname, "above/fn", name + ".yaml"));`,
      },
      {
        before:
          'ln -s .. src/root && ln -s root src/chained && ln -s "$PWD" src/absolute && ln -s ../.. src/above',
      },
    );

    expect(messages).toEqual(
      matching(Array(5).fill(/cannot tell which files/u)),
    );
    expect(await run("cat fn/out/function.mjs")).not.toContain('"text of ');
  });

  it("refuses local settings, also in a folder, behind a link, or named by generated code", async () => {
    const local = [
      ".env",
      "data/dev.local.yaml",
      ".aws/credentials",
      "data/lib/prod.tfvars",
    ];
    const { messages } = await bundled(
      {
        ...withOwnName([...local, "data/.tracked", "dist/copied.txt"]),
        "fn/.gitignore": "dist/\n*.local.*\n*.tfvars\n",
        "fn/src/main.ts": 'import "../dist/function.js";',
        "fn/dist/function.js": `${IMPORTS}
          console.log(fs, join(__dirname, "../.env"), join(__dirname, "../data"), join(__dirname, "copied.txt"));`,
      },
      {
        before:
          "ln -s ../.aws/credentials data/link && git init -q && git add data/.tracked data/link",
        exitCode: 1,
      },
    );

    expect(
      messages.map((line) => /would include ([^,]+)/u.exec(line)?.[1]),
    ).toEqual(local);
  });

  it.each(["git init -q", "true"])(
    "refuses the copies of local settings in a generated folder, but not a tool's output, after `%s`",
    async (setup) => {
      const copied = [
        "config/dev.local.yaml",
        "config/docker.yaml",
        "config/mine.yaml",
        "secrets/db.txt",
      ];
      const ordinary = ["certs/ca.pem", "crds/a.yaml", "gen/secrets/a.json"];
      const { messages } = await bundled(
        {
          ...withOwnName([...copied, ...ordinary].map((file) => `src/${file}`)),
          ...withOwnName(["dist/a.js.map", "dist/b.tar.gz", "dist/mine.yaml"]),
          "fn/.gitignore":
            "dist/\ngen/\ncrds/\nsecrets/\n*.js\n*.map\n*.tar.gz\n*.gen.*\n*.local.*\n*.pem\n!/src/certs/ca.pem\n/src/config/mine.yaml\n",
          "fn/.dockerignore": "src/config/docker.yaml\n",
          "fn/module.mjs": 'export const files = ["dist"];',
          "fn/src/main.ts": 'import "../dist/function.js";',
          "fn/src/config.ts": "",
          "fn/src/config.gen.ts": "",
          "fn/dist/config.js": "",
          "fn/dist/config.gen.js": "",
          "fn/dist/function.js":
            'import "node:fs"; import "./config.js"; import "./config.gen.js";',
        },
        { before: `${setup} && cp -r src/*/ dist`, exitCode: 1 },
      );

      expect(messages.join().match(/(?<=would include dist\/)[^,]+/gu)).toEqual(
        copied,
      );
    },
  );

  it("refuses to import the compiled form of an ignored settings file", async () => {
    const { messages } = await bundled(
      {
        "fn/.gitignore": "out/\n/src/secrets.ts\n",
        "fn/src/main.ts": 'import "../out/function.js";',
        "fn/src/secrets.ts": "",
        "fn/out/function.js": 'import "./secrets.js";',
        "fn/out/secrets.js": "",
      },
      { exitCode: 1 },
    );

    expect(messages.at(-1)).toContain("a copy of src/secrets.ts");
  });

  it.each([
    ['["."]', "true", /cannot include \.: it has the whole project/u],
    ['["data"]', "ln -s .. data/up", /data\/up: it has the whole project/u],
    ['["data"]', "mkfifo data/pipe", /pipe: expected a file or a folder/u],
    ['["data"]', "head -c 16777217 /dev/zero >data/large", /large: .*16 MiB/u],
    ['["data/*.txt"]', "true", /existing file or folder, got "data\/\*\.txt"/u],
    ['"data"', "true", /files: expected a list of literal strings/u],
  ])("refuses the list %s after `%s`", async (list, before, error) => {
    const { messages } = await bundled(
      {
        ...withOwnName(["data/a.txt"]),
        "fn/module.mjs": `export const files = ${list};`,
        "fn/src/main.ts": 'import "node:fs";',
      },
      { before, exitCode: 1 },
    );

    expect(messages).toEqual(matching([error]));
  });

  it("gives a working form for the import of a text file", async () => {
    const { messages } = await bundled(
      { "fn/src/main.ts": 'import "./a.yaml";', "fn/src/a.yaml": "" },
      { exitCode: 1 },
    );

    expect(messages).toEqual(
      matching([/cannot import src\/a\.yaml.*readFileSync/u]),
    );
  });

  it("finds the path that Node.js computes for any literal expression", async () => {
    const { dir } = await bundled({ "fn/src/main.ts": "" });
    const { findReferences } = createRequire(import.meta.url)(
      `${dir}/fn/wasmfn/data-files/references.js`,
    );
    const file = `${"/deep".repeat(20)}/my #1 ü/main.js`;
    const part = fc.constantFrom("a", "b c", "..", ".", "d/", "./e/f.txt", "é");
    const steps = fc.constantFrom(
      (base, name) => `path.join(${base}, "${name}")`,
      (base, name) => `(0, path.resolve)(${base}, "x", "${name}")`,
      (base, name) => `${base} + "/" + "${name}"`,
      (base, name) => `\`\${${base}}/${name}\``,
      (base, name) =>
        `fileURLToPath(new URL("${name}", pathToFileURL(${base})).href)`,
      (base) => `path.dirname(${base})`,
    );
    const globals = {
      path,
      URL,
      fileURLToPath,
      pathToFileURL,
      read: path.resolve,
    };

    await fc.assert(
      fc.property(fc.array(fc.tuple(steps, part, fc.boolean())), (chain) => {
        let code = "";
        let expression = "wasmfnImportMeta.filename";
        for (const [index, [step, name, isStored]] of chain.entries()) {
          expression = step(expression, name);
          if (!isStored) continue;
          code += `var v${index} = ${expression};`;
          expression = `v${index}`;
        }
        code += `read(${expression});`;
        const target = runInNewContext(code, {
          ...globals,
          wasmfnImportMeta: { filename: file },
        });

        expect(findReferences([{ file, code }])).toEqual([
          { source: file, target },
        ]);
      }),
    );
  });
});
