import {
  int32At,
  int64At,
  piecesOf,
  WireReader,
  wireType,
} from "../protobuf/wire.js";
import { responseField } from "./response-fields.js";

/** Field numbers of ResponseMeta and `google.protobuf.Duration`. */
export const metaField = { tag: 1, ttl: 2 } as const;
export const durationField = { seconds: 1, nanos: 2 } as const;

export const nanosPerSecond = 1_000_000_000n;

/**
 * Reads a response's `meta.ttl` in nanoseconds, computed like Go's `AsDuration`; 0 if unset.
 * @throws FunctionError wire-malformed
 */
export function readTtlNanos(bytes: Uint8Array): bigint {
  const whole = [{ start: 0, end: bytes.length }];
  const meta = piecesOf(bytes, whole, responseField.meta, "meta");
  let seconds = 0n;
  let nanos = 0;
  for (const piece of piecesOf(bytes, meta, metaField.ttl, "meta.ttl")) {
    const reader = new WireReader(bytes, piece);
    let secondsAt = null;
    while (reader.next()) {
      if (reader.wireType !== wireType.varint) continue;
      if (reader.fieldNumber === durationField.seconds)
        secondsAt = reader.value();
      if (reader.fieldNumber === durationField.nanos)
        nanos = int32At(bytes, reader.value());
    }
    if (secondsAt !== null) seconds = int64At(bytes, secondsAt);
  }
  return seconds * nanosPerSecond + BigInt(nanos);
}
