/** What the log's redactor hides, and what it keeps. */
import { createHash } from "node:crypto";
import { inspect } from "node:util";

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { redactingLogger } from "../../../src/function/secrets/redacting-logger.js";
import {
  runSecretsOf,
  secretRedactor,
  SERVER_LIMITS,
} from "../../../src/function/secrets/request-secrets.js";
import { recordingLogger, requestBytes } from "../fixtures.js";

const PASSWORD = "hunter2-pässword";

const noise = (seed, length) =>
  createHash("shake256", { outputLength: length })
    .update(seed)
    .digest("base64")
    .slice(0, length);
const mapValues = (object, map) =>
  Object.fromEntries(
    Object.entries(object).map(([key, value]) => [key, map(value)]),
  );

const withDetails = (details) => ({
  observed: {
    resources: {
      db: { connectionDetails: mapValues(details, (one) => Buffer.from(one)) },
    },
  },
});
const withSecrets = (...all) => ({
  context: {
    found: all.map((data) => ({
      kind: "Secret",
      data: mapValues(data, (one) => Buffer.from(one).toString("base64")),
    })),
  },
});
const withCredential = (data) => ({
  credentials: {
    api: {
      source: {
        case: "credentialData",
        value: { data: mapValues(data, (one) => Buffer.from(one)) },
      },
    },
  },
});
const redactorOf = (request) =>
  runSecretsOf(requestBytes(request), SERVER_LIMITS).redact;

const PRINTERS = {
  "a Buffer in JSON": (bytes) => JSON.stringify(bytes),
  "indented JSON": (bytes) => JSON.stringify(bytes, null, 2),
  "JSON in JSON": (bytes) =>
    JSON.stringify(JSON.stringify(new Uint8Array(bytes), null, "\t")),
  "a Uint8Array in JSON": (bytes) => JSON.stringify(new Uint8Array(bytes)),
  "an inspected Buffer": (bytes) => inspect(bytes),
  "an inspected Uint8Array": (bytes) => inspect(new Uint8Array(bytes)),
  YAML: (bytes) => stringify({ data: [...bytes] }),
  "YAML with the sandbox's escapes": (bytes) =>
    stringify([...bytes]).replaceAll("\n", "\\u{a}"),
  "Go's %v": (bytes) => `[${bytes.join(" ")}]`,
  "Go's %#v": (bytes) =>
    `[]byte{${[...bytes].map((one) => `0x${one.toString(16)}`).join(", ")}}`,
  "a line that is cut within a number": (bytes) =>
    `[${[...bytes, ...bytes].slice(0, Math.max(8, bytes.length - 2)).join(", ")}, 1…`,
};

describe("a secret that is printed as bytes", () => {
  it.each(Object.entries(PRINTERS))(
    "is redacted in %s, and other bytes are kept",
    async (_name, print) => {
      const text = fc
        .string({ unit: "grapheme", minLength: 8, maxLength: 150 })
        .map((one) => `a${one}z`);
      const binary = fc.uint8Array({ minLength: 10, maxLength: 150 });
      const other = print(Buffer.from("nothing secret here"));

      await fc.assert(
        fc.property(fc.oneof(text, binary), (value) => {
          fc.pre(Buffer.from(value).toString().trim().length >= 8);
          const redact = redactorOf(withDetails({ value }));

          const redacted = redact(`before ${print(Buffer.from(value))} after`);

          expect(redacted).toMatch(/^before [^]*\(redacted\)[^]* after$/u);
          expect((redacted.match(/\d+/gu) ?? []).length).toBeLessThan(4);
          expect(redact(other)).toBe(other);
        }),
      );
    },
  );

  const BINARY = Buffer.from("e18d0a4b27ff00c3a47a5c91", "hex");

  it.each([
    ["a protobuf message", PASSWORD, String.raw`hunter2-p\303\244ssword`],
    [
      "a protobuf message in JSON",
      PASSWORD,
      String.raw`hunter2-p\\303\\244ssword`,
    ],
    ["bytes in JSON", PASSWORD, String.raw`hunter2-p\\xc3\\xa4ssword`],
    ["binary bytes", BINARY, String.raw`\xe1\x8d\nK\'\xff\x00\xc3\xa4z\\\x91`],
    [
      "a binary protobuf field",
      BINARY,
      String.raw`\341\215\nK\'\377\000\303\244z\\\221`,
    ],
    [
      "pprint's literals",
      "hunter2-first-second",
      "hunter2-first'\n   b'-second",
    ],
    [
      "pprint's literals that split a character",
      PASSWORD,
      "hunter2-p\\xc3'\n   b'\\xa4ssword",
    ],
    [
      "pprint's literals in a repr",
      PASSWORD,
      String.raw`hunter2-p\\xc3\'\n   b\'\\xa4ss\'\n   b\'word`,
    ],
  ])("is redacted with Python's escapes for %s", (_name, value, printed) => {
    const redact = redactorOf(withDetails({ value }));

    expect(redact(`b'${printed}'`)).toMatch(/^b'\\?(?:\(redacted\)\n?)+'$/u);
  });

  it("is redacted wherever the sandbox cuts pprint's literals", () => {
    const lines = noise("key", 120).match(/.{40}/gu);
    const redact = redactorOf(withDetails({ key: lines.join("") }));
    const characters = [...`b'${lines.join("'\n   b'")}'`].map((one) =>
      one.replace("\n", "\\u{a}"),
    );

    for (let length = 12; length < characters.length; length += 1)
      expect(redact(`${characters.slice(0, length).join("")}…`)).not.toContain(
        lines[0].slice(0, 8),
      );
  });

  it("withholds an output that has thousands of lists, which would block the server", () => {
    const redact = redactorOf(withDetails({ PASSWORD }));

    expect(redact("1 2 3 4 5 6 7 8;".repeat(10_000))).toBe("(withheld)");
  });
});

describe("a kubeconfig's private key", () => {
  const line = noise("key", 64);
  const data = btoa(
    `${line}\n${noise("rest", 1_600).replace(/.{64}/gu, "$&\n")}`,
  );
  const user = { "client-key-data": data };

  it.each([
    ["YAML", stringify({ users: [{ user }] }, { lineWidth: 0 })],
    ["JSON", JSON.stringify({ users: [{ user }] })],
  ])("is redacted after a file in %s is parsed", (_name, kubeconfig) => {
    const redactWith = (text) => redactorOf(withDetails({ kubeconfig }))(text);

    expect(redactWith(JSON.stringify(user))).toBe(
      '{"client-key-data":"(redacted)"}',
    );
    expect(redactWith(`key ${line}`)).toBe("key (redacted)");
    expect(redactWith(`[${Buffer.from(data, "base64").join(" ")}]`)).toBe(
      "[(redacted)]",
    );
  });
});

describe("public values", () => {
  const google = JSON.stringify({
    type: "service_account",
    project_id: "acme-prod",
    private_key: PASSWORD,
    universe_domain: "googleapis.com",
  });

  it.each([
    [
      "a Secret's name",
      withSecrets({ name: "prod-eu-1", token: PASSWORD }),
      "nodegroup prod-eu-1-workers",
    ],
    [
      "a Secret's user",
      withSecrets({ username: "postgres", password: PASSWORD }),
      "postgresql.sql.crossplane.io",
    ],
    [
      "a connection detail named id",
      withDetails({ id: "shop-backups-eu", password: PASSWORD }),
      "created shop-backups-eu",
    ],
    [
      "a host in JSON",
      withSecrets({
        config: JSON.stringify({
          db: { host: "orders-rw", password: PASSWORD },
        }),
      }),
      "cannot reach orders-rw",
    ],
    [
      "a Google key's fields",
      withCredential({ key: google }),
      "compute.googleapis.com refused acme-prod",
    ],
  ])("keeps %s", (_name, request, line) => {
    expect(redactorOf(request)(`${line} with ${PASSWORD}`)).toBe(
      `${line} with (redacted)`,
    );
  });

  it.each([
    [
      "a login under a public key",
      withSecrets({ user: "hunter2:id" }),
      "hunter2:id",
    ],
    [
      "a webhook under a public key",
      withSecrets({ address: "https://example.org/services/T1/hunter2" }),
      "/services/T1/hunter2",
    ],
    [
      "a topic's URL under a public key",
      withSecrets({ address: "https://example.org/hunter2-id" }),
      "https://example.org/hunter2-id",
    ],
    ["a Secret's id", withSecrets({ id: "hunter2-id" })],
    ["an id in a secret's JSON", withSecrets({ a: '{"ID": "hunter2-id"}' })],
    ["a step credential", withCredential({ id: "hunter2-id" })],
    [
      "a value that is also under a secret key",
      withSecrets({ name: "hunter2-id", password: "hunter2-id" }),
    ],
    [
      "a URL's password under a public key",
      withSecrets({ endpoint: "https://a:hunter2-id@db" }),
    ],
    [
      "a Google key's field in other JSON",
      withSecrets({ a: '{"client_id": "hunter2-id"}' }),
    ],
  ])("does not keep %s", (_name, request, text = "hunter2-id") => {
    expect(redactorOf(request)(`got ${text}`)).toBe("got (redacted)");
  });
});

describe("a generated password in a setting", () => {
  /** Each format, with the characters that it cannot hold without further escapes. */
  const FORMATS = {
    ".env": [
      (password) => `DB_HOST=db\nDB_PASSWORD=${password}\nDB_PORT=1`,
      "",
    ],
    "a file with CRLF": [
      (password) => `password = ${password}\r\nport = 1`,
      "",
    ],
    "a template's quotes": [(password) => `export TOKEN="${password}"\n`, ""],
    "ADO.NET": [
      (password) => `User ID=app;Password=${password};Encrypt=1`,
      ";",
    ],
    "ADO.NET with quotes": [
      (password) => `Password="${password.replaceAll('"', '""')}";Encrypt=1`,
      "\\",
    ],
    ODBC: [(password) => `PWD={${password.replaceAll("}", "}}")}};UID=a`, ""],
    JDBC: [(password) => `jdbc:a://db/a?password=${password}&ssl=true`, "&"],
    Redis: [(password) => `cache:6380,password=${password},ssl=True`, ","],
    XML: [(password) => `<db user="a" password="${password}"/>`, '"\\'],
    "INI with a tab": [(password) => `password=${password}\t; generated`, ""],
    libpq: [(password) => `host=db password=${password} sslmode=require`, ""],
    YAML: [(password) => stringify({ db: { password, port: 1 } }), ""],
    "YAML with a comment": [
      (password) => `password: ${JSON.stringify(password)} # generated\n`,
      "",
    ],
  };

  it.each(Object.keys(FORMATS))("is redacted whole, from %s", async (name) => {
    const [format, reserved] = FORMATS[name];
    const characters = [..."aB3!\"#$&'()*+,-./:;<=>?@[\\]^_`{|}~"].filter(
      (one) => !reserved.includes(one),
    );
    const unit = fc.constantFrom(...characters);

    await fc.assert(
      fc.property(fc.string({ unit, minLength: 24, maxLength: 32 }), (one) => {
        const redact = redactorOf(withSecrets({ settings: format(one) }));

        expect(redact(`got ${one} here`)).toMatch(
          /^got [\\"']*\(redacted\)[\\"']* here$/u,
        );
      }),
    );
  });

  it("leaves the file's other settings in the log", () => {
    const settings = "Server=orders-db;Password=hunter2&more;Database=orders-2";

    expect(
      redactorOf(withSecrets({ settings }))("orders-db orders-2 hunter2&more"),
    ).toBe("orders-db orders-2 (redacted)");
  });
});

describe("the limits of the search", () => {
  const inJson = (text, levels) =>
    levels === 0 ? text : inJson(JSON.stringify([text]), levels - 1);
  const withNote = (note) => ({ context: { note } });
  const secretJson = (data) => JSON.stringify({ kind: "Secret", data });

  it("finds a secret in eight levels of JSON text, and withholds the output for nine", () => {
    const line = `got ${PASSWORD}`;

    expect(redactorOf(withSecrets({ a: inJson(PASSWORD, 8) }))(line)).toBe(
      "got (redacted)",
    );
    expect(redactorOf(withSecrets({ a: inJson(PASSWORD, 9) }))(line)).toBe(
      "(withheld)",
    );
  });

  it.each([
    {
      name: "JSON text that nests deeply",
      note: `${"[".repeat(300)}${secretJson({})}${"]".repeat(300)}`,
      reason: "it nests deeper than 256 levels",
    },
    {
      name: "a Secret in nine levels of JSON text",
      note: inJson(secretJson({}), 8),
      reason: "it has text that is encoded more than 8 times",
    },
  ])("withholds the output for $name", ({ note, reason }) => {
    const reasons = [];
    const { redact } = runSecretsOf(
      requestBytes(withNote(note)),
      SERVER_LIMITS,
      (one) => reasons.push(one),
    );

    expect(redact("panic")).toBe("(withheld)");
    expect(reasons).toEqual([reason]);
  });

  it("withholds the output if the encodings of the secrets are too long together", () => {
    const long = noise("long", 250_000);
    const redact = redactorOf(withSecrets({ a: inJson(long, 6) }));

    expect(redact(`got ${long.slice(0, 30)}...`)).toBe("(withheld)");
  });

  it("searches kubeconfigs and JSON keys up to the size limit", () => {
    const pem = (seed) => noise(seed, 2_300).replace(/.{64}/gu, "$&\n");
    const files = Array.from({ length: 42 }, (_, at) => ({
      kubeconfig: `users:\n- user:\n    client-key-data: ${btoa(pem(`a${at}`))}\n`,
      key: JSON.stringify({ private_key: pem(`b${at}`), token: PASSWORD }),
    }));

    expect(redactorOf(withSecrets(...files))(`got ${PASSWORD}`)).toBe(
      "got (redacted)",
    );
  });

  it("logs a line beside a Secret whose value is 250,000 spaces and no base64", () => {
    const note = secretJson({ a: `${" ".repeat(250_000)}!` });

    expect(redactorOf(withNote(note))("composing")).toBe("composing");
  });
});

describe("long secrets", () => {
  const chain = noise("chain", 7_000).replace(/.{64}/gu, "$&\n");

  it("counts the copies of one Secret once", () => {
    const redact = redactorOf(withSecrets(...Array(50).fill({ chain })));

    expect(redact("panic: nil map")).toBe("panic: nil map");
  });

  it("are found by a line, by their start, and whole in each encoding", () => {
    const token = `${noise("token", 3_000)} "é"`;
    const texts = [
      chain.split("\n")[9],
      `${token.slice(0, 30)}...`,
      token,
      JSON.stringify(token).slice(1, -1),
      encodeURIComponent(token),
      Buffer.from(`a${token}`).toString("base64"),
    ];

    for (const text of texts)
      expect(redactorOf(withSecrets({ chain, token }))(`got ${text}`)).toBe(
        "got (redacted)",
      );
  });

  it("withhold the server's output, but not a command's", () => {
    const request = withSecrets({ bundle: noise("bundle", 1 << 20), PASSWORD });

    expect(redactorOf(request)("panic")).toBe("(withheld)");
    expect(secretRedactor(requestBytes(request))(`panic: ${PASSWORD}…`)).toBe(
      "panic: (redacted)…",
    );
  });
});

describe("the logger of a run", () => {
  it("redacts every field that is not exempt, also in a child", () => {
    const { lines, logger } = recordingLogger();
    const redacting = redactingLogger(logger, () => "(withheld)");

    redacting
      .child({ bound: "a" })
      .warn({ added: { list: ["b"] }, module: "m", status: 200 }, "failed");

    expect(lines).toMatchObject([
      {
        fields: {
          bound: "(withheld)",
          added: { list: ["(withheld)"] },
          module: "m",
          status: 200,
        },
      },
    ]);
  });
});
