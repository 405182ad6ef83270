import { resolve } from "node:path";

import { parseGoDuration } from "../util/formats/duration.js";
import { nameSyntax, segmentSyntax } from "../util/formats/manifest-names.js";
import { parseProxy, type Proxy } from "../util/proxies.js";
import { parseQuantity } from "../util/formats/quantity.js";
import {
  parseInsecureHosts,
  parseMirrors,
  parseRegistryCas,
  parseTokenServers,
  type RegistryCa,
} from "../loader/reference/index.js";

/** A parsed flag value, or a description of the expected format. */
export type FlagValue<T> =
  | { readonly kind: "ok"; readonly value: T }
  | { readonly kind: "error"; readonly expected: string };

export type FlagParser<T> = (text: string) => FlagValue<T>;

/** A size in bytes and as a Kubernetes quantity. */
export interface Size {
  readonly bytes: number;
  readonly text: string;
}

/** A file or directory, as an absolute path. */
export const parsePath: FlagParser<string> = (text) =>
  text === "" || text.includes("\0") ? expected("a path") : ok(resolve(text));

/**
 * Parses `--host-coordinate`. A value that is invalid in a signed module manifest is an error,
 * because every manifest would be refused.
 */
export const parseCoordinate: FlagParser<string> = (text) =>
  nameSyntax.pattern.test(text) ? ok(text) : expected(nameSyntax.expected);

/**
 * Parses `--reserved-alias`. An alias that is invalid in a signed module manifest is an error,
 * because reserving it would have no effect.
 */
export const parseAliases: FlagParser<readonly string[]> = (text) => {
  const list = parseList(text);
  if (list.kind === "error") return list;
  if (list.value.every((alias) => segmentSyntax.pattern.test(alias)))
    return list;
  return expected(`comma-separated aliases of ${segmentSyntax.expected}`);
};

/** A proxy URL. Unlike in HTTPS_PROXY, the scheme is required and a path is an error. */
export const parseProxyUrl: FlagParser<Proxy> = (text) => {
  const proxy = /^https?:\/\/[^\s/?#\\]+\/?$/iu.test(text)
    ? parseProxy(text)
    : null;
  return proxy === null
    ? expected("http[s]://[user:password@]host[:port], percent-encoded")
    : ok(proxy);
};

/** The value of `--signed-manifests`. */
export type SignedManifestsMode = "audit" | "enforce" | "off";

export const parseMode: FlagParser<SignedManifestsMode> = (text) =>
  text === "off" || text === "audit" || text === "enforce"
    ? ok(text)
    : expected("off, audit or enforce");

export const parseProfile: FlagParser<"restricted"> = (text) =>
  text === "restricted" ? ok(text) : expected("restricted");

/**
 * Accepts the same values as Go's strconv.ParseBool, so that one environment works for all
 * functions.
 */
export const parseBoolean: FlagParser<boolean> = (text) => {
  if (/^(?:1|t|T|true|TRUE|True)$/.test(text)) return ok(true);
  if (/^(?:0|f|F|false|FALSE|False)$/.test(text)) return ok(false);
  return expected("true or false");
};

/** Accepts `on`, `off` and any boolean value. */
export const parseOnOff: FlagParser<boolean> = (text) => {
  if (/^on$/i.test(text)) return ok(true);
  if (/^off$/i.test(text)) return ok(false);
  const value = parseBoolean(text);
  return value.kind === "ok" ? value : expected("on or off");
};

/** An integer from `min` to `max`, of at most seven digits. */
export function parseInteger(min: number, max = 1_000_000): FlagParser<number> {
  return (text) => {
    const number = /^[0-9]{1,7}$/.test(text) ? Number(text) : NaN;
    if (number >= min && number <= max) return ok(number);
    return expected(`an integer from ${min} to ${max}`);
  };
}

/** As in other functions' flags, `MB` is 1024² bytes and `KB` is 1024 bytes. */
const units = {
  MB: { bytes: 1024 * 1024, suffix: "Mi", example: "64Mi" },
  KB: { bytes: 1024, suffix: "Ki", example: "512Ki" },
} as const;

type Unit = keyof typeof units;

export interface SizeBounds {
  readonly minBytes: number;
  readonly maxBytes: number;
  /** Whether 0 is also allowed. */
  readonly orZero?: true;
}

/**
 * An integer in the flag's unit, or a Kubernetes quantity with a suffix. `1.5` and `1e3` are
 * refused: as quantities they mean bytes, but a user would expect the flag's unit, as with `1000`.
 */
export function parseSize(
  unit: Unit,
  { minBytes, maxBytes, orZero }: SizeBounds,
): FlagParser<Size> {
  const { example, suffix } = units[unit];
  const bounds = `${orZero ? "0 or " : ""}from ${boundsText(minBytes, maxBytes, unit)}`;
  return (text) => {
    const inUnit = /^[0-9]+$/.test(text) ? text + suffix : text;
    const quantity = parseQuantity(inUnit);
    const hasSuffix = /[A-Za-z]$/.test(inUnit);
    const bytes =
      quantity.kind === "ok" && hasSuffix ? Number(quantity.value) : NaN;
    const isInBounds = bytes >= minBytes && bytes <= maxBytes;
    if (isInBounds || (orZero && bytes === 0)) {
      return ok({ bytes, text: inUnit });
    }
    return expected(
      `${unit} as an integer or a quantity with a suffix such as ${example}, ${bounds}`,
    );
  };
}

/**
 * Formats the bounds as `1 to 2047 MB`, or as `64Ki to 65536 MB` if the minimum is a fraction of
 * the unit.
 */
function boundsText(minBytes: number, maxBytes: number, unit: Unit): string {
  const { bytes } = units[unit];
  const isWhole = minBytes % bytes === 0;
  const min = isWhole ? `${minBytes / bytes}` : `${minBytes / 1024}Ki`;
  return `${min} to ${maxBytes / bytes} ${unit}`;
}

const nanosPerMs = 1_000_000;

/** The longest Go duration, in whole hours. */
const maxGoHours = 2_562_047;

/** Parses a non-negative Go duration to nanoseconds. */
export const parseNanos: FlagParser<bigint> = (text) => {
  const duration = parseGoDuration(text);
  if (duration.kind === "ok" && duration.nanos >= 0n) return ok(duration.nanos);
  return expected(`a duration such as 60s or 5m, from 0 to ${maxGoHours}h`);
};

/** Ten years. */
const maxHours = 10 * 366 * 24;

/** Parses a Go duration from 0 to ten years to milliseconds, rounded up. */
export const parseDurationMs: FlagParser<number> = (text) => {
  const duration = parseGoDuration(text);
  const nanos = duration.kind === "ok" ? Number(duration.nanos) : NaN;
  const ms = Math.ceil(nanos / nanosPerMs);
  if (nanos >= 0 && ms <= maxHours * 3_600_000) return ok(ms);
  return expected(`a duration such as 10m or 1h, from 0 to ${maxHours}h`);
};

/** Parses a positive Go duration of at most a day to milliseconds, rounded up. */
export const parseTimeoutMs: FlagParser<{ ms: number; text: string }> = (
  text,
) => {
  const duration = parseGoDuration(text);
  const nanos = duration.kind === "ok" ? Number(duration.nanos) : NaN;
  const ms = Math.ceil(nanos / nanosPerMs);
  if (ms > 0 && ms <= 86_400_000) return ok({ ms, text });
  return expected("a duration such as 30s, more than 0 and at most 24h");
};

/** `host:port`, `[ipv6]:port`, or `:port` for all interfaces. */
export const parseAddress: FlagParser<{ host: string | null; port: number }> = (
  text,
) => {
  const match =
    /^(?:\[(?<ipv6>[0-9A-Fa-f:.]+)\]|(?<host>[A-Za-z0-9.-]*)):(?<port>[0-9]{1,5})$/.exec(
      text,
    );
  const port = Number(match?.groups?.["port"] ?? NaN);
  if (!(port <= 65_535)) {
    return expected("host:port, [ipv6]:port or :port with a port up to 65535");
  }
  const host = match?.groups?.["ipv6"] ?? match?.groups?.["host"] ?? "";
  return ok({ host: host === "" ? null : host, port });
};

/** Like {@link parseAddress}, but an empty string gives null, which disables the listener. */
export const parseOptionalAddress: FlagParser<
  {
    host: string | null;
    port: number;
  } | null
> = (text) => (text === "" ? ok(null) : parseAddress(text));

/**
 * Comma-separated `name:port`. An empty string means no peers, so that a later flag can override an
 * earlier one.
 */
export const parsePeers: FlagParser<
  readonly { host: string; port: number }[]
> = (text) => {
  const peers = [];
  for (const item of text === "" ? [] : text.split(",")) {
    const address = parseAddress(item.trim());
    const { host = null, port = 0 } =
      address.kind === "ok" ? address.value : {};
    if (host === null || port === 0)
      return expected(
        "name:port or [ipv6]:port with a port from 1 to 65535, comma-separated",
      );
    peers.push({ host, port });
  }
  return ok(peers);
};

/** Comma-separated `host[:port]`. */
export const parseHosts: FlagParser<readonly string[]> = (text) => {
  const hosts = parseInsecureHosts(text);
  if (hosts.kind === "ok") return hosts;
  return expected(`host[:port], comma-separated (${hosts.message})`);
};

/** Comma-separated `host[:port]=file` pairs of registry and CA file. Paths are made absolute. */
export const parseCas: FlagParser<readonly RegistryCa[]> = (text) => {
  const cas = parseRegistryCas(text);
  if (cas.kind === "ok")
    return ok(cas.value.map((ca) => ({ ...ca, file: resolve(ca.file) })));
  return expected(`host[:port]=file, comma-separated (${cas.message})`);
};

/** Comma-separated `host[:port]=host[:port]` pairs of registry and token server. */
export const parseHostPairs: FlagParser<ReadonlyMap<string, string>> = (
  text,
) => {
  const servers = parseTokenServers(text);
  if (servers.kind === "ok") return servers;
  return expected(
    `host[:port]=host[:port], comma-separated (${servers.message})`,
  );
};

/** Comma-separated `host[:port]=host[:port][/path]` pairs of registry and mirror. */
export const parseMirrorPairs: FlagParser<ReadonlyMap<string, string>> = (
  text,
) => {
  const mirrors = parseMirrors(text);
  if (mirrors.kind === "ok") return mirrors;
  return expected(
    `host[:port]=host[:port][/path], comma-separated (${mirrors.message})`,
  );
};

/** Comma-separated strings. Surrounding whitespace is trimmed. */
export const parseList: FlagParser<readonly string[]> = (text) => {
  const items = text.split(",").map((item) => item.trim());
  if (!items.includes("")) return ok(items);
  return expected("comma-separated, non-empty values");
};

function ok<T>(value: T): FlagValue<T> {
  return { kind: "ok", value };
}

function expected(what: string): FlagValue<never> {
  return { kind: "error", expected: what };
}
