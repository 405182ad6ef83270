import { escaped, quoted } from "../../../common/errors.js";
import type { Digest } from "../../../common/ports.js";
import { parseDigest } from "../../reference/digest.js";
import { type LoaderError, refuse, withDetail } from "../../error.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../../util/json.js";
import {
  type Descriptor,
  readAnnotations,
  readDescriptor,
  unexpected,
} from "./descriptor.js";
import { parseStrictJson } from "./strict-json.js";

/** An OCI or Docker image manifest, as far as a module needs it. */
export interface ImageManifest {
  readonly mediaType: string;
  readonly artifactType: string | null;
  readonly config: Descriptor;
  /** At most 128. */
  readonly layers: readonly Descriptor[];
  readonly annotations: ReadonlyMap<string, string>;
}

const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";
export const OCI_INDEX = "application/vnd.oci.image.index.v1+json";

/** What {@link readImageManifest} reads. */
export const MANIFEST_MEDIA_TYPES: readonly string[] = [
  OCI_MANIFEST,
  "application/vnd.docker.distribution.manifest.v2+json",
];

/** What {@link readImageManifest} refuses by name, and {@link readReferred} with several images. */
export const INDEX_MEDIA_TYPES: readonly string[] = [
  OCI_INDEX,
  "application/vnd.docker.distribution.manifest.list.v2+json",
];

const SCHEMA_1_MEDIA_TYPES: readonly string[] = [
  "application/vnd.docker.distribution.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.v1+prettyjws",
];

const MAX_LAYERS = 128;
const MAX_CHILDREN_SHOWN = 5;

/** An index with one image in it. */
export interface ImageIndex {
  readonly mediaType: string;
  /** Of the image's manifest. */
  readonly image: Digest;
}

/** What a reference may lead to. */
export type Referred =
  | { readonly kind: "image"; readonly manifest: ImageManifest }
  | { readonly kind: "index"; readonly index: ImageIndex };

/**
 * Reads an image manifest as {@link readImageManifest}, or an index with one image: builders make one to
 * have a place for what they attest of it.
 * @throws LoaderError artifact-invalid, also for an index with several images, which it names
 */
export function readReferred(
  bytes: Uint8Array,
  contentType: string | null,
): Referred {
  const document = readDocument(bytes);
  const mediaType = mediaTypeOf(document, contentType);
  const indexType = indexTypeOf(document, mediaType);
  if (indexType === null)
    return { kind: "image", manifest: imageManifestOf(document, mediaType) };
  const images = imagesIn(document);
  const [image] = images.length === 1 ? images.flatMap(digestsOf) : [];
  if (image === undefined) throw indexRefused(indexType, images);
  return { kind: "index", index: { mediaType: indexType, image } };
}

/**
 * Reads an image manifest strictly. What its own `mediaType` says counts, and what the registry
 * says only where it says nothing.
 * @param bytes at most 4 MiB, already held to their digest
 * @param contentType of the answer; `null` = it had none
 * @throws LoaderError artifact-invalid, also for an index, which it names
 */
export function readImageManifest(
  bytes: Uint8Array,
  contentType: string | null,
): ImageManifest {
  const document = readDocument(bytes);
  const mediaType = mediaTypeOf(document, contentType);
  const indexType = indexTypeOf(document, mediaType);
  if (indexType !== null) throw indexRefused(indexType, imagesIn(document));
  return imageManifestOf(document, mediaType);
}

function imageManifestOf(
  document: JsonObject,
  mediaType: string | null,
): ImageManifest {
  const schemaVersion = member(document, "schemaVersion");
  if (schemaVersion === 1 || SCHEMA_1_MEDIA_TYPES.includes(mediaType ?? ""))
    throw notAManifest("a Docker schema 1 manifest, which has no media types");
  if (mediaType !== null && !MANIFEST_MEDIA_TYPES.includes(mediaType))
    throw notAManifest(`the media type ${quoted(mediaType)}`);
  if (schemaVersion !== 2)
    throw unexpected("manifest.schemaVersion", "2", schemaVersion);
  return {
    mediaType: mediaType ?? OCI_MANIFEST,
    artifactType: textOrNull(document, "artifactType"),
    config: readDescriptor(member(document, "config"), "manifest.config"),
    layers: readLayers(member(document, "layers")),
    annotations: readAnnotations(member(document, "annotations"), "manifest"),
  };
}

function readDocument(bytes: Uint8Array): JsonObject {
  const head = Buffer.from(bytes.subarray(0, 1024)).toString("utf8").trim();
  if (head === "") throw notAManifest("an empty response");
  if (head.startsWith("<")) throw notAManifest("a page of HTML or XML");
  const parsed = parseStrictJson(bytes);
  if (parsed.kind === "error")
    throw withDetail(
      refuse("artifact-invalid", `the manifest is bad: ${parsed.message}`),
      parsed.detail ?? "",
    );
  if (!isJsonObject(parsed.value))
    throw unexpected("manifest", "an object", parsed.value);
  return parsed.value;
}

/** `null` when nobody says anything to go by, as with a registry made of static files. */
function mediaTypeOf(
  document: JsonObject,
  contentType: string | null,
): string | null {
  const own = textOrNull(document, "mediaType");
  if (own !== null) return own;
  const told = contentType?.split(";", 1)[0]?.trim().toLowerCase() ?? "";
  const known = [MANIFEST_MEDIA_TYPES, INDEX_MEDIA_TYPES, SCHEMA_1_MEDIA_TYPES];
  return known.some((types) => types.includes(told)) ? told : null;
}

/**
 * The type of an index; `null` = it is none.
 * @throws LoaderError artifact-invalid for what could be taken for one: a reader that goes by another
 * sign would run something else
 */
function indexTypeOf(
  document: JsonObject,
  mediaType: string | null,
): string | null {
  if (mediaType !== null && INDEX_MEDIA_TYPES.includes(mediaType))
    return mediaType;
  if (!Object.hasOwn(document, "manifests")) return null;
  if (mediaType === null && !Object.hasOwn(document, "layers"))
    return OCI_INDEX;
  throw notAManifest("one with a list of manifests in it, as an index has");
}

/** What an index lists, without what BuildKit attests of it: its provenance, its list of parts. */
function imagesIn(index: JsonObject): readonly JsonValue[] {
  const children = member(index, "manifests");
  if (!Array.isArray(children)) return [];
  const list: readonly JsonValue[] = children;
  return list.filter((child) => !isAttestation(child));
}

function isAttestation(child: JsonValue): boolean {
  const annotations = isJsonObject(child) ? member(child, "annotations") : null;
  return (
    isJsonObject(annotations) &&
    member(annotations, "vnd.docker.reference.type") === "attestation-manifest"
  );
}

function indexRefused(
  mediaType: string,
  images: readonly JsonValue[],
): LoaderError {
  const shown = childrenShown(images);
  return refuse(
    "artifact-invalid",
    `the reference resolves to an image index (${mediaType}), expected an image manifest: pin the digest of one manifest in it${shown === "" ? "" : `: ${shown}`}`,
  );
}

function childrenShown(list: readonly JsonValue[]): string {
  const shown = list.slice(0, MAX_CHILDREN_SHOWN).flatMap(childShown);
  const others = list.length - MAX_CHILDREN_SHOWN;
  return [...shown, ...(others > 0 ? [`${others} more`] : [])].join(", ");
}

/** The digest of an index's child, if it has one. */
function digestsOf(child: JsonValue): readonly Digest[] {
  const text = isJsonObject(child) ? member(child, "digest") : null;
  const digest = typeof text === "string" ? parseDigest(text) : null;
  return digest?.kind === "ok" ? [digest.value] : [];
}

function childShown(child: JsonValue): readonly string[] {
  const [digest] = digestsOf(child);
  if (!isJsonObject(child) || digest === undefined) return [];
  const platform = member(child, "platform");
  const names = isJsonObject(platform)
    ? ["os", "architecture", "variant"].map((name) => member(platform, name))
    : [];
  const text = names.filter((name) => typeof name === "string").join("/");
  return [text === "" ? digest : `${digest} (${escaped(text, 40)})`];
}

function readLayers(value: JsonValue): readonly Descriptor[] {
  if (!Array.isArray(value))
    throw unexpected("manifest.layers", "a list", value);
  const list: readonly JsonValue[] = value;
  if (list.length > MAX_LAYERS) {
    throw refuse(
      "artifact-invalid",
      `the manifest has ${list.length} layers, at most ${MAX_LAYERS} are allowed`,
    );
  }
  return list.map((layer, i) => readDescriptor(layer, `manifest.layers[${i}]`));
}

function textOrNull(object: JsonObject, name: string): string | null {
  const value = member(object, name);
  if (value !== null && typeof value !== "string")
    throw unexpected(`manifest.${name}`, "text", value);
  return value;
}

function notAManifest(got: string): LoaderError {
  return refuse("artifact-invalid", `expected an image manifest, got ${got}`);
}
