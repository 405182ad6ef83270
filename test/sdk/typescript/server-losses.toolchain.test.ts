import { describe, expect, it } from "vitest";

import { entryFor } from "../../../src/cli/module/init/typescript-function.js";
import { bundled, matching } from "./bundled.js";

const INFERRED = entryFor({
  file: "src/fn.ts",
  name: "Fn",
  isClass: true,
  isDefault: false,
  takesArguments: true,
});

/** Bundles a function whose server has this code from line 2. Without `module`, the entry point is inferred. */
async function build(
  server: string,
  exitCode: number,
  module?: string,
  files: Record<string, string> = {},
) {
  const { messages } = await bundled(
    {
      "fn/wasmfn/component.js": "export const component = (fn) => fn;",
      "fn/src/settings.ts": `export const settings = {}, gauge = new Gauge();
        export function load(values) { Object.assign(settings, values); }
        export function check() { const settings = {}; settings.ok = true; }`,
      "fn/src/fn.ts": `import { gauge, settings } from "./settings.ts";
        export class Fn {
          constructor(options = {}, size = 1) {}
          static forProduction() { return new this({ backups: true }); }
          withBackups() { this.backups = true; return this; }
          setLogger(logger) { this.logger = logger; }
          describe() { return this.backups; }
          close() { this.client = undefined; }
          RunFunction() { return [settings, gauge]; }
        }
        export const forTests = () => new Fn({ backups: true });`,
      "fn/src/server.ts": `import { Fn, Fn as Aliased } from "./fn.ts"; import { check, gauge, load, settings } from "./settings.ts";\n${server}`,
      ...(module === undefined ? {} : { "fn/module.mjs": module }),
      ...files,
    },
    { exitCode, entry: INFERRED },
  );
  return messages.filter((line) => !line.startsWith("note:"));
}

const withLogger = (options: string) =>
  `serve(new Fn(), { logger: pino(${options}) });`;

describe("TypeScript build: the server's settings", () => {
  it.each([
    'serve(new Fn({ logger, token: "hunter2" }));',
    "serve(new Aliased(logger, 2));",
    "serve(new Fn(loadSettings()));",
    "const fn = new Fn(); fn.backups = true; serve(fn);",
    "let fn; fn = new Fn(); fn.backups = true; serve(fn);",
    "const fn = new Fn(); fn.withBackups(); serve(fn);",
    "serve(new Fn().withBackups());",
    "serve(Fn.forProduction());",
    "class Own extends Fn { backups = true; } serve(new Own());",
    "settings.backups = true; serve(new Fn());",
    "load({ backups: true }); serve(new Fn());",
  ])("fails for `%s` until the printed file is saved", async (server) => {
    const [error, instruction, ...printed] = await build(server, 1);

    expect(error).toMatch(/^src\/(?:server|settings)\.ts:2: .* settings/u);
    expect(instruction).toMatch(/save it as \S+module\.mjs:$/u);
    expect(printed).toContain("export default new Fn();");
    expect(printed.join()).not.toContain("hunter2");
    expect(await build(server, 0, printed.join("\n"))).toEqual([]);
  });

  it("accepts an optional logger, a default, and calls that change nothing", async () => {
    const server = `serve(new Fn(logger.child({})), new Fn({ logger, debug }, 1), new Fn(log as Logger));
      let fn; fn = new Fn(); fn.setLogger(logger); fn.describe(); fn.close();
      check(); gauge.set(1); settings.logLevel = "info";`;

    expect(await build(server, 0)).toEqual([]);
  });

  it("fails for a logger that the constructor requires", async () => {
    const [error] = await build("serve(new Fn(logger));", 1, undefined, {
      "fn/src/fn.ts": "export class Fn { constructor(private logger) {} }",
    });

    expect(error).toMatch(/^src\/server\.ts:2: .* settings/u);
  });

  it("checks the file from `module init` until its first line is deleted", async () => {
    const server = "serve(new Fn({ backups: true }));";

    expect(await build(server, 1, INFERRED)).toEqual(
      matching([
        / settings/u,
        /"Inferred by function-wasm". Delete that line/u,
      ]),
    );
    expect(await build(server, 0, INFERRED.replace(/.*\n/u, ""))).toEqual([]);
  });

  it("checks a marked file that has a side-effect import", async () => {
    const handler = "new Fn().withBackups()";
    const module = `// Inferred by function-wasm
      import "./src/settings.ts";
      import { Fn } from "./src/fn.ts";
      import { component } from "./wasmfn/component.js";
      export const run = component(${handler});`;

    expect(await build("serve(new Fn());", 0, module)).toEqual([]);
  });

  it("ignores servers for development and tests, but not one in bin/", async () => {
    const other = "serve(new Fn({ dryRun: true }));";

    const messages = await build("serve(new Fn());", 1, undefined, {
      "fn/src/dev.ts": other,
      "fn/src/__tests__/harness.ts": other,
      "fn/bin/main.ts": other,
    });

    expect(messages.filter((line) => line.includes(" settings "))).toEqual(
      matching([/^bin\/main\.ts:1: /u]),
    );
  });
});

describe("TypeScript build: the server's logger", () => {
  it("prints an entry point with the same redaction", async () => {
    const server = withLogger('{ level, redact: ["token"] }');

    const [, , ...printed] = await build(server, 1);

    expect(printed).toContain(
      'export const options = { logger: pino({ redact: ["token"] }) };',
    );
    expect(await build(server, 0, printed.join("\n"))).toEqual([]);
  });

  it.each([
    ["{ redact: PATHS }", "redact"],
    ["{ serializers: { user: ({ id }) => id } }", "serializers"],
    [
      "{ formatters: { log: (line) => ({ ...line, token: 0 }) } }",
      "formatters",
    ],
    [
      "{ formatters: { log(line) { clean(line); return line; } } }",
      "formatters",
    ],
    ["{ serializers: { err: scrubError } }", "serializers"],
    ["(options.redact = PATHS, options)", "redact"],
    ["{ hooks: { logMethod: clean } }", "logMethod"],
  ])(
    "fails for %s, also if the printed file is not completed",
    async (options, name) => {
      const want = expect.stringMatching(`^src/server.ts:2: .*"${name}"`);

      const [error, , ...printed] = await build(withLogger(options), 1);

      expect(error).toEqual(want);
      expect(await build(withLogger(options), 1, printed.join("\n"))).toEqual([
        want,
      ]);
    },
  );

  it("fails although the function's constructor gets the logger", async () => {
    const module =
      "export const options = {}; export const run = component(new F(1, { logger }), options);";

    expect(await build(withLogger("{ redact }"), 1, module)).toEqual(
      matching([/"redact"/u]),
    );
  });

  it("fails for an `options` export that `run` does not use", async () => {
    const module = `${INFERRED}export const options = { logger };`;

    expect(await build(withLogger("{ redact }"), 1, module)).toEqual(
      matching([/`component\(fn, \{ logger \}\)`/u]),
    );
  });

  it.each([
    "{ serializers: { err } }",
    "{ serializers: { err: (e) => ({ message: e.message, stack: e.stack }) } }",
    "{ formatters: { log(line) { line.trace = currentTrace(); return line; } } }",
    "{ base: { spec: { forProvider: { redact: PATHS } } } }",
  ])("accepts %s", async (options) => {
    expect(await build(withLogger(options), 0)).toEqual([]);
  });

  it.each([
    "export const run = component(new F(')'), { logger: pino({}) });",
    'const own = { "logger": log }; const run = component(f, own); export { run };',
    "export const options = { logger };",
    "const shared = { logger }; export const options = { ...shared };",
  ])("accepts the logger in `%s`", async (module) => {
    expect(await build(withLogger("{ redact }"), 0, module)).toEqual([]);
  });

  it("accepts options that remove nothing, and those of other libraries", async () => {
    const options = `{ level: "info", redact: [], serializers: { err: pino.stdSerializers.err },
      formatters: { level: (severity) => ({ severity }), log: (line) => ({ ...line, app: "fn" }) } }`;
    const server = `import { createCache } from "cache"; const { redact } = createCache({ serializers: [json] }); ${withLogger(options)}`;

    expect(await build(server, 0)).toEqual([]);
  });
});
