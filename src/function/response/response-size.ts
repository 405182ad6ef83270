import { quoted } from "../../common/errors.js";
import { FunctionError } from "../error.js";
import { findEntryKey } from "../protobuf/map-entry.js";
import { maxScannedFields, responseField } from "./response-fields.js";
import {
  decodeText,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";

/** The largest message that Crossplane can receive: gRPC's default limit, which it cannot raise. */
export const maxReceivableBytes = 4 * 1024 * 1024;

/** The error for a module response that is too large for Crossplane to receive. */
export function responseTooLarge(
  response: Uint8Array,
  moduleDescription: string,
): FunctionError {
  return tooLarge(
    response,
    `module ${moduleDescription} returned ${response.length} bytes, more than the ${maxReceivableBytes} bytes Crossplane can receive`,
  );
}

/** The error for a skipped step whose response is too large for Crossplane to receive. */
export function stateTooLarge(response: Uint8Array): FunctionError {
  return tooLarge(
    response,
    `desired state and context, which the step returns unchanged, are ${response.length} bytes, more than the ${maxReceivableBytes} bytes Crossplane can receive`,
  );
}

function tooLarge(response: Uint8Array, message: string): FunctionError {
  const largest = describeLargestResources(response, 3);
  const hint = largest === "" ? "" : `; largest desired resources: ${largest}`;
  return new FunctionError("response-too-large", message + hint);
}

/**
 * Lists the `count` largest desired resources of a response with their sizes, for an error message.
 * Returns "" if there are none. Considers only fields within the scan limit.
 * @throws FunctionError wire-malformed
 */
function describeLargestResources(response: Uint8Array, count: number): string {
  return largestEntries(response, count)
    .map((entry) => {
      const name = quoted(keyOf(response, entry), 64);
      return `${name} ${sizeOf(entry)} bytes`;
    })
    .join(", ");
}

const stateResourcesNumber = 2;

function largestEntries(response: Uint8Array, count: number): WireRange[] {
  let largest: WireRange[] = [];
  let scanned = 0;
  const reader = new WireReader(response);
  while (scanned++ < maxScannedFields && reader.next()) {
    if (
      reader.fieldNumber !== responseField.desired ||
      reader.wireType !== wireType.bytes
    )
      continue;
    const state = new WireReader(response, reader.value());
    while (scanned++ < maxScannedFields && state.next()) {
      if (
        state.fieldNumber !== stateResourcesNumber ||
        state.wireType !== wireType.bytes
      )
        continue;
      const entry = state.value();
      if (sizeOf(entry) <= sizeOf(largest[count - 1])) continue;
      largest = [...largest, entry]
        .sort((a, b) => sizeOf(b) - sizeOf(a))
        .slice(0, count);
    }
  }
  return largest;
}

function sizeOf(range: WireRange | undefined): number {
  return range === undefined ? 0 : range.end - range.start;
}

function keyOf(response: Uint8Array, range: WireRange): string {
  const key = findEntryKey(response, range, { fields: maxScannedFields });
  return key === undefined ? "" : decodeText(response, key);
}
