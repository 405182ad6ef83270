import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cp, readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { types } from "node:util";
import strictAssert from "node:assert/strict";

import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { root } from "../../support/committed-files.js";
import { HOUR_MS, MiB, type TestEngine } from "../../support/engine.js";
import { PROGRAM, runCommand } from "../../support/harness/command.js";
import { dirOf, tempDir } from "../../support/harness/workspace.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { startSharedEngine } from "../engine.js";
import { DENIED, EXAMPLES } from "./built-in-examples.js";
import { DATA_FILES, GENERATED } from "./built-in-generators.js";

const NATIVE_SCRIPT = `
  import { json } from "node:stream/consumers";
  import { evaluate } from "./src/evaluate.js";
  console.log(JSON.stringify(await evaluate(await json(process.stdin))));`;

let project = "";
let engine: TestEngine;
let lease: Awaited<ReturnType<TestEngine["load"]>>;

beforeAll(async () => {
  project = join(tempDir(), "built-ins");
  await cp(join(root, "test/guests/typescript/built-ins"), project, {
    recursive: true,
  });
  await cp(dirOf(DATA_FILES), `${project}/data`, { recursive: true });
  await symlink("text", `${project}/data/link`);
  await run(PROGRAM, "module", "init", ".", "--lang", "typescript");
  await linkInstalled(project);
  await run("./build");
  engine = await startSharedEngine();
  lease = await engine.load(await readFile(`${project}/out/built-ins.wasm`));
});
afterAll(async () => {
  lease?.release();
  await engine?.close();
});

describe("Node.js built-in modules in a TypeScript module", () => {
  it.each(Object.entries(GENERATED))(
    "%s equals Node.js on generated inputs",
    async (_, expression) => expectNativeResults(await fc.sample(expression)),
  );

  it.each(Object.entries(EXAMPLES))(
    "%s equals Node.js on examples",
    (_, expressions) => expectNativeResults(expressions),
  );

  it.each(DENIED)(
    "%s is a denial that names %s",
    async (expression, name, feature = "apis") => {
      const { denials } = await inModule([expression]);

      expect(denials).toMatchObject([
        { feature, reason: expect.stringContaining(name) },
      ]);
    },
  );

  it("supports or denies every public member of nested objects", async () => {
    const objects = {
      "crypto.createHash('md5')": createHash("md5"),
      "util.types": types,
      "assert.strict": strictAssert,
    };

    await expectNativeResults(
      Object.entries(objects).flatMap(([expression, object]) =>
        publicMembers(object).map((member) => `"${member}" in ${expression}`),
      ),
    );
  });

  it.each([
    ["randomUUID", "crypto", /sha256|keccak/iu],
    ["promisify", "util", /node-inspect-extracted/u],
  ])("importing only %s from %s omits %s", async (member, module, omitted) => {
    const source = `export { ${member} } from "node:${module}";`;
    await writeFile(`${project}/src/member.js`, source);
    const script = `import { bundle } from "./wasmfn/bundle.js";
      await bundle("module.mjs", "out/member.js", 'export * from "./src/member.js";');`;

    await run(process.execPath, "--input-type=module", "--eval", script);

    const code = await readFile(`${project}/out/member.js`, "utf8");
    expect(omitted.test(code)).toBe(false);
  });
});

async function expectNativeResults(expressions: string[]) {
  const expected = inNode(expressions);
  const { results, denials } = await inModule(expressions);

  for (const [index, expression] of expressions.entries())
    expect.soft(results[index], expression).toEqual(expected[index]);
  expect(denials).toEqual([]);
}

async function inModule(expressions: string[]) {
  const request = fromJson(RunFunctionRequestSchema, {
    input: { config: { expressions } },
  });
  const denials = [];
  const response = await engine.run(lease, {
    request: toBinary(RunFunctionRequestSchema, request),
    memoryBytes: 256 * MiB,
    timeoutMs: HOUR_MS,
    onDenials: (reported) => denials.push(...reported),
  });
  const [result] = fromBinary(RunFunctionResponseSchema, response).results;
  return { results: JSON.parse(result.message), denials };
}

function inNode(expressions: string[]) {
  const args = [
    "--no-warnings",
    "--input-type=module",
    "--eval",
    NATIVE_SCRIPT,
  ];
  const input = JSON.stringify(expressions);
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: project,
    input,
    encoding: "utf8",
    maxBuffer: Infinity,
  });
  expect(status, stderr).toBe(0);
  return JSON.parse(stdout);
}

function publicMembers(object: object): string[] {
  if (object === Object.prototype || object === Function.prototype) return [];
  return Object.getOwnPropertyNames(object)
    .filter((name) => !name.startsWith("_") && name !== "prototype")
    .concat(publicMembers(Object.getPrototypeOf(object)));
}

async function run(...argv: string[]) {
  const { code, stderr } = await runCommand(argv, {
    cwd: project,
    env: process.env,
  });
  expect(code, stderr).toBe(0);
}
