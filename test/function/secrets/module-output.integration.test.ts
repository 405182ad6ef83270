/** A module's text in the server's log, after the real sandbox has split, escaped and cut it. */
import { create, toBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import { composition, inputOf, xr } from "../../support/buckets.js";
import { cannedModule } from "../../support/canned-module.js";
import { assembleText } from "../../support/guests.js";
import { connectFunction } from "../../support/harness/client.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";
import { startFunction } from "../../support/harness/server.js";

/** It lacks the planted word, because `module run` prints a response that has it. */
const PASSWORD = "tr0ub4dor-of the/database";
const ENDPOINT = "orders.db.example.org";
const DETAILS = { password: PASSWORD, endpoint: ENDPOINT };
const POLICY = `permit (principal, action == Action::"grantEgress", resource);`;

/** What each module does with the text that {@link marked} puts in its request. */
const ACTIONS = {
  stdout: "(call $print (i32.const 1))",
  stderr: "(call $print (i32.const 2))",
  crash: "(call $print (i32.const 2)) unreachable",
  log: "(call $log (i32.const 0) (i32.load (i32.const 0)) (i32.load (i32.const 4)))",
  debug:
    "(call $log (i32.const 1) (i32.load (i32.const 0)) (i32.load (i32.const 4)))",
  http: "(drop (call $http (i32.load (i32.const 0)) (i32.load (i32.const 4))))",
};

const moduleThat = (action) =>
  assembleText(`(module
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (import "wasmfn" "log" (func $log (param i32 i32 i32)))
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 32)
    (func $print (param $fd i32)
      (drop (call $write (local.get $fd) (i32.const 0) (i32.const 1) (i32.const 8))))
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param $at i32) (param i32) (result i64)
      (loop $search
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br_if $search (i64.ne (i64.load (local.get $at)) (i64.const 0x0000_0000_5458_4554))))
      (i32.store (i32.const 0) (local.tee $at (i32.add (local.get $at) (i32.const 8))))
      (block $end (loop $measure
        (br_if $end (i32.eqz (i32.load8_u (local.get $at))))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br $measure)))
      (i32.store (i32.const 4) (i32.sub (local.get $at) (i32.load (i32.const 0))))
      ${action}
      (i64.const 0)))`);

const marked = (text) => `TEXT\0\0\0\0${text}\0`;
const mapValues = (object, map) =>
  Object.fromEntries(
    Object.entries(object).map(([key, value]) => [key, map(value)]),
  );

const { at, run, write } = useInProcessWorkspace();
let server;
let client;
let log = [];

beforeAll(async () => {
  for (const [name, action] of Object.entries(ACTIONS))
    write(`${name}.wasm`, await moduleThat(action));
  write(
    "fatal.wasm",
    await cannedModule({
      results: [{ severity: 1, message: `cannot log in with ${PASSWORD}` }],
    }),
  );
  write("empty.wasm", await cannedModule({}));
  write("policy.cedar", POLICY);
  write("egress.yaml", {
    abi: 1,
    requires: {
      egress: {
        http: [{ host: "localhost", methods: ["GET"], pathPrefix: "/v1" }],
      },
    },
  });
  server = await startFunction({
    moduleDir: at("."),
    cacheDir: at("server-cache"),
    flags: ["--sandbox-policy-file", at("policy.cedar")],
    onLine: (line) => log.push(line),
  });
  client = connectFunction(server.address);
});
afterAll(async () => {
  client.close();
  await server.stop();
});

function send(module, text, details, metadata = {}) {
  const request = create(RunFunctionRequestSchema, {
    observed: {
      composite: { resource: xr("a/shop", { text: marked(text) }, metadata) },
      resources: {
        db: {
          connectionDetails: mapValues(details, (one) => Buffer.from(one)),
        },
      },
    },
    input: inputOf({
      module: {
        type: "Path",
        path: `${module}.wasm`,
        ...(module === "http" && { manifestPath: "egress.yaml" }),
      },
    }),
  });
  return client.call(toBinary(RunFunctionRequestSchema, request));
}

/** Returns the lines that a call logs, and its response. A second call marks their end. */
async function call(module, text, details = DETAILS, metadata = {}) {
  log = [];
  const response = await send(module, text, details, metadata);
  await send("stdout", "the end", {});
  await expect
    .poll(() => log.at(-1), { interval: 2, timeout: 60_000 })
    .toContain("the end");
  const lines = log.slice(0, -1).map((line) => JSON.parse(line));
  return {
    lines,
    texts: lines.flatMap(({ guest }) => guest ?? []),
    response: String(response),
  };
}

describe("the server's log", () => {
  it.each(["stdout", "stderr", "crash", "log"])(
    "has a line from %s without its password",
    async (module) => {
      const url = (token) =>
        `GET https://${ENDPOINT}/v1/check?token=${token} 200`;

      const { response, texts } = await call(
        module,
        url(encodeURIComponent(PASSWORD)),
      );

      expect(texts).toEqual([url("(redacted)")]);
      expect(response).not.toContain(ENDPOINT);
    },
  );

  it("keeps the fields of a line", async () => {
    const kv = { user: "app", login: { password: PASSWORD }, [PASSWORD]: 1 };

    const { lines } = await call(
      "log",
      JSON.stringify({ msg: "connected", kv }),
    );

    expect(lines.at(-1)).toMatchObject({
      msg: "guest log",
      xr: "XBucket/a/shop",
      guest: "connected",
      kv: {
        user: "app",
        login: '{"password":"(redacted)"}',
        "(redacted)": "1",
      },
    });
  });

  it("redacts a fatal result, also in a trace, and not in the response", async () => {
    const annotations = { "wasm.fn.crossplane.io/explain": "true" };

    const { lines, response } = await call("fatal", "", DETAILS, {
      annotations,
    });

    expect(
      JSON.stringify(lines).match(/cannot log in with \(redacted\)/gu),
    ).toHaveLength(2);
    expect(response).toContain(PASSWORD);
  });

  const WEBHOOK = "https://localhost/services/T0123/hunter2-B0123";
  it.each([
    [
      "a password in the path",
      `https://localhost/bot${encodeURI(PASSWORD)}/send`,
      "/bot(redacted)/send",
    ],
    [
      "a password where the error is cut",
      `https://localhost/${"a".repeat(108)}${encodeURI(PASSWORD)}`,
      `/${"a".repeat(108)}(redacted)`,
    ],
    ["a webhook", WEBHOOK, "(redacted)"],
  ])(
    "redacts %s in the audit log and in egress errors",
    async (_name, url, path) => {
      const details = { ...DETAILS, webhook: WEBHOOK, server: "localhost" };

      const { lines } = await call(
        "http",
        JSON.stringify({ method: "GET", url }),
        details,
      );

      expect(lines.find(({ msg }) => msg === "egress request")).toMatchObject({
        host: "localhost",
        path,
      });
      expect(lines.at(-1).detail).toContain("(redacted)");
      expect(JSON.stringify(lines)).not.toMatch(/hunter2|tr0ub4dor/u);
    },
  );

  it.each([
    [
      "its short lines",
      "user: a\r\n\r\npass: hunter2\r\n",
      (secret) => `before\n${secret}after`,
      ["before", "(redacted)", "(redacted)", "(redacted)\\u{d}", "after"],
    ],
    [
      "the escapes of a byte string",
      "hunter2-é'\"",
      () => String.raw`b'hunter2-\xc3\xa9\'"'`,
      ["b'(redacted)'"],
    ],
    [
      "a value that the sandbox cuts",
      PASSWORD,
      (secret) => `${".".repeat(4_080)}${secret}`,
      [`${".".repeat(4_080)}(redacted)…`],
    ],
    [
      "a value that Python abbreviates",
      PASSWORD,
      (secret) => `value='${secret.slice(0, 12)}...${secret.slice(-9)}', a`,
      ["value='(redacted)', a"],
    ],
    ...[
      "[default]\naws_secret_access_key = hunter2/key\nregion = eu-central-1",
      "users:\n- name: eu-central-1\n  user:\n    token: 'hunter2/key'",
      "host=eu-central-1 password=hunter2/key",
      "AccountName=eu-central-1;AccountKey=hunter2/key;",
      "https://eu-central-1/a?sig=hunter2/key&sp=r",
    ].map((secret) => [
      `the secret setting of ${JSON.stringify(secret)}`,
      secret,
      () => "hunter2/key in eu-central-1",
      ["(redacted) in eu-central-1"],
    ]),
    ["nothing of a short value", "app-1", (secret) => secret, ["app-1"]],
  ])("redacts %s", async (_name, secret, textOf, want) => {
    expect((await call("stdout", textOf(secret), { secret })).texts).toEqual(
      want,
    );
  });

  it("redacts the start of a secret whose other lines were dropped", async () => {
    const secret = "hunter2-first\nsecond";

    const { texts } = await call("stdout", `${"a\n".repeat(999)}${secret}`, {
      secret,
    });

    expect(texts.at(-1)).toBe("(redacted)");
  });

  const MANY = Object.fromEntries(
    Array.from({ length: 1_001 }, (_, at) => [`key${at}`, `password-${at}`]),
  );

  it("withholds the output of a run with too many secrets, and says so once", async () => {
    const { lines, response, texts } = await call(
      "stdout",
      `one\n${PASSWORD}`,
      MANY,
    );

    expect(texts).toEqual(["(withheld)", "(withheld)"]);
    expect(
      lines.filter(({ msg }) => msg === "guest output withheld"),
    ).toMatchObject([
      { detail: expect.stringContaining("1001 secret values") },
    ]);
    expect(response).not.toContain("failed");
  });

  it.each(["empty", "debug"])(
    "does not search for a run whose output is not logged: %s",
    async (module) => {
      const { lines } = await call(module, "a", MANY);

      expect(lines.map(({ msg }) => msg)).not.toContain(
        "guest output withheld",
      );
    },
  );

  it("has no part of a secret at any position of generated output", async () => {
    const unit = fc.constantFrom(..."%\\\"'{}/+= \t\n\r\u001bé\u200b😀…");
    const filler = fc.string({
      unit: fc.oneof(unit, fc.constantFrom(..."abx19")),
      maxLength: 20,
    });
    const word = fc.stringMatching(/^[G-W]{8,30}$/u);
    const separator = fc.constantFrom(..."%\\\"'{/+= \t\n\u001bé\u200b😀");
    const secret = fc
      .tuple(word, separator, word)
      .map((parts) => parts.join(""));
    const encode = fc.constantFrom(String, encodeURIComponent, (text) =>
      JSON.stringify(text),
    );
    const offset = fc.oneof(fc.nat(30), fc.integer({ min: 4_020, max: 4_096 }));
    const module = fc.constantFrom("stdout", "stderr", "crash", "log");

    await fc.assert(
      fc.property(
        module,
        offset,
        filler,
        secret,
        encode,
        filler,
        async (module, offset, before, secret, encode, after) => {
          const text = `start ${".".repeat(offset)}${before}${encode(secret)}${after}`;
          // A line that is cut loses its remainder, so the rest of the secret cannot be recognized.
          fc.pre(offset < 100 || !secret.includes("\n"));

          const { texts } = await call(module, text, { secret });

          expect(texts[0]).toMatch(/^start/u);
          expect(texts.join("\n")).not.toMatch(/[G-W]{8}/u);
        },
      ),
    );
  });
});

describe("the commands", () => {
  const LARGE = { bundle: "a line of a CA bundle\n".repeat(20_000) };

  it.each([
    ["stdout", `token=${PASSWORD}`, { PASSWORD }],
    ["fatal", "", { PASSWORD }],
    [
      "fatal",
      "",
      {
        credentials: `[default]\nsecret_access_key = ${PASSWORD.split(" ")[0]}\n`,
      },
    ],
    ["stdout", `token=${PASSWORD}`, { PASSWORD, ...LARGE }],
  ])("redact the text of %s, case %#", async (module, text, stringData) => {
    const annotations = { "crossplane.io/composition-resource-name": "login" };
    write("secret.json", {
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "a", annotations },
      stringData,
    });
    write("xr.json", xr("a/shop", { text: marked(text) }));
    write(
      "composition.json",
      composition({ a: { module: { type: "Path", path: `${module}.wasm` } } }),
    );

    for (const command of [
      "render xr.json composition.json --module-dir .",
      `module run ${module}.wasm --xr xr.json`,
    ]) {
      const { stderr } = await run(`${command} -o secret.json`);

      expect(stderr).toContain("(redacted)");
      expect(stderr).not.toMatch(/hunter2|tr0ub4dor/u);
    }
    if (module !== "fatal") return;
    const { stdout } = await run(
      "module compare fatal.wasm fatal.wasm --xrs xr.json --composition composition.json -o secret.json",
    );
    expect(stdout).toContain("cannot log in with (redacted)");
  });
});
