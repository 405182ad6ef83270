/** `--requests` with plain RunFunctionRequests, such as saved ones or those of unit tests. */
import { type JsonObject, toJson } from "@bufbuild/protobuf";

import { RunFunctionRequestSchema } from "../../../../gen/run_function_pb.js";
import type { Diagnostics } from "../../../common/diagnostics.js";
import { styleOf } from "../../../crossplane/xr/own-fields.js";
import { FileError } from "../../../files/error.js";
import { objectOrEmpty } from "../../../files/objects/fields.js";
import {
  filterByXr,
  type PlainEntry,
} from "../../../files/requests/recorded-requests.js";
import {
  markersIn,
  plainRequest,
} from "../../../files/requests/request-file.js";
import { type NamedCredentials, withCredentials } from "./credentials.js";
import type { Sample, SampleChoice, Samples, Unusable } from "../samples.js";

export interface PlainOptions extends SampleChoice {
  readonly allowRedacted?: true;
  readonly credentials: NamedCredentials;
  readonly liveXrs?: readonly string[];
}

/**
 * Returns one sample for each request, named after its file.
 * @throws FileError file-invalid
 */
export function plainSamples(
  entries: readonly PlainEntry[],
  options: PlainOptions,
  diagnostics: Diagnostics,
  atUnixMs: number,
): Samples {
  const { allowRedacted, liveXrs, module, only = [], step } = options;
  if ((liveXrs ?? module ?? step) !== undefined)
    throw new FileError(
      "file-invalid",
      "--live-xrs, --module and --step need a recording, but --requests has plain RunFunctionRequests",
    );
  const named = entries.map((one) => ({
    ...one,
    name: one.where.replace(/, line 1$/u, ""),
  }));
  const samples: Sample[] = [];
  const unusable: Unusable[] = [];
  for (const { json, name, where } of filterByXr(named, only)) {
    if (json.kind === "error") {
      unusable.push({ name, reason: json.message });
      continue;
    }
    try {
      const given = withCredentials(json.value, options.credentials);
      const request = plainRequest(given, where, {
        ...diagnostics,
        note: () => undefined,
      });
      const isRedacted = !allowRedacted && markersIn(given).length > 0;
      samples.push({
        name,
        where,
        request: toJson(RunFunctionRequestSchema, request) as JsonObject,
        style: styleOf(objectOrEmpty(request.observed?.composite?.resource)),
        atUnixMs,
        leftOut: [],
        missing: isRedacted ? [REDACTED] : [],
        outcome: null,
        isSingleCall: true,
      });
    } catch (thrown) {
      if (!(thrown instanceof FileError)) throw thrown;
      unusable.push({ name, reason: thrown.message });
    }
  }
  return { samples, unusable, unaffected: [], notes: [] };
}

const REDACTED =
  "the request's secrets were redacted; accept that with --allow-redacted";
