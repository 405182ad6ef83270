import { writeFileSync } from "node:fs";

import { beforeAll, describe, expect, it } from "vitest";

import { bundled, matching, tsconfig } from "./bundled.js";

describe("TypeScript bundle", () => {
  it.each([
    { target: "es2020", experimentalDecorators: true },
    { target: "es2023", verbatimModuleSyntax: true },
  ])("computes the same as tsc's output with %j", async (options) => {
    const { run } = await bundled({
      "fn/base.json": `\ufeff// Shared.\r\n${JSON.stringify(tsconfig(options))}`,
      "fn/tsconfig.json": { extends: "./base.json" },
      "node_modules/compiled/index.js":
        "exports.__esModule = true; exports.default = 1;",
      "fn/src/unused.ts": 'console.log("imported"); export const unused = 1;',
      "fn/src/other.ts": `export class Resource {}
        export const make = () => 1;
        export const enum Size { Small = 2 }
        export default function () {}`,
      "fn/src/main.ts": `import compiled from "compiled";
        import anonymous, { Resource as Other, make as other, Size } from "./other.js";
        import { unused } from "./unused.js";
        const log = (...args) => console.log(args.length, args[0].name);
        class Bucket { static self = () => Bucket; static key = this.name; region?: string; }
        @log class Resource { static self = () => Resource; }
        function make() { const local = () => 1; return local.name; }
        const types = [Bucket, Resource, Other, make, other, anonymous, function inner() {}];
        console.log(types.map(({ name }) => name), make(), Bucket.key);
        console.log(Object.keys(new Bucket()), compiled, Size.Small, this);`,
    });

    const expected = await run(
      "cd fn && node_modules/.bin/tsc --noCheck && node dist/main.js",
    );

    expect(await run("node fn/out/function.mjs")).toBe(expected);
    expect(await run("cd fn && node wasmfn/serve.js 2>/dev/null")).toBe(
      expected,
    );
  });

  it.each([
    ["new Bucket().constructor.name", /Bucket \(was _Bucket\)/u],
    ["new Resource().constructor.name", /Resource \(was Resource2\)/u],
    ["class extends Bucket { static key() { return this.name; } }", /_Bucket/u],
    ["make.name", /: make \(was make2\)\./u],
    ["[build].map((step) => step.name)", /: build \(was build2\)\./u],
    ["new Bucket().metadata.name, new Resource(), [1].map(make)", undefined],
  ])("notes a restored name only if %s may read it", async (code, note) => {
    const { messages } = await bundled({
      "fn/src/main.ts": `import "./other.js";
        class Bucket { copy() { return new Bucket(); } }
        class Resource {}
        function make() {}
        const build = () => {};
        console.log(${code});`,
      "fn/src/other.ts":
        "export let Resource, make, build; console.log(Resource, make, build);",
    });

    expect(messages).toEqual(matching(note ? [note] : []));
  });

  it("names each compiler option that it ignores", async () => {
    const { messages } = await bundled({
      "node_modules/shared/tsconfig.json": `\ufeff{"compilerOptions": {"emitDecoratorMetadata": true,},} // Shared.`,
      "fn/tsconfig.json": {
        extends: "shared/tsconfig.json",
        ...tsconfig({ target: "ES5", experimentalDecorators: true }),
      },
      "fn/tsconfig.build.json": {
        extends: "./tsconfig.json",
        compilerOptions: { useDefineForClassFields: true },
      },
      "fn/package.json": {},
      "fn/src/main.ts":
        'import "./stale.js"; class A { @Reflect.get a!: number }',
      "fn/src/stale.js": "",
      "fn/src/stale.ts": "",
    });

    expect(messages).toEqual(
      matching([
        /stale\.js: .* not the TypeScript file/u,
        /main\.ts: .* ignores emitDecoratorMetadata/u,
        /ignores useDefineForClassFields in tsconfig\.build\.json/u,
        /target ES5/u,
        /CommonJS/u,
      ]),
    );
  });

  it("names mapped imports, ambient enums, early reads and source texts", async () => {
    const { messages } = await bundled({
      "fn/tsconfig.json": tsconfig({ paths: { "@/*": ["./src/*"] } }),
      "fn/src/ambient.d.ts":
        "declare const enum Size { Small } declare const enum Unused {}",
      "fn/src/cycle.ts":
        'import { names } from "./main.js"; console.log(names);',
      "fn/src/main.ts": `import "@/cycle.js";
        const read = () => zones;
        enum Tier { Free }
        class Lazy { field = later; method() { return [later, Size.Small]; } }
        console.log(read(), read.toString(), Lazy, { later: Tier }.later);
        export const names = [], zones = [], later = [];
        console.log(later.toString());`,
    });

    expect(messages).toEqual(
      matching([
        /main\.ts: .*"paths"/u,
        /ambient\.d\.ts: .* const enum Size/u,
        /before their declarations.*: names, zones$/u,
        /source text.*: read$/u,
      ]),
    );
  });

  it("names each package that Node.js loads differently, and no other", async () => {
    const code = "export const value = Math.random();";
    const packages = {
      ordinary: [{ exports: { import: "./index.js", require: "./other.js" } }],
      browser: [{ browser: "other.js" }],
      fields: [{ main: "index.js", module: "other.js" }],
      conditions: [{ exports: { node: "./index.js", default: "./other.js" } }],
      sloppy: [{}, "exports.value = 1;"],
      mode: [{}, "export const value = process.env.NODE_ENV;"],
      effects: [{ sideEffects: false }, `import "./other.js"; ${code}`],
    };
    const files = Object.entries(packages).flatMap(
      ([name, [manifest, index = code]]) => [
        [`node_modules/${name}/package.json`, manifest],
        [`node_modules/${name}/index.js`, index],
        [`node_modules/${name}/other.js`, code],
      ],
    );
    const imports = Object.keys(packages).map(
      (name) =>
        `import { value as ${name} } from "${name}"; console.log(${name});`,
    );

    const { messages } = await bundled({
      ...Object.fromEntries(files),
      "fn/tsconfig.json": tsconfig({ emitDecoratorMetadata: true }),
      "fn/src/main.ts": `${imports.join("")} /* @__PURE__ */ console.log();`,
    });

    expect(messages).toEqual(
      matching([
        /strict mode.*: sloppy$/u,
        /NODE_ENV.*: mode$/u,
        /__PURE__.*: src\/main\.ts$/u,
        /export conditions.*: browser, fields, conditions$/u,
        /sideEffects.*: effects$/u,
      ]),
    );
  });
});

describe("TypeScript bundle: built-in modules", () => {
  it("keeps a package's fallback, browser version and polyfill, although the function imports the same modules", async () => {
    const { run, messages } = await bundled({
      "node_modules/util/index.js": "",
      "node_modules/probing/index.js": `try { module.exports = typeof require("crypto"); }
        catch { module.exports = "fallback " + typeof __dirname; }`,
      "node_modules/disabling/package.json": { browser: { crypto: false } },
      "node_modules/disabling/index.js": 'module.exports = require("crypto");',
      "node_modules/polyfilled/index.js": 'module.exports = require("path");',
      "node_modules/polyfilled/node_modules/path/index.js":
        'module.exports = "polyfill";',
      "fn/wasmfn.yaml": "fallbacks: [files]",
      "fn/src/main.ts": `import probing from "probing";
        import disabling from "disabling";
        import polyfilled from "polyfilled";
        import "util";
        import { randomUUID } from "crypto";
        const path = await import("path").catch(() => "no path");
        const fs = await import("fs").catch(() => "no fs");
        console.log(probing, disabling, polyfilled, typeof randomUUID, path.sep, fs);`,
    });

    expect(await run("node fn/out/function.mjs")).toBe(
      "fallback undefined {} polyfill function / no fs\n",
    );
    expect(messages).toContainEqual(
      expect.stringMatching(/^warning: src\/main\.ts: .* import "node:util"$/u),
    );
  });

  it("lets a package import any of them, and denies each use by name", async () => {
    const { run, messages } = await bundled({
      "node_modules/tool/index.mjs": `import { exec } from "node:child_process";
        import { EOL } from "os";
        import * as dns from "dns";
        import fs from "fs";
        import { generateKeyPairSync } from "crypto";
        import older from "./older.cjs";
        export default [() => exec("true"), () => EOL, () => dns.promises.lookup(), () => fs.promises.rm(), generateKeyPairSync, ...older];`,
      "node_modules/tool/older.cjs": `"use strict";
        const Stream = require("stream"), threads = require("worker_threads");
        const { Readable, Transform } = Stream;
        class Upper extends Transform {}
        module.exports = [() => new Upper(), () => Readable.from([]), () => Object.create(Stream.prototype).emit(), () => threads.isMainThread];`,
      "fn/src/main.ts": `import uses from "tool/index.mjs";
        for (const use of uses) try { use(); } catch {}`,
    });

    const output = await run("node fn/out/function.mjs");

    expect(messages).toEqual(
      matching([
        /^note: tool imports .*: child_process, os, dns, stream, worker_threads$/u,
      ]),
    );
    expect(
      Array.from(
        output.matchAll(/"feature":"(\w+)","reason":"a module has no (\S+):/gu),
        ([, feature, name]) => [name, feature],
      ),
    ).toEqual([
      ["child_process.exec", "processes"],
      ["os.EOL", "apis"],
      ["dns.promises.lookup", "sockets"],
      ["fs/promises.rm", "files"],
      ["crypto.generateKeyPairSync", "apis"],
      ["stream.Transform", "apis"],
      ["stream.Readable.from", "apis"],
      ["stream", "apis"],
      ["worker_threads.isMainThread", "threads"],
    ]);
  });
});

describe("try block instrumentation", () => {
  let project: Awaited<ReturnType<typeof bundled>>;
  const text = "try {\n} catch {\ntry { a } finally {}\n} catch";

  beforeAll(async () => {
    project = await bundled({
      "fn/wasmfn/globals.js":
        "globalThis.wasmfnCaught = (error) => (console.log(error), error);",
      "fn/src/main.ts": `const fail = (name) => { throw name; };
        try {} catch { var unused; } finally { console.log("empty"); }
        label: try { if (process.env.UNSET) break label; fail("labelled"); } catch {}
        try {
          try { fail("inner"); } catch { fail("outer"); } finally { console.log("finally"); }
        } catch {}
        for (const line of \`a\nb\`.split(\`\n\`)) try { fail(line); } finally { continue; }
        console.log(/ try {/.source, { try: "try {" });
        console.log(\`${text}\`);`,
    });
  });

  it("reports each exception, and changes no literal", async () => {
    expect(await project.run("node fn/out/function.mjs")).toBe(
      `empty\nlabelled\ninner\nfinally\nouter\na\nb\n try { { try: 'try {' }\n${text}\n`,
    );
  });

  it.each([
    ["/* try {\n} catch */ // try {} try {", 0, /^$/u],
    ["try { a(); } catch {}", 1, /the start of a block/u],
    ["try\n{\n} catch {\n}", 1, /the start of a block/u],
    ["try { // try {\n} catch {\n}", 1, /the start of a block/u],
    ["try {\n}\ncatch {\n}", 1, /the end of a block/u],
    ["try {\n} catch {\n}\nconst = 1;", 1, /syntax error in line 4 /u],
  ])("for %j exits with %i", async (code, exitCode, message) => {
    writeFileSync(
      `${project.dir}/instrument.mjs`,
      `import { instrumentTryBlocks } from "./fn/wasmfn/try-blocks.js";
      instrumentTryBlocks(${JSON.stringify(code)});`,
    );

    expect(await project.run("node instrument.mjs", exitCode)).toMatch(message);
  });
});
