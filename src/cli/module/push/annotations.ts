import { basename } from "node:path";

import type { ManifestLayer } from "../../../admission/index.js";
import { quoted } from "../../../common/errors.js";
import type { Parsed } from "../../../common/ports.js";
import { parseMarker } from "../init/adapter.js";
import { ADAPTER_ANNOTATION } from "../inspect/adapter-marker.js";

const PREFIX = "org.opencontainers.image.";
const CREATED = `${PREFIX}created`;
/** Limit for all keys and values together. Registries limit OCI manifests to 4 MiB. */
const MAX_CHARS = 64 * 1024;
/** Whitespace and control characters, which are refused in keys. */
const NOT_IN_KEYS = /[\s\p{C}]/u;

/** Parses the values of `--annotation`. */
export function parseAnnotations(
  texts: readonly string[],
): Parsed<ReadonlyMap<string, string>> {
  const annotations = new Map<string, string>();
  for (const text of texts) {
    const equals = text.indexOf("=");
    const key = text.slice(0, Math.max(equals, 0));
    if (key === "" || NOT_IN_KEYS.test(key))
      return error(`expected key=value, got ${quoted(text)}`);
    if (key === CREATED) {
      return error(
        `${CREATED} is set from SOURCE_DATE_EPOCH, and defaults to the Unix epoch`,
      );
    }
    if (annotations.has(key)) return error(`duplicate key ${quoted(key)}`);
    annotations.set(key, text.slice(equals + 1));
  }
  const chars = [...annotations].flat().join("").length;
  if (chars > MAX_CHARS)
    return error(`expected at most ${MAX_CHARS} characters, got ${chars}`);
  return { kind: "ok", value: annotations };
}

/**
 * Builds an artifact's annotations: the creation time, the adapter's version, and the manifest's
 * name, description, version and source, which registries display. Values from `--annotation` take
 * precedence.
 */
export function annotationsOf(options: {
  readonly given: ReadonlyMap<string, string>;
  readonly created: Date;
  readonly wasmFile: string;
  readonly manifest: ManifestLayer | null;
  /** The module's untrusted adapter marker; null = none. */
  readonly marker: string | null;
}): ReadonlyMap<string, string> {
  const { created, given, manifest, marker, wasmFile } = options;
  const {
    name = null,
    version = null,
    source = null,
  } = manifest?.manifest ?? {};
  const description = manifest?.description?.trim() ?? "";
  return new Map([
    [CREATED, created.toISOString()],
    [`${PREFIX}title`, name ?? basename(wasmFile)],
    ...optional(
      `${PREFIX}description`,
      description === "" ? null : description,
    ),
    ...optional(`${PREFIX}version`, version),
    ...optional(`${PREFIX}source`, source),
    ...optional(ADAPTER_ANNOTATION, parseMarker(marker ?? "") && marker),
    ...given,
  ]);
}

function optional(key: string, value: string | null): [string, string][] {
  return value === null ? [] : [[key, value]];
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message: `--annotation: ${message}` };
}
