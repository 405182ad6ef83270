import { escaped } from "../../common/errors.js";
import { jsonLine } from "../common/json-line.js";
import { placeText } from "./named-modules.js";
import type { Pin } from "./pins.js";

/** A line of the report: for people, or an object for programs. */
export function reportLine(
  pin: Pin,
  format: "text" | "json",
  isCheck: boolean,
): string {
  const { newDigest, oldDigest, place, ref } = pin;
  if (format === "json") {
    const { file, line, step } = place;
    return jsonLine({ file, line, step, ref, oldDigest, newDigest });
  }
  return `${placeText(place)}: ${ref} ${outcome(pin, isCheck)}\n`;
}

function outcome({ newDigest, oldDigest }: Pin, isCheck: boolean): string {
  if (oldDigest === newDigest) return `is pinned to ${newDigest}`;
  const old = oldDigest === null ? null : escaped(oldDigest);
  if (!isCheck)
    return `pinned to ${newDigest}${old === null ? "" : `, was ${old}`}`;
  return old === null
    ? `has no digest, leads to ${newDigest}`
    : `leads to ${newDigest}, is pinned to ${old}`;
}
