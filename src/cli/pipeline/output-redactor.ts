/** `--fail-on-delete` needs the cluster's Secrets, and its output goes to the log of a CI job. */
import {
  create,
  fromBinary,
  type JsonObject,
  type JsonValue,
  toBinary,
} from "@bufbuild/protobuf";

import {
  isSecretField,
  REDACTED_IN_LOG,
  secretRedactor,
} from "../../function/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../gen/run_function_pb.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import { looksSecret } from "../common/likely-secrets.js";
import type { Pair } from "../common/options.js";

export interface OutputRedactor {
  /** Adds the secrets of a request, in RunFunctionRequest bytes. Call it before the request is sent. */
  readonly addRequest: (request: Uint8Array) => void;
  /** Redacts the copies of those secrets in a message. */
  readonly text: (text: string) => string;
  /**
   * Redacts those copies and the values of every Secret, whatever their length. It precedes the
   * formatting, so that the output stays valid YAML or JSON.
   */
  readonly document: (document: JsonObject) => JsonObject;
}

/** Without `--fail-on-delete`, the output is that of `crossplane render`. */
const NO_REDACTION: OutputRedactor = {
  addRequest: () => undefined,
  text: (text) => text,
  document: (document) => document,
};

/** @param secretEnv the secrets that the function gets outside its requests */
export function createOutputRedactor(
  { failOnDelete }: { readonly failOnDelete?: true },
  secretEnv: readonly Pair[] = [],
): OutputRedactor {
  if (!failOnDelete) return NO_REDACTION;
  const redactors = [
    secretRedactor(toBinary(RunFunctionRequestSchema, asCredential(secretEnv))),
  ];
  const redactText = (text: string): string =>
    redactors.reduce((rest, redact) => redact(rest), text);

  function redactValue(value: JsonValue, isSecret: boolean): JsonValue {
    if (value === null) return value;
    if (Array.isArray(value))
      return value.map((item) => redactValue(item, isSecret));
    if (typeof value === "object") return redactObject(value, isSecret);
    if (isSecret) return REDACTED_IN_LOG;
    const redacted = redactText(String(value));
    return redacted === String(value) ? value : redacted;
  }

  function redactObject(object: JsonObject, isSecret = false): JsonObject {
    return Object.fromEntries(
      Object.entries(object).map(([name, value]) => [
        redactText(name),
        redactValue(value, isSecret || isSecretField(object, name)),
      ]),
    );
  }

  return {
    addRequest: (request) => redactors.push(nameKeepingRedactor(request)),
    text: redactText,
    document: (document) => redactObject(document),
  };
}

/**
 * A Secret also has values such as a database's name. One that is part of an observed resource's
 * name is not redacted, so that the plan names the resource, unless its key suggests a secret.
 */
function nameKeepingRedactor(request: Uint8Array): OutputRedactor["text"] {
  let names: string[] | undefined;
  return secretRedactor(request, ({ isBase64, key, value }) => {
    const text = isBase64 ? Buffer.from(value, "base64").toString() : value;
    if (key === null || looksSecret([key, text])) return false;
    names ??= observedNames(request);
    return names.some((name) => name.includes(text));
  });
}

/** Returns the strings with which the plan identifies the observed resources. */
function observedNames(request: Uint8Array): string[] {
  const { observed } = fromBinary(RunFunctionRequestSchema, request);
  return Object.entries(observed?.resources ?? {}).flatMap(
    ([key, { resource }]) => {
      const { name, namespace } = objectOrEmpty(resource?.["metadata"]);
      return [key, resource?.["kind"], name, namespace].filter(
        (one) => typeof one === "string",
      );
    },
  );
}

/** Wraps the values of variables in a request, in which a redactor finds them. */
export function asCredential(variables: readonly Pair[]): RunFunctionRequest {
  const data = Object.fromEntries(
    variables.map(([name, value]) => [name, Buffer.from(value)]),
  );
  const source = { case: "credentialData", value: { data } } as const;
  return create(RunFunctionRequestSchema, { credentials: { env: { source } } });
}
