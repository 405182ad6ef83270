import { type KeyObject, sign, verify } from "node:crypto";

import type { Digest, ModuleKind } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import {
  readEnvelope,
  signedBytes,
  writeEnvelope,
} from "../../util/formats/dsse.js";
import { parseStrictJson } from "../oci/images/strict-json.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../util/formats/json.js";

/** Signed metadata that describes one build of precompiled code. */
export interface CodeStatement {
  /** The digest of the WebAssembly module itself. */
  readonly module: Digest;
  readonly kind: ModuleKind;
  /** `snapshot` code includes the module's state after initialization. */
  readonly variant: "plain" | "snapshot";
  /** A hash of every setting and version that the code depends on. */
  readonly compatibilityHash: string;
  /** `cpu` and `wasmtime` are only for display. */
  readonly cpu: string;
  readonly wasmtime: string;
  /** The digest of the uncompressed code. */
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** A public key that is trusted for precompiled code. */
export interface CodeKey {
  readonly publicKey: KeyObject;
  /** `sha256:` followed by the hex digest of the key's SPKI. */
  readonly fingerprint: string;
}

const PAYLOAD_TYPE = "application/vnd.wasmfn.compiled.v1+json";

/** Signs a statement with an Ed25519 key and returns the DSSE envelope as JSON. */
export function signStatement(
  statement: CodeStatement,
  privateKey: KeyObject,
): string {
  const payload = Buffer.from(JSON.stringify(statement));
  const content = { payload, payloadType: PAYLOAD_TYPE };
  const signature = sign(null, signedBytes(content), privateKey);
  return writeEnvelope({ ...content, signature });
}

/** A parsed statement and its signer. */
export interface SignedStatement {
  readonly statement: CodeStatement;
  /** The fingerprint of the trusted key that signed it, or null if none did. */
  readonly signedBy: string | null;
}

export function readStatement(
  envelopeText: string,
  keys: readonly CodeKey[],
): SignedStatement | null {
  const parsed = parseStrictJson(Buffer.from(envelopeText));
  const envelope =
    parsed.kind === "ok" ? readEnvelope(parsed.value, PAYLOAD_TYPE) : null;
  if (envelope === null) return null;
  const payload = parseStrictJson(envelope.payload);
  const statement =
    payload.kind === "ok" && isJsonObject(payload.value)
      ? statementIn(payload.value)
      : null;
  if (statement === null) return null;
  const signed = signedBytes(envelope);
  const key = keys.find(({ publicKey }) =>
    verify(null, signed, publicKey, envelope.signature),
  );
  return { statement, signedBy: key?.fingerprint ?? null };
}

function statementIn(fields: JsonObject): CodeStatement | null {
  const kind = member(fields, "kind");
  const variant = member(fields, "variant");
  const module = digestIn(member(fields, "module"));
  const digest = digestIn(member(fields, "digest"));
  const sizeBytes = member(fields, "sizeBytes");
  const texts = ["compatibilityHash", "cpu", "wasmtime"].map((name) =>
    member(fields, name),
  );
  const [compatibilityHash, cpu, wasmtime] = texts.filter(
    (text) => typeof text === "string",
  );
  if (kind !== "core" && kind !== "component" && kind !== "inner") return null;
  if (variant !== "plain" && variant !== "snapshot") return null;
  if (!Number.isSafeInteger(sizeBytes) || Number(sizeBytes) <= 0) return null;
  if (module === null || digest === null || wasmtime === undefined) return null;
  return {
    module,
    kind,
    variant,
    digest,
    wasmtime,
    compatibilityHash: compatibilityHash ?? "",
    cpu: cpu ?? "",
    sizeBytes: Number(sizeBytes),
  };
}

function digestIn(value: JsonValue): Digest | null {
  const parsed = parseDigest(typeof value === "string" ? value : "");
  return parsed.kind === "ok" ? parsed.value : null;
}
