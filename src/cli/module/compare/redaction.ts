/** A function may copy a secret into an error, a field or a selector. */
import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import { secretRedactor } from "../../../function/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../gen/run_function_pb.js";
import type { Pair } from "../../common/options.js";
import type { KubernetesObject } from "../../files/objects/kubernetes-object.js";
import { requestOf } from "../../files/requests/recorded-requests.js";
import type { Selector } from "../../pipeline/composition.js";
import { asCredential } from "../../pipeline/output-redactor.js";
import type { CompareContext } from "./context.js";
import type { Sample } from "./samples.js";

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
  getRequests: () => readonly (RunFunctionRequest | Uint8Array)[],
  { secretEnv }: Pick<CompareContext, "secretEnv">,
): Redact {
  let redactors: Redact[] | undefined;
  return (text) => {
    redactors ??= [...getRequests(), asCredential(secretEnv)].map((one) =>
      secretRedactor(
        one instanceof Uint8Array
          ? one
          : toBinary(RunFunctionRequestSchema, one),
      ),
    );
    return redactors.reduce((rest, redact) => redact(rest), text);
  };
}

/** For a server's startup log, which precedes any request. It may read a secret from its own files. */
export function startupRedactor(
  secretEnv: readonly Pair[],
  secrets: readonly KubernetesObject[],
): Redact {
  const items = secrets.map(({ object }) => ({ resource: object }));
  const request = create(RunFunctionRequestSchema, {
    requiredResources: { secrets: { items } },
  });
  // The log is redacted line by line.
  const lines = secretEnv.flatMap(([name, value]) =>
    value.split(/\r?\n/u).map((line, at): Pair => [`${name} ${at}`, line]),
  );
  return requestRedactor(() => [request], {
    secretEnv: [...secretEnv, ...lines],
  });
}

/** @param runs the sample's runs, which may have required Secrets */
export function sampleRedactor(
  { newRequest, request, suppliedEarlier = [], where }: Sample,
  runs: readonly { readonly stepRequests: readonly RunFunctionRequest[] }[],
  compareContext: CompareContext,
  encoded?: ReadonlySet<Uint8Array>,
): Redact {
  return requestRedactor(
    () => [
      ...(encoded ??
        [request, newRequest].flatMap((one) => parsed(one, where))),
      ...suppliedEarlier,
      ...runs.flatMap(({ stepRequests }) => stepRequests.map(suppliedPart)),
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
