/** `--requests` with plain RunFunctionRequests, such as saved ones or those of unit tests. */
import { type JsonObject, toJson } from "@bufbuild/protobuf";

import { RunFunctionRequestSchema } from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import { styleOf } from "../../crossplane/xr/own-fields.js";
import { FileError } from "../../files/error.js";
import { objectOrEmpty } from "../../files/fields.js";
import {
  filterByXr,
  type Recordings,
  type UnreadableEntry,
} from "../../files/recorded-requests.js";
import { markersIn, plainRequest } from "../../files/request-file.js";
import type { Sample, SampleChoice, Samples, Unusable } from "./samples.js";

export interface PlainOptions extends SampleChoice {
  readonly allowRedacted?: true;
  readonly liveXrs?: readonly string[];
}

/** Whether the files have plain requests instead of a recording, whose entries have a `kind`. */
export function hasPlainRequests(found: Recordings): boolean {
  return (
    found.requests.length + found.gaps.length === 0 &&
    found.unreadable.some(
      ({ value }) => isJsonObject(value) && value["kind"] === undefined,
    )
  );
}

/**
 * Returns one sample for each request, named after its file.
 * @throws FileError file-invalid
 */
export function plainSamples(
  entries: readonly UnreadableEntry[],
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
  for (const { name, reason, value, where } of filterByXr(named, only)) {
    if (!isJsonObject(value)) {
      unusable.push({ name, reason });
      continue;
    }
    try {
      const request = plainRequest(value, where, {
        ...diagnostics,
        note: () => undefined,
      });
      const isRedacted = !allowRedacted && markersIn(value).length > 0;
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
