import { cpSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { templateDir } from "../../support/templates.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { project } from "../../support/harness/workspace.js";

const tsconfig = (options = {}) => ({
  compilerOptions: {
    module: "nodenext",
    rootDir: "src",
    outDir: "dist",
    lib: ["es5"],
    types: [],
    ...options,
  },
  include: ["src"],
});

/** Bundles `fn/src/main.ts` as for a module, but without the globals that need the module's engine. */
async function bundled(files: Record<string, unknown>) {
  const { dir, run, write } = project({});
  cpSync(`${templateDir("typescript")}/wasmfn`, `${dir}/fn/wasmfn`, {
    recursive: true,
  });
  await linkInstalled(`${dir}/fn`);
  write({
    "fn/package.json": { type: "module" },
    "fn/tsconfig.json": tsconfig(),
    "fn/wasmfn/globals.js": "",
    "fn/bundle.mjs": `import { bundle } from "./wasmfn/bundle.js";
      await bundle("module.mjs", "out/function.mjs", 'import "./src/main.ts";');`,
    ...files,
  });
  const output = await run("cd fn && node bundle.mjs");
  return { run, messages: output.split("\n").filter(Boolean) };
}

const matching = (patterns: RegExp[]) =>
  patterns.map((pattern) => expect.stringMatching(pattern));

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

  it("names mapped imports, ambient enums, early reads, source texts and import.meta", async () => {
    const { messages } = await bundled({
      "fn/tsconfig.json": tsconfig({ paths: { "@/*": ["./src/*"] } }),
      "fn/src/ambient.d.ts":
        "declare const enum Size { Small } declare const enum Unused {}",
      "fn/src/cycle.ts":
        'import { names } from "./main.js"; console.log(names);',
      "fn/src/main.ts": `import "@/cycle.js";
        const read = () => zones;
        enum Tier { Free }
        class Lazy { field = later; method() { return [later, Size.Small, import.meta.url]; } }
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
        /main\.ts:4: .*import\.meta/u,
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
