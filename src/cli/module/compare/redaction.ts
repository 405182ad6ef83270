/** A function may copy a credential or a secret variable into an error or a field. */
import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import { secretRedactor } from "../../../function/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../gen/run_function_pb.js";
import type { Pair } from "../../common/options.js";
import { requestOf } from "../../files/requests/recorded-requests.js";
import type { Finding } from "./finding.js";
import type { CompareContext } from "./rounds.js";
import type { Sample } from "./samples/samples.js";

type Redact = (text: string) => string;

/** The request is encoded on first use, because most findings have no text. */
export function sampleRedactor(
  { newRequest, request, where }: Sample,
  { secretEnv }: CompareContext,
): Redact {
  let redactors: Redact[] | undefined;
  return (text) => {
    redactors ??= [
      ...parsed(request, where),
      ...parsed(newRequest, where),
      asCredential(secretEnv),
    ].map((one) => secretRedactor(toBinary(RunFunctionRequestSchema, one)));
    return redactors.reduce((rest, redact) => redact(rest), text);
  };
}

export function withoutSecrets(finding: Finding, redact: Redact): Finding {
  const { differences, failure, notes, reason } = finding;
  const hasSecret = (value: unknown) =>
    typeof value === "string" && redact(value) !== value;
  return {
    ...finding,
    reason: reason === null ? null : redact(reason),
    failure: typeof failure === "string" ? redact(failure) : null,
    notes: notes.map((note) => redact(note)),
    differences: differences.map((one) => ({
      ...one,
      isSecret: one.isSecret || hasSecret(one.old) || hasSecret(one.new),
    })),
  };
}

function parsed(
  request: JsonObject | undefined,
  where: string,
): RunFunctionRequest[] {
  try {
    return request === undefined ? [] : [requestOf(request, where)];
  } catch {
    // No side has received an invalid request.
    return [];
  }
}

function asCredential(variables: readonly Pair[]): RunFunctionRequest {
  const data = Object.fromEntries(
    variables.map(([name, value]) => [name, Buffer.from(value)]),
  );
  const source = { case: "credentialData", value: { data } } as const;
  return create(RunFunctionRequestSchema, { credentials: { env: { source } } });
}
