import path from "node:path";

import type { ModuleSource, SourceParsers } from "../../common/ports.js";

/** Where modules lie, as text that is equal for equal places; tags, digests and queries do not matter. */
export interface Places {
  ofSource(source: ModuleSource): string;
  /** Null when an endpoint's address names none. */
  ofAddress(address: string): string | null;
}

/** @param moduleDir what --module-dir says; null = unset */
export function createPlaces(
  parsers: Pick<SourceParsers, "parseHttpUrl" | "parseReference">,
  moduleDir: string | null,
): Places {
  const root = moduleDir ?? "/";
  const ofPath = (file: string) =>
    `path:${path.relative(root, path.resolve(root, file))}`;
  return {
    ofSource(source) {
      switch (source.type) {
        case "OCI":
          return `oci://${source.ref.location}`;
        case "HTTP":
          return source.url.location;
        case "Path":
          return ofPath(source.path);
      }
    },
    ofAddress(address) {
      const { scheme, rest = "" } =
        /^(?<scheme>oci:\/\/|https?:\/\/|path:)(?<rest>.+)$/u.exec(address)
          ?.groups ?? {};
      switch (scheme) {
        case undefined:
          return null;
        case "path:":
          return ofPath(rest);
        case "oci://": {
          const parsed = parsers.parseReference(rest);
          // A manifest pins no bytes, and must not look as if it did.
          return parsed.kind === "ok" &&
            parsed.value.tag === null &&
            parsed.value.digest === null
            ? `oci://${parsed.value.location}`
            : null;
        }
        default: {
          const parsed = parsers.parseHttpUrl(address);
          return parsed.kind === "ok" ? parsed.value.location : null;
        }
      }
    },
  };
}

/** The places that a manifest makes present. */
export function declaredPlaces(
  addresses: readonly { readonly api: string; readonly address: string }[],
  places: Places,
): string[] {
  return addresses
    .filter(({ api }) => api === "wasm")
    .map(({ address }) => places.ofAddress(address))
    .filter((place) => place !== null);
}
