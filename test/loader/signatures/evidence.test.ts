import { sign } from "node:crypto";

import { describe, expect, it } from "vitest";

import {
  type Evidence,
  verifyEvidence,
  type VerifyResult,
} from "../../../src/loader/signatures/evidence.js";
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
import { sha256 } from "../../support/digest.js";

const ours = sha256("our module");
const another = sha256("another module");
const [p256, p384, rsa, untrusted] = [
  newKey("P-256"),
  newKey("P-384"),
  newKey("RSA"),
  newKey(),
];
const trust = trustIn(p256);
const envelope = envelopeOf(statementFor(ours), p256);
const payload = signedPayload(ours, p256);

const invalid = (reason: string): VerifyResult => ({ kind: "invalid", reason });

describe("loader/signatures/evidence", () => {
  describe.each([
    { layout: "a signature in a bundle", signed: signedBundle },
    { layout: "a signature under a .sig tag", signed: signedPayload },
  ])("$layout", ({ signed }) => {
    it.each([
      { name: "P-256", key: p256 },
      { name: "P-384", key: p384 },
      { name: "RSA", key: rsa },
    ])("is accepted when signed by a trusted $name key", ({ key }) => {
      const evidence = signed(ours, key);
      const found = { kind: "by-key", fingerprint: key.fingerprint };

      expect(verifyEvidence(evidence, ours, trustIn(key))).toEqual(found);
      // The signing key is in the middle of a list with other key types.
      const several = trustIn(untrusted, rsa, p384, p256, rsa);
      expect(verifyEvidence(evidence, ours, several)).toEqual(found);
    });

    it("is invalid for another digest or an untrusted key", () => {
      expect(verifyEvidence(signed(another, p256), ours, trust)).toEqual(
        invalid("signed statement is for another digest"),
      );
      expect(verifyEvidence(signed(ours, untrusted), ours, trust)).toEqual(
        invalid("signature does not verify with the configured keys"),
      );
    });

    it("cannot be verified without keys", () => {
      const keyless = { ...trust, keys: null };

      expect(verifyEvidence(signed(ours, p256), ours, keyless)).toEqual(
        invalid(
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
      name: "a statement without a predicate type",
      statement: statementFor(ours).replace("predicateType", "type"),
      got: '""',
    },
  ])("does not accept $name as a signature, even from a trusted key", (row) => {
    const text = bundleOf(envelopeOf(row.statement, p256));

    expect(verifyEvidence({ kind: "bundle", text }, ours, trust)).toEqual(
      invalid(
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

    expect(verifyEvidence({ kind: "bundle", text }, ours, trust).kind).toBe(
      "by-key",
    );
    expect(
      verifyEvidence({ ...payload, isKeyless: true }, ours, trust).kind,
    ).toBe("by-key");
  });

  it("accepts SHA-512, which some KMS keys use", () => {
    const signature = sign(
      "sha512",
      Buffer.from(payload.text),
      rsa.privateKey,
    ).toString("base64");

    expect(
      verifyEvidence({ ...payload, signature }, ours, trustIn(rsa)).kind,
    ).toBe("by-key");
  });

  it("explains why a keyless signature cannot be verified", () => {
    const trust = trustIn(untrusted);
    const material = { certificate: { rawBytes: "AAAA" } };
    const bundle = JSON.stringify({
      verificationMaterial: material,
      dsseEnvelope: envelope,
    });

    expect(
      verifyEvidence({ kind: "bundle", text: bundle }, ours, trust),
    ).toEqual(
      invalid(
        "keyless signature cannot be verified: the runtime has no --cosign-trusted-root",
      ),
    );
    expect(
      verifyEvidence({ ...payload, isKeyless: true }, ours, trust),
    ).toEqual(
      invalid(
        "keyless signature under a .sig tag is not supported: sign again with cosign 3",
      ),
    );
  });

  const [signature] = envelope.signatures;
  it.each([
    { name: "is empty", text: "" },
    { name: "is truncated", text: bundleOf(envelope).slice(0, -1) },
    { name: "is a JSON array", text: `[${bundleOf(envelope)}]` },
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
      name: "has a signature that is not base64",
      text: changed({ signatures: [{ sig: `${signature?.sig}!` }] }),
    },
    {
      name: "has a space in its base64 payload",
      text: changed({ payload: `${envelope.payload} ` }),
    },
    {
      name: "is signed with another payload type",
      text: bundleOf(envelopeOf(statementFor(ours), p256, "application/json")),
    },
    {
      name: "has a payload that is not JSON",
      text: bundleOf(envelopeOf("our module", p256)),
    },
    {
      name: "has a duplicate field in its payload",
      text: bundleOf(
        envelopeOf(statementFor(ours).replace("{", '{"subject":[],'), p256),
      ),
    },
  ])("rejects a bundle that $name", ({ text }) => {
    expect(verifyEvidence({ kind: "bundle", text }, ours, trust)).toEqual(
      invalid("its bundle cannot be read"),
    );
  });

  it.each([
    { name: "is not JSON", change: { text: payload.text.slice(1) } },
    {
      name: "has a signature that is not base64",
      change: { signature: "none!" },
    },
  ])("rejects a .sig tag layer that $name", ({ change }) => {
    expect(verifyEvidence({ ...payload, ...change }, ours, trust)).toEqual(
      invalid("its .sig tag cannot be read"),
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
      part: "payload type of a bundle",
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
  ])("rejects a bit flip at any byte of the $part", ({ put, text }) => {
    const kindOf = (bytes: Buffer) =>
      verifyEvidence(put(bytes), ours, trust).kind;
    const accepted = [...text.keys()].filter((at) => {
      const corrupted = Buffer.from(text);
      corrupted.writeUInt8(corrupted.readUInt8(at) ^ 1, at);
      return kindOf(corrupted) !== "invalid";
    });

    expect(kindOf(text)).toBe("by-key");
    expect(accepted).toEqual([]);
  });
});

/** The JSON of the valid bundle with some envelope fields replaced. */
function changed(change: object): string {
  return bundleOf({ ...envelope, ...change });
}

function bundleWith(change: Partial<Envelope>): Evidence {
  return { kind: "bundle", text: changed(change) };
}
