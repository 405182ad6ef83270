import {
  Severity,
  SeveritySchema,
  TargetSchema,
} from "../../gen/run_function_pb.js";
import {
  bytesField,
  int32At,
  varintField,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import { responseField } from "../response/response-fields.js";
import { resultField, truncateUtf8 } from "../response/response.js";

const MAX_RESULTS = 10;
/** Maximum combined size of a result's reason and message. */
const MAX_RESULT_BYTES = 2048;
/** Kubernetes' limit for an event's reason. */
const MAX_REASON_BYTES = 128;

/**
 * Encodes the first results of a response, with their text truncated. A fatal result is always kept
 * as the last one, because Crossplane would apply the desired state without it.
 * @throws FunctionError wire-malformed
 */
export function truncateResults(
  bytes: Uint8Array,
  results: readonly WireRange[],
): { readonly fields: Uint8Array[]; readonly isFatal: boolean } {
  const kept: Result[] = [];
  for (const range of results) {
    const result = readResult(bytes, range);
    if (result.severity === Severity.FATAL) {
      const fields = [...kept.slice(0, MAX_RESULTS - 1), result].map((one) =>
        encodeResult(bytes, one),
      );
      return { fields, isFatal: true };
    }
    if (kept.length < MAX_RESULTS) kept.push(result);
  }
  return {
    fields: kept.map((one) => encodeResult(bytes, one)),
    isFatal: false,
  };
}

interface Result {
  severity: number;
  target: number;
  message: WireRange | null;
  reason: WireRange | null;
}

function readResult(bytes: Uint8Array, range: WireRange): Result {
  const result: Result = {
    severity: 0,
    target: 0,
    message: null,
    reason: null,
  };
  const reader = new WireReader(bytes, range);
  while (reader.next()) {
    switch (reader.fieldNumber * 8 + reader.wireType) {
      case resultField.severity * 8 + wireType.varint:
        result.severity = int32At(bytes, reader.value());
        break;
      case resultField.message * 8 + wireType.bytes:
        result.message = reader.value();
        break;
      case resultField.reason * 8 + wireType.bytes:
        result.reason = reader.value();
        break;
      case resultField.target * 8 + wireType.varint:
        result.target = int32At(bytes, reader.value());
    }
  }
  return result;
}

/** An enum value that this version does not know becomes "unspecified". */
function encodeResult(
  bytes: Uint8Array,
  { severity, target, ...texts }: Result,
): Uint8Array {
  const truncate = (range: WireRange | null, maxBytes: number): Uint8Array => {
    const { start, end } = range ?? { start: 0, end: 0 };
    // Read four extra bytes, so that a character at the limit is complete and truncation is
    // detected.
    const head = Buffer.from(
      bytes.subarray(start, Math.min(end, start + maxBytes + 4)),
    );
    return Buffer.from(truncateUtf8(head.toString(), maxBytes));
  };
  const reason = truncate(texts.reason, MAX_REASON_BYTES);
  const fields = [
    varintField(
      resultField.severity,
      severity in SeveritySchema.value ? severity : 0,
    ),
    bytesField(
      resultField.message,
      truncate(texts.message, MAX_RESULT_BYTES - reason.length),
    ),
    ...(reason.length > 0 ? [bytesField(resultField.reason, reason)] : []),
    ...(target !== 0 && target in TargetSchema.value
      ? [varintField(resultField.target, target)]
      : []),
  ];
  return bytesField(responseField.results, Buffer.concat(fields));
}
