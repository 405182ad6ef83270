import { describe, expect, it } from "vitest";

import { bundled, matching } from "./bundled.js";

const TEMPLATE =
  'import { Fn } from "./src/fn.ts";\n\nexport default new Fn();\n';
const INFERRED = {
  file: "src/fn.ts",
  name: "Fn",
  isClass: true,
  isDefault: false,
  takesArguments: true,
  template: TEMPLATE,
};

/** Bundles a function whose server has this code from line 2. Without `module`, the entry point is inferred. */
async function build(server: string, exitCode: number, module?: string) {
  const { messages } = await bundled(
    {
      "fn/src/fn.ts": `export class Fn { constructor(options = {}, size = 1) {} }
        export const forTests = () => new Fn({ backups: true });`,
      "fn/src/server.ts": `import { Fn, Fn as Aliased } from "./fn.ts";\n${server}`,
      ...(module === undefined ? {} : { "fn/module.mjs": module }),
    },
    {
      exitCode,
      entry: TEMPLATE,
      inferred: module === undefined ? INFERRED : undefined,
    },
  );
  return messages.filter((line) => !line.startsWith("note:"));
}

const withLogger = (options: string) =>
  `serve(new Fn(), { logger: pino(${options}) });`;

describe("TypeScript build: the server's constructor arguments", () => {
  it.each([
    'serve(new Fn({ logger, token: "hunter2" }));',
    "serve(new Aliased(logger, 2));",
    "serve(new Fn(loadSettings()));",
    "const fn = new Fn(); fn.backups = true; serve(fn);",
  ])("fails for `%s` until the printed file is saved", async (server) => {
    const [error, instruction, ...printed] = await build(server, 1);

    expect(error).toMatch(/^src\/server\.ts:2: .* settings/u);
    expect(instruction).toMatch(/save it as \S+module\.mjs:$/u);
    expect(printed).toContain("export default new Fn();");
    expect(printed.join()).not.toContain("hunter2");
    expect(await build(server, 0, printed.join("\n"))).toEqual([]);
  });

  it("only warns about a logger, a logging level and a default", async () => {
    const server =
      "serve(new Fn(logger.child({})), new Fn({ logger, debug }, 1), new Fn(log as Logger));";

    expect((await build(server, 0))[0]).toMatch(/^warning: .* no arguments/u);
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
