import type { JsonObject } from "@bufbuild/protobuf";

import type { ModuleManifest } from "../../../admission/index.js";
import type { CpuTarget } from "../../../engine/index.js";
import { escaped, quoted } from "../../../common/errors.js";
import type { InspectedArtifact, ListedCode } from "../../../loader/index.js";
import type { OciReference } from "../../../common/ports.js";
import { requiresBlock, requiresObject } from "../shared/yaml-snippets.js";
import { jsonLine } from "../../common/json-line.js";
import type { LocalModule } from "../shared/local-module.js";
import { compositionPolicyFor } from "../shared/composition-policy.js";
import { pinnedText } from "../../common/references.js";
import { adapters, parseMarker } from "../init/adapter.js";
import { ADAPTER_ANNOTATION } from "./adapter-marker.js";

type Format = "text" | "json";

const MAX_TEXT_CHARS = 300;
const MAX_ANNOTATIONS = 50;

const UPGRADE_HINT =
  "to upgrade, rebuild it; if the project has a copy of the adapter, run `function-wasm module init .` first";
const NO_MARKER = `not recorded; if the module is from a template, its adapter is outdated: ${UPGRADE_HINT}`;
const NO_ANNOTATION =
  "not recorded in the artifact; to check the module itself, use `module pull` and inspect the file";

/**
 * Formats the report for a module file.
 * @param marker the module's untrusted adapter marker; null = none
 */
export function fileReport(
  { abi, file, manifest }: LocalModule,
  marker: string | null,
  format: Format,
): string {
  const read = manifest?.manifest ?? null;
  if (format === "json") {
    return jsonLine({
      moduleDigest: file.digest,
      sizeBytes: file.sizeBytes,
      abi,
      adapter: adapterObject(marker),
      ...manifestFields(read),
    });
  }
  return text([
    `module: ${file.digest} (${file.sizeBytes} bytes)`,
    `adapter: ${marker === null ? NO_MARKER : adapterText(marker)}`,
    `abi: ${abi}`,
    ...manifestLines(read),
  ]);
}

/** Formats the report for an OCI artifact. Its strings are untrusted, and must be escaped. */
export function artifactReport(
  ref: OciReference,
  artifact: InspectedArtifact,
  manifest: ModuleManifest | null,
  code: readonly PrecompiledCodeEntry[],
  format: Format,
): string {
  const { config, digest, image, layers, mediaType, sizeBytes } = artifact;
  const pinned = pinnedText(ref, digest);
  const marker = artifact.annotations.get(ADAPTER_ANNOTATION) ?? null;
  if (format === "json") {
    return jsonLine({
      ref: pinned,
      digest,
      mediaType,
      sizeBytes,
      ...(image && { image: descriptorObject(image) }),
      config: descriptorObject(config),
      layers: layers.map((layer) => ({
        ...descriptorObject(layer),
        role: layer.role,
      })),
      annotations: Object.fromEntries(artifact.annotations),
      abi: manifest?.abi ?? null,
      adapter: adapterObject(marker),
      ...manifestFields(manifest),
      compiledCode: code.map((one) => ({ ...one })),
    });
  }
  return text([
    `artifact: ${pinned}`,
    `manifest: ${descriptorText({ digest, mediaType, sizeBytes })}`,
    ...(image === null ? [] : [`image: ${descriptorText(image)}`]),
    `config: ${descriptorText(config)}`,
    ...layers.map(
      (layer) => `layer: ${descriptorText(layer)}${ROLE_TEXTS[layer.role]}`,
    ),
    ...annotationLines(artifact.annotations),
    `adapter: ${marker === null ? NO_ANNOTATION : adapterText(marker)}`,
    `abi: ${manifest?.abi ?? "unknown, the module has no manifest"}`,
    ...manifestLines(manifest),
    ...code.map(
      ({ cpu, hasSnapshot, isTaken, wasmtime }) =>
        `compiled code: wasmtime ${escaped(wasmtime)}, ${escaped(cpu)}${hasSnapshot ? ", with a snapshot" : ""}${isTaken ? "; usable by this version on this CPU, given the public key" : ""}`,
    ),
  ]);
}

/** Precompiled code that is attached to a module. Its strings come from the publisher. */
export interface PrecompiledCodeEntry {
  readonly wasmtime: string;
  readonly cpu: string;
  readonly hasSnapshot: boolean;
  /** Whether a server of this version on this CPU would use the code, if it had the public key. */
  readonly isTaken: boolean;
}

/** Summarizes the precompiled code that a registry lists. */
export function precompiledCodeOf(
  listed: readonly ListedCode[],
  kinds: readonly CpuTarget[],
): readonly PrecompiledCodeEntry[] {
  const hashOf = ({ statement }: ListedCode) => statement.compatibilityHash;
  const plain = listed.filter(({ statement }) => statement.variant === "plain");
  const best = kinds.find(
    ({ compatibilityHash, runsHere }) =>
      runsHere && plain.some((one) => hashOf(one) === compatibilityHash),
  );
  return plain.map((one) => ({
    wasmtime: one.statement.wasmtime,
    cpu: one.statement.cpu,
    hasSnapshot: listed.some(
      (other) =>
        other.statement.variant === "snapshot" && hashOf(other) === hashOf(one),
    ),
    isTaken: hashOf(one) === best?.compatibilityHash,
  }));
}

const ROLE_TEXTS = {
  module: ", the module",
  "module-in-tar": ", the module in a tar archive",
  "module-manifest": ", the manifest of the module",
  other: "",
} as const;

interface ShownDescriptor {
  readonly digest: string;
  readonly mediaType: string;
  readonly sizeBytes: number;
}

function descriptorText(descriptor: ShownDescriptor): string {
  const { digest, mediaType, sizeBytes } = descriptor;
  return `${digest} ${escaped(mediaType)} (${sizeBytes} bytes)`;
}

function descriptorObject(descriptor: ShownDescriptor): JsonObject {
  const { digest, mediaType, sizeBytes } = descriptor;
  return { digest, mediaType, sizeBytes };
}

function annotationLines(
  annotations: ReadonlyMap<string, string>,
): readonly string[] {
  const shown = [...annotations].slice(0, MAX_ANNOTATIONS);
  const others = annotations.size - shown.length;
  return [
    ...shown.map(
      ([key, value]) =>
        `annotation: ${escaped(key)}=${quoted(value, MAX_TEXT_CHARS)}`,
    ),
    ...(others > 0 ? [`annotation: ${others} more`] : []),
  ];
}

function adapterObject(marker: string | null): JsonObject | null {
  const adapter = parseMarker(marker ?? "");
  if (adapter === null) return null;
  const cliVersion = adapters.get(adapter.language)?.version ?? null;
  return { ...adapter, cliVersion };
}

function adapterText(marker: string): string {
  const adapter = parseMarker(marker);
  if (adapter === null) return `invalid marker ${quoted(marker, 60)}`;
  const cliVersion = adapters.get(adapter.language)?.version;
  if (cliVersion === undefined || cliVersion === adapter.version) return marker;
  return adapter.version < cliVersion
    ? `${marker}, older than this CLI's version ${cliVersion}: ${UPGRADE_HINT}`
    : `${marker}, newer than this CLI's version ${cliVersion}`;
}

function manifestFields(manifest: ModuleManifest | null): JsonObject {
  return {
    hasManifest: manifest !== null,
    name: manifest?.name ?? null,
    version: manifest?.version ?? null,
    source: manifest?.source ?? null,
    minRuntime: manifest?.minRuntime ?? null,
    fallbacks: manifest && [...manifest.fallbacks],
    snapshot: manifest?.snapshot ?? null,
    hasConfigSchema: manifest !== null && manifest.configSchema !== null,
    requires: manifest && requiresObject(manifest),
    declares: manifest && declaredFields(manifest),
  };
}

function manifestLines(manifest: ModuleManifest | null): readonly string[] {
  if (manifest === null)
    return ["it has no manifest", requiresBlock(null).trimEnd()];
  const { configSchema, minRuntime, name, source, version } = manifest;
  return [
    ...line("name", name),
    ...line("version", version),
    ...line("source", source),
    ...line("minRuntime", minRuntime),
    ...line("fallbacks", manifest.fallbacks.join(", ") || null),
    ...line("snapshot", manifest.snapshot ? null : "off"),
    ...(configSchema === null ? [] : ["config: has a schema"]),
    requiresBlock(requiresObject(manifest)).trimEnd(),
    ...declaredLines(manifest),
  ];
}

/**
 * The resources that a manifest declares as composed or required, with a policy that permits them.
 */
function declaredFields(manifest: ModuleManifest): JsonObject {
  const { declares } = manifest;
  return {
    composes: declares.composes.map(({ kind, changes }) => ({
      kind,
      changes: [...changes],
    })),
    resources: declares.resources.map(({ kind, by }) => ({
      kind,
      by: [...by],
    })),
    compositionPolicy: policySkeleton(manifest),
  };
}

/**
 * Formats the declared resources as text, with a policy to paste into an Input. Empty if there are
 * none.
 */
function declaredLines(manifest: ModuleManifest): readonly string[] {
  const policy = policySkeleton(manifest);
  if (policy === null) return [];
  const { composes, resources } = manifest.declares;
  return [
    ...composes.map(
      ({ kind, changes }) => `composes: ${kind} (${changes.join(", ")})`,
    ),
    ...resources.map(
      ({ kind, by }) => `required resource: ${kind} (by ${by.join(" or ")})`,
    ),
    `compositionPolicy: |\n${policy.replace(/^(?=.)/gmu, "  ").trimEnd()}`,
  ];
}

/** Null when the manifest lists no resources. */
function policySkeleton(manifest: ModuleManifest): string | null {
  const { composes, resources } = manifest.declares;
  return composes.length + resources.length === 0
    ? null
    : compositionPolicyFor(manifest);
}

function line(label: string, value: string | null): readonly string[] {
  return value === null ? [] : [`${label}: ${escaped(value, MAX_TEXT_CHARS)}`];
}

function text(lines: readonly string[]): string {
  return lines.map((each) => `${each}\n`).join("");
}
