import { type KeyObject, sign, verify } from "node:crypto";

import type { Digest, ModuleKind } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import { readEnvelope, signedBytes, writeEnvelope } from "../../util/dsse.js";
import { parseStrictJson } from "../oci/images/strict-json.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../util/json.js";

/** What is said, and signed, of machine code that was compiled for others. */
export interface CodeStatement {
  /** Of the module's own bytes. */
  readonly module: Digest;
  readonly kind: ModuleKind;
  /** `snapshot` is the module as it is when it has started. */
  readonly variant: "plain" | "snapshot";
  /** Names every setting and version that the code depends on. */
  readonly compatibilityHash: string;
  /** For people, as the next one. */
  readonly cpu: string;
  readonly wasmtime: string;
  /** Of the code before it was packed. */
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** A public key whose code is run. */
export interface CodeKey {
  readonly publicKey: KeyObject;
  /** `sha256:` and the hex of its SPKI. */
  readonly fingerprint: string;
}

const PAYLOAD_TYPE = "application/vnd.wasmfn.compiled.v1+json";

/** The JSON of an envelope with a statement, signed with an Ed25519 key. */
export function signStatement(
  statement: CodeStatement,
  privateKey: KeyObject,
): string {
  const payload = Buffer.from(JSON.stringify(statement));
  const content = { payload, payloadType: PAYLOAD_TYPE };
  const signature = sign(null, signedBytes(content), privateKey);
  return writeEnvelope({ ...content, signature });
}

/** What an envelope says, and who says so; null = it is no statement. */
export interface SignedStatement {
  readonly statement: CodeStatement;
  /** Null = none of the keys signed it. */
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
    ...{ module, kind, variant, digest, wasmtime },
    compatibilityHash: compatibilityHash ?? "",
    cpu: cpu ?? "",
    sizeBytes: Number(sizeBytes),
  };
}

function digestIn(value: JsonValue): Digest | null {
  const parsed = parseDigest(typeof value === "string" ? value : "");
  return parsed.kind === "ok" ? parsed.value : null;
}
