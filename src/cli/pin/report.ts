import { escaped } from "../../common/errors.js";
import { jsonLine } from "../common/json-line.js";
import { locationText } from "./named-modules.js";
import type { Pin } from "./pins.js";

/** Formats one report line as text or JSON. */
export function reportLine(
  pin: Pin,
  format: "text" | "json",
  isCheck: boolean,
): string {
  const { newDigest, oldDigest, location, ref } = pin;
  if (format === "json") {
    const { file, line, step } = location;
    return jsonLine({ file, line, step, ref, oldDigest, newDigest });
  }
  return `${locationText(location)}: ${ref} ${outcome(pin, isCheck)}\n`;
}

function outcome({ newDigest, oldDigest }: Pin, isCheck: boolean): string {
  if (oldDigest === newDigest) return `is pinned to ${newDigest}`;
  const old = oldDigest === null ? null : escaped(oldDigest);
  if (!isCheck)
    return `pinned to ${newDigest}${old === null ? "" : `, was ${old}`}`;
  return old === null
    ? `has no digest, resolves to ${newDigest}`
    : `resolves to ${newDigest}, is pinned to ${old}`;
}
