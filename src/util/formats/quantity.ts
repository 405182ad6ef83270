import { quoted } from "../../common/errors.js";

/** A size in bytes, or a parse error. */
export type QuantityResult =
  | { readonly kind: "ok"; readonly value: bigint }
  | { readonly kind: "error"; readonly message: string };

const MAX_CHARS = 128;
/** Larger than any real size. Keeps `1e999999999` from allocating a gigabyte-sized BigInt. */
const MAX_EXPONENT = 1000;

const QUANTITY =
  /^(?<sign>[+-]?)(?<whole>[0-9]*)(?:\.(?<fraction>[0-9]*))?(?<suffix>.*)/su;
/** `1E` is exa and `1E3` is an exponent, so single-letter suffixes are looked up first. */
const EXPONENT = /^[eE](?<exponent>[+-]?[0-9]+)$/u;

const DECIMAL_SUFFIXES = new Map([
  ["n", -9],
  ["u", -6],
  ["m", -3],
  ["", 0],
  ["k", 3],
  ["M", 6],
  ["G", 9],
  ["T", 12],
  ["P", 15],
  ["E", 18],
]);
const BINARY_SUFFIXES = new Map([
  ["Ki", 10n],
  ["Mi", 20n],
  ["Gi", 30n],
  ["Ti", 40n],
  ["Pi", 50n],
  ["Ei", 60n],
]);

/**
 * Parses a Kubernetes quantity (k8s.io/apimachinery `resource.ParseQuantity`) as bytes, using exact
 * arithmetic and rounding away from zero, so `100m` is 1.
 *
 * It is stricter than Kubernetes in two ways: a digit is required (Kubernetes parses `Ki`, `.` and
 * `+` as zero), and the string is limited to 128 characters with an exponent within ±1000. The
 * result is not capped at 2^63-1, because callers compare it with their own maximum.
 */
export function parseQuantity(text: string): QuantityResult {
  if (text.length > MAX_CHARS)
    return parseError(text, `longer than ${String(MAX_CHARS)} characters`);
  const {
    sign,
    whole = "",
    fraction = "",
    suffix = "",
  } = QUANTITY.exec(text)?.groups ?? {};
  const digits = whole + fraction;
  if (digits === "") return parseError(text, "expected digits first");

  const scale = parseSuffix(suffix);
  if (scale === undefined) {
    return parseError(
      text,
      `unknown suffix ${quoted(suffix)}, expected n, u, m, k, M, G, T, P, E, Ki, Mi, Gi, Ti, Pi, Ei or an exponent such as e3`,
    );
  }
  if (Math.abs(scale.decimal) > MAX_EXPONENT)
    return parseError(text, "exponent out of range");

  const power = scale.decimal - fraction.length;
  const unscaled = BigInt(digits) << scale.binary;
  const magnitude =
    power >= 0
      ? unscaled * 10n ** BigInt(power)
      : divideRoundingUp(unscaled, 10n ** BigInt(-power));
  return { kind: "ok", value: sign === "-" ? -magnitude : magnitude };
}

function parseSuffix(
  suffix: string,
): { decimal: number; binary: bigint } | undefined {
  const decimal = DECIMAL_SUFFIXES.get(suffix);
  if (decimal !== undefined) return { decimal, binary: 0n };
  const binary = BINARY_SUFFIXES.get(suffix);
  if (binary !== undefined) return { decimal: 0, binary };
  const exponent = EXPONENT.exec(suffix)?.groups?.["exponent"];
  return exponent === undefined
    ? undefined
    : { decimal: Number(exponent), binary: 0n };
}

function divideRoundingUp(dividend: bigint, divisor: bigint): bigint {
  return (dividend + divisor - 1n) / divisor;
}

function parseError(text: string, reason: string): QuantityResult {
  return {
    kind: "error",
    message: `${quoted(text)} is not a Kubernetes quantity such as 128Mi: ${reason}`,
  };
}

/** Formats bytes as an exact quantity, such as `512Mi` or `100M`, or otherwise as `1001 bytes`. */
export function formatQuantity(bytes: number): string {
  const units = { Gi: 2 ** 30, Mi: 2 ** 20, G: 1e9, M: 1e6, Ki: 2 ** 10 };
  for (const [suffix, size] of Object.entries(units))
    if (bytes >= size && bytes % size === 0) return `${bytes / size}${suffix}`;
  return `${bytes} bytes`;
}
