import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  sign,
} from "node:crypto";

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { canonicalBytes } from "../../../src/admission/signed-manifests/canonical.js";
import {
  signManifest,
  verifyCarrier,
} from "../../../src/admission/signed-manifests/carrier.js";
import { PresenceError } from "../../../src/admission/signed-manifests/error.js";
import { readPinnedKeys } from "../../../src/admission/signed-manifests/keys.js";
import { read, wiki, withdrawn } from "./documents.js";

const TYPE = "application/vnd.codefly.module-manifest+json";
/** The published test keys of RFC 8032 and RFC 6979. */
const ED25519 = "MCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
const P256 =
  "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEYP7UuiVanTHJYet0xjVtaMBJuJI7Yfps5mliLmDyn7Z5A/4QCLi8maQa6elWKLxk8vGyDC1+n1F3o8KU1EYimQ==";
/** The private key for ED25519, from the seed in RFC 8032. */
const ed25519Private = createPrivateKey({
  key: Buffer.concat([
    Buffer.from("302e020100300506032b657004220420", "hex"),
    Buffer.from(
      "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60",
      "hex",
    ),
  ]),
  format: "der",
  type: "pkcs8",
});

const pemOf = (der: string) =>
  `-----BEGIN PUBLIC KEY-----\n${der}\n-----END PUBLIC KEY-----\n`;

function pinned(...keys: { id: string; der: string; domains?: string[] }[]) {
  const list = keys.map(({ id, der, domains = ["obin"] }) => ({
    id,
    domains,
    publicKey: pemOf(der),
  }));
  return readPinnedKeys(Buffer.from(JSON.stringify(list)));
}
const keys = pinned({ id: "ed", der: ED25519 }, { id: "ec", der: P256 });

const payload = canonicalBytes(read(wiki));
const D1 =
  "8l0YYxMTAP6WrtLeWEhaIinlS298KtiBoYj4LRF5yGDnrcMCnNkVmnc0nIJXAao431IRg4aJE0NVruyx3KXWDg==";
const D2 =
  "MEUCIQCZOVBHjjvXwKKfDd2+xoWzGQgOn87/13/S8Hw0Sq45kgIgDiys1w/IL1CnK8t8N7JLdHi5oEjRACPPxO/t1oCGsHw=";
const D3 =
  "MEYCIQCZOVBHjjvXwKKfDd2+xoWzGQgOn87/13/S8Hw0Sq45kgIhAPHTUyfwN9CwWNQ0g8hNtItELVpk1hd6tS7J3Ox73HTV";

interface Parts {
  readonly keyid?: string;
  readonly sig?: string;
  readonly document?: string;
  readonly payload?: string | Buffer;
  readonly payloadType?: string;
}

function carrier({ document, ...parts }: Parts = {}): string {
  const body = Buffer.from(parts.payload ?? payload);
  const envelope = {
    payloadType: parts.payloadType ?? TYPE,
    payload: body.toString("base64"),
    signatures: [{ keyid: parts.keyid ?? "ed", sig: parts.sig ?? D1 }],
  };
  return `{"document":${document ?? body.toString()},"envelope":${JSON.stringify(envelope)}}`;
}

/** Signs an arbitrary payload with the valid key. */
function validlySigned(text: string, type = TYPE): Parts {
  const head = `DSSEv1 ${type.length} ${type} ${Buffer.byteLength(text)} `;
  const sig = sign(null, Buffer.from(head + text), ed25519Private);
  return { payload: text, payloadType: type, sig: sig.toString("base64") };
}

function codeOf(text: string, pins = keys): string {
  try {
    verifyCarrier(Buffer.from(text), pins);
    return "valid";
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(PresenceError);
    const { code, message } = thrown as PresenceError;
    expect(message).not.toContain(D1.slice(0, 20));
    return code;
  }
}

const text = payload.toString();

describe("admission/signed-manifests/carrier", () => {
  it.each([
    ["D1", "accepts an Ed25519 signature", {}, "valid"],
    [
      "D2",
      "accepts a low-S P-256 signature",
      { keyid: "ec", sig: D2 },
      "valid",
    ],
    [
      "D3",
      "accepts a high-S P-256 signature",
      { keyid: "ec", sig: D3 },
      "valid",
    ],
    [
      "D4",
      "refuses a P-256 signature that is not DER-encoded",
      {
        keyid: "ec",
        sig: "mTlQR44718Cinw3dvsaFsxkIDp/O/9d/0vB8NEquOZIOLKzXD8gvUKcry3w3skt0eLmgSNEAI8/E7+3WgIawfA==",
      },
      "unsigned",
    ],
    [
      "D5",
      "refuses a signature made without DSSE's pre-authentication encoding",
      {
        sig: "cFMkfJ0M+79cZ922U8LtZ0mZ7RYeexZ/vp+K7qihK3lz40Ei9t7lhYjQHtVUjyPHDfXfo5JkuFh+nMXd9lbUBQ==",
      },
      "unsigned",
    ],
    [
      "D6",
      "refuses a signed payload that is not canonical",
      {
        payload: text.replace('"alias":', '"alias": '),
        sig: "71gsD/zZz1uPOCxUldQl365bYcYAtvNeoJGhvI+eVLFjqCG9S/d87NFmH3lPI+ThTIOjzA57KOGCiarQQKuxBw==",
      },
      "not-canonical",
    ],
    ["D8", "refuses a URL as the key ID", { keyid: "https://k/x" }, "unsigned"],
    ["D9", "refuses an unknown key ID", { keyid: "other" }, "unsigned"],
    ["D9", "refuses the ID of another pinned key", { keyid: "ec" }, "unsigned"],
    [
      "D11",
      "refuses a validly signed payload of another type",
      validlySigned(text, "application/json"),
      "unsigned",
    ],
    [
      "D12",
      "refuses a document that differs from the payload",
      { document: text.replace('"wiki"', '"wikj"') },
      "unsigned",
    ],
    [
      "D12",
      "refuses a document that wraps the payload in an object",
      { document: `{"a":${text}}` },
      "unsigned",
    ],
    [
      "D12",
      "refuses a document that wraps the payload in a list",
      { document: `[${text}]` },
      "unsigned",
    ],
    [
      "D12",
      "refuses a payload that was changed after signing",
      { payload: text.replace('"wiki"', '"wikj"') },
      "unsigned",
    ],
    [
      "D15",
      "accepts a signed withdrawal",
      {
        payload: canonicalBytes(read(withdrawn)),
        sig: "TneebZ6Ik/wJI7ak+V2ElI1DSnWepTK5XM57S1/QszqvyAaSLIzHT8trjtCp7p4fg8AzAcUelnxyOhvdUEH9Bg==",
      },
      "valid",
    ],
    [
      "D17",
      "refuses a validly signed document with a replaced schema",
      validlySigned('{"schema":"codefly/endpoint-delivery/v1"}'),
      "schema",
    ],
    [
      "D18",
      "refuses a validly signed manifest with an unknown field",
      validlySigned(text.replace("{", '{"approved_builds":[],')),
      "invalid",
    ],
    [
      "D19",
      "accepts a signature in URL-safe base64",
      { sig: D1.replaceAll("+", "-").replaceAll("/", "_") },
      "valid",
    ],
    [
      "padding",
      "refuses a signature without base64 padding",
      { sig: D1.replaceAll("=", "") },
      "unsigned",
    ],
    [
      "base64",
      "refuses a signature with leading whitespace",
      { sig: ` ${D1}` },
      "unsigned",
    ],
  ] satisfies [string, string, Parts, string][])(
    "[%s] %s",
    (_id, _name, parts, want) => {
      expect(codeOf(carrier(parts))).toBe(want);
    },
  );

  it("[D7] refuses a key that is not authorized for the manifest's domain", () => {
    const pins = pinned({ id: "ed", der: ED25519, domains: ["other"] });

    expect(codeOf(carrier(), pins)).toBe("wrong-domain");
  });

  it.each([
    ["expected an object", "null"],
    ["keyid: expected a string", carrier({ keyid: 1 })],
  ])("refuses a value of another type: %s", (want, text) => {
    expect(() => verifyCarrier(Buffer.from(text), keys)).toThrow(want);
  });

  it.each([
    [
      "D10",
      "no signature",
      (original: string) =>
        original.replace(/"signatures":\[.*\]/u, '"signatures":[]'),
    ],
    [
      "D10",
      "two signatures",
      (original: string) => original.replace(/\[(\{"keyid".*\})\]/u, "[$1,$1]"),
    ],
    [
      "D13",
      "an unknown top-level field",
      (original: string) => original.replace("{", '{"cert":"",'),
    ],
    [
      "D13",
      "an unknown field in the envelope",
      (original: string) =>
        original.replace('"envelope":{', '"envelope":{"public_key":"",'),
    ],
    [
      "D13",
      "an unknown field in the signature",
      (original: string) => original.replace('{"keyid"', '{"cert":"","keyid"'),
    ],
    ["D14", "a trailing bracket", (original: string) => `${original}]`],
    ["D14", "a second JSON object", (original: string) => `${original}{}`],
    [
      "twice",
      "a duplicate document field",
      (original: string) => original.replace("{", '{"document":{},'),
    ],
    ["YAML", "YAML syntax", (original: string) => `document: 1 # ${original}`],
    [
      "size",
      "3 MiB of trailing whitespace",
      (original: string) => original + " ".repeat(3 * 1024 * 1024),
    ],
  ])("[%s] refuses a signed file with %s", (_id, _name, change) => {
    expect(codeOf(change(carrier()))).toBe("unsigned");
  });

  it("[D14] accepts a trailing newline", () => {
    expect(codeOf(`${carrier()}\n`)).toBe("valid");
  });

  it("[D16] returns a result that is unaffected by later changes to the input buffer", () => {
    const bytes = Buffer.from(carrier());
    const first = verifyCarrier(bytes, keys);
    bytes.fill(0);

    expect(first.manifest.alias).toBe("wiki");
    expect(first.digest).toBe(
      "sha256:9e0b18a7e76c057aece936e7f1166b26c72157f1c1b3d4cd7b8d02cac006a71e",
    );
    expect(first.keyId).toBe("ed");
  });

  it("produces the reference signature with the RFC 8032 key", () => {
    expect(signManifest(read(wiki), ed25519Private, "ed")).toBe(carrier());
  });

  it("verifies its own signature with a new Ed25519 or P-256 key", () => {
    for (const pair of [
      generateKeyPairSync("ed25519"),
      generateKeyPairSync("ec", { namedCurve: "P-256" }),
    ]) {
      const der = createPublicKey(pair.privateKey)
        .export({ type: "spki", format: "der" })
        .toString("base64");
      const signed = signManifest(read(wiki), pair.privateKey, "new");

      expect(codeOf(signed, pinned({ id: "new", der }))).toBe("valid");
    }
  });

  it("refuses a signed file with any single character changed", async () => {
    const original = carrier();
    const change = fc.tuple(
      fc.nat(original.length - 1),
      fc.integer({ min: 32, max: 126 }),
    );
    await fc.assert(
      fc.property(change, ([at, code]) => {
        const changed =
          original.slice(0, at) +
          String.fromCharCode(code) +
          original.slice(at + 1);
        if (changed !== original) expect(codeOf(changed)).not.toBe("valid");
      }),
      { numRuns: 1_000, seed: 14 },
    );
  });
});
