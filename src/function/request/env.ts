import { isUtf8 } from "node:buffer";

import {
  AdmissionError,
  ANY_CREDENTIAL,
  type EnvBinding,
  UndeclaredCredentialError,
} from "../../admission/index.js";
import { escaped, quoted } from "../../common/errors.js";
import type { EnvVariable } from "../../common/ports.js";
import { readCredentials, type CredentialData } from "./credentials.js";
import type { ScannedRequest } from "./request.js";

/**
 * Builds a module's environment variables from the request's step credentials, in the order of
 * `bindings`.
 * @param bindings the complete `requires.env` of the module manifest, because errors report an
 * index into it
 * @param include selects the bindings to resolve; default: all
 * @throws AdmissionError credential-missing, env-invalid; FunctionError wire-malformed
 */
export function resolveEnv(
  request: ScannedRequest,
  bindings: readonly EnvBinding[],
  moduleDescription: string,
  include: (binding: EnvBinding) => boolean = () => true,
): EnvVariable[] {
  const included = bindings.filter(include);
  if (included.length === 0) return [];
  const names = included.map(({ credential }) => credential);
  const carried = readCredentials(request, names);
  return included.map((binding) => {
    const { name, credential } = binding;
    const data = carried.get(credential);
    const fieldPath = `requires.env[${bindings.indexOf(binding)}]`;
    const field = `${fieldPath} (${escaped(name)})`;
    if (data === undefined)
      throw credentialMissing(moduleDescription, field, credential);
    const result = readString(data, binding);
    if (result.kind === "ok") return { name, value: result.value };
    throw new AdmissionError(
      result.code,
      `module ${moduleDescription}: ${field}: ${result.message}`,
    );
  });
}

/**
 * Checks that the request carries every credential that the module requires.
 * @param names `requires.credentials` of the module manifest
 * @throws AdmissionError credential-missing, FunctionError wire-malformed
 */
export function requireCredentials(
  request: ScannedRequest,
  names: readonly string[],
  moduleDescription: string,
): void {
  const carried = readCredentials(request, names);
  for (const [index, name] of names.entries()) {
    if (carried.has(name) || name === ANY_CREDENTIAL) continue;
    const field = `requires.credentials[${index}]`;
    throw credentialMissing(moduleDescription, field, name);
  }
}

type TextResult =
  | { readonly kind: "ok"; readonly value: string }
  | {
      readonly kind: "error";
      readonly code: "credential-missing" | "env-invalid";
      /** Never includes the value, which is a secret. */
      readonly message: string;
    };

function readString(
  data: CredentialData,
  { credential, key }: EnvBinding,
): TextResult {
  const bytes = data.get(key);
  if (bytes === undefined) {
    const message = `credential ${quoted(credential)} has no key ${quoted(key)}`;
    return { kind: "error", code: "credential-missing", message };
  }
  const subject = `key ${quoted(key)} of credential ${quoted(credential)}`;
  if (!isUtf8(bytes)) {
    const message = `${subject} is not UTF-8 text`;
    return { kind: "error", code: "env-invalid", message };
  }
  // An environment variable ends at the first NUL, so the module would see a truncated value.
  if (bytes.includes(0)) {
    const message = `${subject} holds a NUL character`;
    return { kind: "error", code: "env-invalid", message };
  }
  return { kind: "ok", value: textOf(bytes) };
}

/** Decodes UTF-8 and keeps a leading byte order mark. */
function textOf(bytes: Uint8Array): string {
  const { buffer, byteOffset, byteLength } = bytes;
  return Buffer.from(buffer, byteOffset, byteLength).toString("utf8");
}

function credentialMissing(
  moduleDescription: string,
  field: string,
  name: string,
): AdmissionError {
  return new UndeclaredCredentialError(
    `module ${moduleDescription}: ${field}: the request carries no credential ${quoted(name)}: the pipeline step does not list it, or it is optional and its Secret does not exist`,
  );
}
