import { sign } from "node:crypto";

import { describe, expect, it } from "vitest";

import {
  type Evidence,
  examine,
  type Finding,
} from "../../../../src/loader/signatures/evidence.js";
import { digestOf } from "../store/store-content.js";
import {
  bundleOf,
  type Envelope,
  envelopeOf,
  newKey,
  signedBundle,
  signedPayload,
  statementFor,
  trustIn,
} from "./signing.js";

const ours = digestOf("our module");
const another = digestOf("another module");
const [p256, p384, rsa, strangers] = [
  newKey("P-256"),
  newKey("P-384"),
  newKey("RSA"),
  newKey(),
];
const trust = trustIn(p256);
const envelope = envelopeOf(statementFor(ours), p256);
const payload = signedPayload(ours, p256);

const useless = (reason: string): Finding => ({ kind: "useless", reason });

describe("loader/signatures/evidence", () => {
  describe.each([
    { layout: "a signature in a bundle", signed: signedBundle },
    { layout: "a signature under a .sig tag", signed: signedPayload },
  ])("$layout", ({ signed }) => {
    it.each([
      { name: "P-256", key: p256 },
      { name: "P-384", key: p384 },
      { name: "RSA", key: rsa },
    ])("is good by any of the keys: $name", ({ key }) => {
      const evidence = signed(ours, key);
      const found = { kind: "by-key", fingerprint: key.fingerprint };

      expect(examine(evidence, ours, trustIn(key))).toEqual(found);
      // The others stand before it and after it, and are of other kinds.
      const several = trustIn(strangers, rsa, p384, p256, rsa);
      expect(examine(evidence, ours, several)).toEqual(found);
    });

    it("is useless for another digest, and by another key", () => {
      expect(examine(signed(another, p256), ours, trust)).toEqual(
        useless("signed statement is for another digest"),
      );
      expect(examine(signed(ours, strangers), ours, trust)).toEqual(
        useless("signature does not verify with the configured keys"),
      );
    });

    it("cannot be verified without keys", () => {
      const keyless = { ...trust, keys: null };

      expect(examine(signed(ours, p256), ours, keyless)).toEqual(
        useless(
          "key-based signature cannot be verified: the runtime has no --cosign-key",
        ),
      );
    });
  });

  it.each([
    {
      name: "an attestation",
      statement: statementFor(ours, "https://slsa.dev/provenance/v1"),
      got: '"https://slsa.dev/provenance/v1"',
    },
    {
      name: "a statement of no type",
      statement: statementFor(ours).replace("predicateType", "type"),
      got: '""',
    },
  ])("does not take $name by the same key for a signature", (row) => {
    const text = bundleOf(envelopeOf(row.statement, p256));

    expect(examine({ kind: "bundle", text }, ours, trust)).toEqual(
      useless(
        `signed statement's predicate type is ${row.got}, not https://sigstore.dev/cosign/sign/v1`,
      ),
    );
  });

  it("accepts a signature by a trusted key that also has a certificate", () => {
    const verificationMaterial = { certificate: { rawBytes: "AAAA" } };
    const text = JSON.stringify({
      verificationMaterial,
      dsseEnvelope: envelope,
    });

    expect(examine({ kind: "bundle", text }, ours, trust).kind).toBe("by-key");
    expect(examine({ ...payload, isKeyless: true }, ours, trust).kind).toBe(
      "by-key",
    );
  });

  it("accepts SHA-512, which some KMS keys use", () => {
    const signature = sign(
      "sha512",
      Buffer.from(payload.text),
      rsa.privateKey,
    ).toString("base64");

    expect(examine({ ...payload, signature }, ours, trustIn(rsa)).kind).toBe(
      "by-key",
    );
  });

  it("says what a keyless signature lacks", () => {
    const trust = trustIn(strangers);
    const material = { certificate: { rawBytes: "AAAA" } };
    const bundle = JSON.stringify({
      verificationMaterial: material,
      dsseEnvelope: envelope,
    });

    expect(examine({ kind: "bundle", text: bundle }, ours, trust)).toEqual(
      useless(
        "keyless signature cannot be verified: the runtime has no --cosign-trusted-root",
      ),
    );
    expect(examine({ ...payload, isKeyless: true }, ours, trust)).toEqual(
      useless(
        "keyless signature under a .sig tag is not supported: sign again with cosign 3",
      ),
    );
  });

  const [signature] = envelope.signatures;
  it.each([
    { name: "is empty", text: "" },
    { name: "is cut off", text: bundleOf(envelope).slice(0, -1) },
    { name: "is a list", text: `[${bundleOf(envelope)}]` },
    { name: "has no envelope", text: "{}" },
    {
      name: "has two envelopes",
      text: bundleOf(envelope).replace("{", '{"dsseEnvelope":{},'),
    },
    { name: "has no signature", text: changed({ signatures: [] }) },
    {
      name: "has two signatures",
      text: changed({ signatures: [signature, signature] }),
    },
    {
      name: "has a signature that is no base64",
      text: changed({ signatures: [{ sig: `${signature?.sig}!` }] }),
    },
    {
      name: "has a payload with a blank in its base64",
      text: changed({ payload: `${envelope.payload} ` }),
    },
    {
      name: "is signed as another type of payload",
      text: bundleOf(envelopeOf(statementFor(ours), p256, "application/json")),
    },
    {
      name: "has signed text that is no JSON",
      text: bundleOf(envelopeOf("our module", p256)),
    },
    {
      name: "has signed text with a field twice",
      text: bundleOf(
        envelopeOf(statementFor(ours).replace("{", '{"subject":[],'), p256),
      ),
    },
  ])("cannot read a bundle that $name", ({ text }) => {
    expect(examine({ kind: "bundle", text }, ours, trust)).toEqual(
      useless("its bundle cannot be read"),
    );
  });

  it.each([
    { name: "is no JSON", change: { text: payload.text.slice(1) } },
    { name: "has no signature", change: { signature: "none!" } },
  ])("cannot read what is under a .sig tag and $name", ({ change }) => {
    expect(examine({ ...payload, ...change }, ours, trust)).toEqual(
      useless("its .sig tag cannot be read"),
    );
  });

  it.each<{ part: string; text: Buffer; put: (text: Buffer) => Evidence }>([
    {
      part: "payload of a bundle",
      text: Buffer.from(envelope.payload, "base64"),
      put: (text) => bundleWith({ payload: text.toString("base64") }),
    },
    {
      part: "signature of a bundle",
      text: Buffer.from(signature?.sig ?? "", "base64"),
      put: (text) =>
        bundleWith({ signatures: [{ sig: text.toString("base64") }] }),
    },
    {
      part: "type of a bundle's payload",
      text: Buffer.from(envelope.payloadType),
      put: (text) => bundleWith({ payloadType: text.toString() }),
    },
    {
      part: "payload under a .sig tag",
      text: Buffer.from(payload.text),
      put: (text) => ({ ...payload, text: text.toString() }),
    },
    {
      part: "signature under a .sig tag",
      text: Buffer.from(payload.signature, "base64"),
      put: (text) => ({ ...payload, signature: text.toString("base64") }),
    },
  ])("refuses any other byte in the $part", ({ put, text }) => {
    const kindOf = (bytes: Buffer) => examine(put(bytes), ours, trust).kind;
    const accepted = [...text.keys()].filter((at) => {
      const spoiled = Buffer.from(text);
      spoiled.writeUInt8(spoiled.readUInt8(at) ^ 1, at);
      return kindOf(spoiled) !== "useless";
    });

    expect(kindOf(text)).toBe("by-key");
    expect(accepted).toEqual([]);
  });
});

/** The text of our good bundle with something else in its envelope. */
function changed(change: object): string {
  return bundleOf({ ...envelope, ...change });
}

function bundleWith(change: Partial<Envelope>): Evidence {
  return { kind: "bundle", text: changed(change) };
}
