import path from "node:path";

import type { ModuleSource, SourceParsers } from "../../common/ports.js";

/** Normalizes module locations for comparison. Tags, digests and query strings are ignored. */
export interface ModuleLocations {
  ofSource(source: ModuleSource): string;
  /** Returns null if an endpoint's address is not a valid module location. */
  ofAddress(address: string): string | null;
}

/** @param moduleDir the value of --module-dir; null = unset */
export function createModuleLocations(
  parsers: Pick<SourceParsers, "parseHttpUrl" | "parseReference">,
  moduleDir: string | null,
): ModuleLocations {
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
          // A signed manifest does not pin content, so a tag or digest would be misleading.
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

/** Lists the module locations that a manifest's `wasm` endpoints declare. */
export function declaredLocations(
  addresses: readonly { readonly api: string; readonly address: string }[],
  locations: ModuleLocations,
): string[] {
  return addresses
    .filter(({ api }) => api === "wasm")
    .map(({ address }) => locations.ofAddress(address))
    .filter((location) => location !== null);
}
