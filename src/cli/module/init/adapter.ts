/**
 * Defines the adapter: the part of a template that users are not expected to edit. `adapters.json`
 * has each adapter's version and file history, and `scripts/adapters.ts` updates it.
 */
import { createHash } from "node:crypto";

import ADAPTERS from "./adapters.json" with { type: "json" };
import { BUILD_SCRIPT, withoutSettings } from "./build-script.js";

/** One language's entry in `adapters.json`. */
export interface AdapterRecord {
  /** Increases once in each release that changes the adapter's behaviour. */
  readonly version: number;
  /** The newest release at the time when the version last increased. */
  readonly raisedAfter: string;
  /** Identifies the current files, which a clean-up changes within one version. */
  readonly digest: string;
  /** For each path that an adapter has ever had, the {@link fingerprint} of every revision. */
  readonly files: Readonly<Record<string, readonly string[]>>;
}

/** The adapter of a project or module. */
export interface AdapterVersion {
  readonly language: string;
  readonly version: number;
}

/** The adapters of this CLI, by language. */
export const adapters: ReadonlyMap<string, AdapterRecord> = new Map(
  Object.entries(ADAPTERS),
);

export function adapterOf(language: string): AdapterRecord {
  const record = adapters.get(language);
  if (record === undefined) throw new Error(`no adapter for ${language}`);
  return record;
}

const SOURCES = /^(?:wasmfn\/|src\/(?:wasmfn\/|wasmfn\.rs$|fnv1\.rs$))/u;
const MARKER = /^(?<language>[a-z][a-z0-9-]{0,31}) (?<version>\d{1,9})$/u;

/** Whether a template's file belongs to the adapter, other than the build script and schemas. */
export function isAdapterSource(path: string): boolean {
  return SOURCES.test(path);
}

/** The file with the marker that the build copies into the module. */
export function versionFileOf(language: string): string {
  return language === "rust" ? "src/wasmfn/VERSION" : "wasmfn/VERSION";
}

/** Parses a marker, such as `typescript 3`. Returns null if it is invalid. */
export function parseMarker(marker: string): AdapterVersion | null {
  const { language, version } = MARKER.exec(marker)?.groups ?? {};
  return language === undefined ? null : { language, version: Number(version) };
}

/** Hashes a file, ignoring line endings, a byte order mark and the build script's settings. */
export function fingerprint(path: string, text: string): string {
  const plain = text.replace(/^\uFEFF/u, "").replaceAll("\r\n", "\n");
  return createHash("sha256")
    .update(path === BUILD_SCRIPT ? withoutSettings(plain) : plain)
    .digest("hex")
    .slice(0, 16);
}
