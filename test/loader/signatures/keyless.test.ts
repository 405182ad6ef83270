import { createHash } from "node:crypto";

import { beforeAll, describe, expect, it } from "vitest";

import {
  verifyEvidence,
  type Trust,
} from "../../../src/loader/signatures/evidence.js";
import {
  openTrustedRoot,
  verifyKeyless,
} from "../../../src/loader/signatures/keyless.js";
import {
  envelopeOf,
  newKey,
  preAuthEncoding,
  statementFor,
} from "./signing.js";
import { type Signing, type Sigstore, startSigstore } from "./sigstore.js";
import { sha256 } from "../../support/digest.js";

const ours = sha256("our module");
const statement = statementFor(ours);
const signer = {
  issuer: "https://token.actions.example.test",
  identity:
    "https://git.example.test/acme/modules/.github/workflows/release.yml@refs/tags/v1.0+(a|b)",
};

let sigstore: Sigstore;
/**
 * A Sigstore instance whose log name triggers catastrophic backtracking in some regular
 * expressions.
 */
let redosSigstore: Sigstore;

beforeAll(async () => {
  sigstore = await startSigstore();
  redosSigstore = await startSigstore(`https://${"a".repeat(60)}.test`);
});

const UNREADABLE = "it has a value that cannot be read";

describe("loader/signatures/keyless", () => {
  it.each<{ name: string; signing: Signing }>([
    { name: "logged in Rekor", signing: {} },
    { name: "with an RFC 3161 timestamp", signing: { isStamped: true } },
    {
      name: "logged in Rekor v2 with an RFC 3161 timestamp",
      signing: { log: "rekor 2", isStamped: true },
    },
  ])("returns the signer of a signature $name", async ({ signing }) => {
    const bundle = await sigstore.sign(statement, signer, signing);

    expect(rootOf(sigstore).signerOf(bundle)).toEqual(signer);
    expect(verdictOn(bundle)).toEqual({ kind: "by-signer", signer });
  });

  it("rejects a certificate without an issuer", async () => {
    const bundle = await sigstore.sign(statement, { ...signer, issuer: "" });

    expect(() => rootOf(sigstore).signerOf(bundle)).toThrow("has no identity");
  });

  it("rejects a signature of another digest, and an attestation", async () => {
    const another = statementFor(sha256("another module"));
    const attestation = statementFor(ours, "https://slsa.dev/provenance/v1");

    expect(verdictOn(await sigstore.sign(another, signer))).toEqual({
      kind: "invalid",
      reason: expect.stringContaining("for another digest") as string,
    });
    expect(verdictOn(await sigstore.sign(attestation, signer))).toEqual({
      kind: "invalid",
      reason:
        'signed statement\'s predicate type is "https://slsa.dev/provenance/v1", not https://sigstore.dev/cosign/sign/v1',
    });
  });

  it.each<{ name: string; signing: Signing; reason: string }>([
    {
      name: "whose certificate had expired when it was logged",
      signing: { loggedAfterMs: 11 * 60_000 },
      reason:
        "Failed to verify certificate chain: certificate is not valid or expired at the specified date",
    },
    {
      name: "whose certificate is not in the certificate transparency log",
      signing: { isCertified: false },
      reason: "expected 1 SCTs, got 0",
    },
    {
      name: "without a transparency log entry",
      signing: { log: "none", isStamped: true },
      reason: "expected 1 tlog entries, got 0",
    },
    {
      name: "without a timestamp",
      signing: { log: "rekor 2" },
      reason: "expected 1 timestamps, got 0",
    },
  ])("refuses a signature $name", async ({ reason, signing }) => {
    const bundle = await sigstore.sign(statement, signer, signing);

    expect(verdictOn(bundle)).toEqual(unverified(reason));
  });

  it("refuses a signature from another Sigstore instance", async () => {
    const theirs = await startSigstore();
    const bundle = await theirs.sign(statement, signer);

    expect(verdictOn(bundle, theirs)).toMatchObject({ kind: "by-signer" });
    expect(verdictOn(bundle)).toEqual(
      unverified(
        "Failed to verify certificate chain: no valid certificate path found",
      ),
    );
  });

  it("refuses a payload that was changed to name another digest", async () => {
    const another = statementFor(sha256("another module"));
    const bundle = await sigstore.sign(another, signer);
    const payload = Buffer.from(statement).toString("base64");
    const dsseEnvelope = { ...bundle.dsseEnvelope, payload };

    expect(verdictOn({ ...bundle, dsseEnvelope })).toEqual(
      unverified("DSSE payload hash mismatch"),
    );
  });

  it("refuses a forged envelope next to a valid message signature of other content", async () => {
    const signing = { log: "rekor 2", isStamped: true } as const;
    const bundle = await sigstore.sign("something else", signer, signing);
    const { payloadType, signatures } = bundle.dsseEnvelope;
    const signed = preAuthEncoding("something else", payloadType);
    const digest = createHash("sha256").update(signed).digest("base64");
    // The library checks `messageSignature` first. This message signature is valid, but the bundle
    // does not include the content that it signs.
    const messageSignature = {
      messageDigest: { algorithm: "SHA2_256", digest },
      signature: signatures[0]?.sig,
    };
    const dsseEnvelope = envelopeOf(statement, newKey());

    expect(verdictOn({ ...bundle, messageSignature, dsseEnvelope })).toEqual(
      unverified("signature verification failed"),
    );
  });

  it("truncates an error that quotes the bundle", async () => {
    const algorithm = `x${" ".repeat(250_000)}x`;
    const messageSignature = { messageDigest: { algorithm } };
    const bundle = await sigstore.sign(statement, signer);

    expect(verdictOn({ ...bundle, messageSignature })).toEqual({
      kind: "invalid",
      reason: expect.stringMatching(
        /^keyless signature does not .{200,300}…$/u,
      ),
    });
  });

  // Up to 4.1.1, the Sigstore library used the signature's name as a regular expression. This name
  // would take years to match.
  it("refuses a checkpoint signature whose name is a ReDoS pattern", async () => {
    const bundle = await redosSigstore.sign(statement, signer);
    const text = JSON.stringify(bundle);
    const crafted = text.replace(/\u2014 a+\.test /u, "\u2014 (a+)+$ ");

    expect(crafted).not.toBe(text);
    expect(verdictOn(JSON.parse(crafted) as object, redosSigstore)).toEqual(
      unverified("invalid checkpoint signature"),
    );
  });

  it.each([
    { name: "that is not JSON", change: null, reason: "it is not JSON" },
    {
      name: "with another mediaType",
      change: { mediaType: "hunter2" },
      reason: "it has no such mediaType",
    },
    {
      name: "without certificate authorities",
      change: { certificateAuthorities: [] },
      reason: "it has no certificateAuthorities",
    },
    {
      name: "without certificate transparency logs",
      change: { ctlogs: [] },
      reason: "it has no ctlogs",
    },
    {
      name: "without transparency logs",
      change: { tlogs: [] },
      reason: "it has no tlogs",
    },
    {
      name: "with an unknown enum value",
      change: { tlogs: [{ hashAlgorithm: "hunter2" }] },
      reason: UNREADABLE,
    },
    {
      name: "with an authority that has no certificate",
      change: { certificateAuthorities: [{ uri: "hunter2" }] },
      reason: UNREADABLE,
    },
  ])("refuses a trusted root $name, without quoting its contents", (row) => {
    const text = JSON.stringify({ ...sigstore.trustedRoot, ...row.change });
    const opening = () =>
      openTrustedRoot(row.change === null ? `hunter2 ${text}` : text);

    expect(opening).toThrow(new Error(row.reason));
  });
});

function rootOf({ trustedRoot }: Sigstore) {
  return openTrustedRoot(JSON.stringify(trustedRoot));
}

/** Verifies a bundle as a signature of the test module. */
function verdictOn(bundle: object, trusted = sigstore) {
  const root = JSON.stringify(trusted.trustedRoot);
  const trust: Trust = { key: "", keys: null, root };
  const text = JSON.stringify(bundle);
  const result = verifyEvidence({ kind: "bundle", text }, ours, trust);
  return result.kind === "keyless"
    ? verifyKeyless(text, rootOf(trusted))
    : result;
}

function unverified(reason: string) {
  return {
    kind: "invalid",
    reason: `keyless signature does not verify against the trusted root: ${reason}`,
  };
}
