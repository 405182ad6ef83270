/** A function may copy a secret into an error, a field or a selector. */
import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import { secretRedactor } from "../../../function/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../gen/run_function_pb.js";
import type { Pair } from "../../common/options.js";
import { requestOf } from "../../files/requests/recorded-requests.js";
import type { Selector } from "../../pipeline/composition.js";
import type { Finding } from "./finding.js";
import type { CompareContext, Run } from "./rounds.js";
import type { Sample } from "./samples/samples.js";

export type Redact = (text: string) => string;

/** The credentials and required resources of a request, whose secrets the sample may lack. */
export function suppliedPart(request: RunFunctionRequest): RunFunctionRequest {
  return create(RunFunctionRequestSchema, {
    credentials: request.credentials,
    requiredResources: request.requiredResources,
    // eslint-disable-next-line @typescript-eslint/no-deprecated -- functions still use extraResources
    extraResources: request.extraResources,
  });
}

/** The requests are encoded on first use, because most findings have no text. */
export function requestRedactor(
  getRequests: () => readonly RunFunctionRequest[],
  { secretEnv }: CompareContext,
): Redact {
  let redactors: Redact[] | undefined;
  return (text) => {
    redactors ??= [...getRequests(), asCredential(secretEnv)].map((one) =>
      secretRedactor(toBinary(RunFunctionRequestSchema, one)),
    );
    return redactors.reduce((rest, redact) => redact(rest), text);
  };
}

/** @param runs the sample's runs, which may have required Secrets */
export function sampleRedactor(
  { newRequest, request, suppliedEarlier = [], where }: Sample,
  runs: readonly Pick<Run, "lastRequest">[],
  compareContext: CompareContext,
): Redact {
  return requestRedactor(
    () => [
      ...parsed(request, where),
      ...parsed(newRequest, where),
      ...suppliedEarlier,
      ...runs.map(({ lastRequest }) => suppliedPart(lastRequest)),
    ],
    compareContext,
  );
}

export function redactSelector(selector: Selector, redact: Redact): Selector {
  return {
    apiVersion: redact(selector.apiVersion),
    kind: redact(selector.kind),
    namespace: redact(selector.namespace),
    match: redactMatch(selector.match, redact),
  };
}

function redactMatch(
  match: Selector["match"],
  redact: Redact,
): Selector["match"] {
  switch (match.kind) {
    case "all":
      return match;
    case "name":
      return { ...match, name: redact(match.name) };
    case "labels": {
      const labels = [...match.labels].map(
        ([name, value]) => [redact(name), redact(value)] as const,
      );
      return { ...match, labels: new Map(labels) };
    }
  }
}

export function redactFinding(finding: Finding, redact: Redact): Finding {
  const { differences, failure, notes, reason } = finding;
  const hasSecret = (value: unknown): boolean =>
    typeof value === "string"
      ? redact(value) !== value
      : Object.values(value ?? {}).some(hasSecret);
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
