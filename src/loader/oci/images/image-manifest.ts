import { escaped, quoted } from "../../../common/errors.js";
import type { Digest } from "../../../common/ports.js";
import { parseDigest } from "../../reference/digest.js";
import { type LoaderError, refuse, withDetail } from "../../error.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../../util/formats/json.js";
import {
  type Descriptor,
  readAnnotations,
  readDescriptor,
  invalidFieldError,
} from "./descriptor.js";
import { parseStrictJson } from "./strict-json.js";

/** The fields of an OCI or Docker image manifest that are needed to load a module. */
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

/** The media types that {@link readImageManifest} accepts. */
export const MANIFEST_MEDIA_TYPES: readonly string[] = [
  OCI_MANIFEST,
  "application/vnd.docker.distribution.manifest.v2+json",
];

/**
 * Index media types. {@link readImageManifest} refuses them; {@link readManifestOrIndex} accepts an
 * index with one image.
 */
export const INDEX_MEDIA_TYPES: readonly string[] = [
  OCI_INDEX,
  "application/vnd.docker.distribution.manifest.list.v2+json",
];

const SCHEMA_1_MEDIA_TYPES: readonly string[] = [
  "application/vnd.docker.distribution.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.v1+prettyjws",
];

const MAX_LAYERS = 128;
/** Room for about 2,000 layers with cosign's annotations. Cosign itself accepts 1,000. */
const MAX_SIG_TAG_DELIMITERS = 40_000;
const MAX_CHILDREN_SHOWN = 5;

/** An image index with exactly one image. */
export interface ImageIndex {
  readonly mediaType: string;
  /** The digest of the image's manifest. */
  readonly image: Digest;
}

/** The document that a reference resolves to. */
export type ManifestOrIndex =
  | { readonly kind: "image"; readonly manifest: ImageManifest }
  | { readonly kind: "index"; readonly index: ImageIndex };

/**
 * Parses an image manifest like {@link readImageManifest}, or an index with one image. Builders
 * wrap an image in an index to attach attestations.
 * @throws LoaderError artifact-invalid, including for an index with several images, which the
 * message lists
 */
export function readManifestOrIndex(
  bytes: Uint8Array,
  contentType: string | null,
): ManifestOrIndex {
  const document = readDocument(bytes);
  const mediaType = mediaTypeOf(document, contentType);
  const indexType = indexTypeOf(document, mediaType);
  if (indexType === null)
    return { kind: "image", manifest: imageManifestOf(document, mediaType) };
  const images = imagesIn(document);
  const [image] = images.length === 1 ? images.flatMap(digestsOf) : [];
  if (image === undefined) throw indexError(indexType, images);
  return { kind: "index", index: { mediaType: indexType, image } };
}

/**
 * Parses an image manifest strictly. Its `mediaType` field takes precedence over the response's
 * Content-Type.
 * @param bytes already size-limited and verified against their digest
 * @param contentType the response's Content-Type; null if absent
 * @throws LoaderError artifact-invalid, including for an index
 */
export function readImageManifest(
  bytes: Uint8Array,
  contentType: string | null,
): ImageManifest {
  const document = readDocument(bytes);
  const mediaType = mediaTypeOf(document, contentType);
  const indexType = indexTypeOf(document, mediaType);
  if (indexType !== null) throw indexError(indexType, imagesIn(document));
  return imageManifestOf(document, mediaType);
}

/**
 * Returns the layers of a cosign .sig tag, which has one for each signature and therefore more than
 * a module may have.
 * @throws LoaderError artifact-invalid
 */
export function readSigTagLayers(
  bytes: Uint8Array,
  contentType: string | null,
): readonly Descriptor[] {
  const document = readDocument(bytes, MAX_SIG_TAG_DELIMITERS);
  const mediaType = mediaTypeOf(document, contentType);
  return imageManifestOf(document, mediaType, Infinity).layers;
}

function imageManifestOf(
  document: JsonObject,
  mediaType: string | null,
  maxLayers: number = MAX_LAYERS,
): ImageManifest {
  const schemaVersion = member(document, "schemaVersion");
  if (schemaVersion === 1 || SCHEMA_1_MEDIA_TYPES.includes(mediaType ?? ""))
    throw notAManifest("a Docker schema 1 manifest, which has no media types");
  if (mediaType !== null && !MANIFEST_MEDIA_TYPES.includes(mediaType))
    throw notAManifest(`the media type ${quoted(mediaType)}`);
  if (schemaVersion !== 2)
    throw invalidFieldError("manifest.schemaVersion", "2", schemaVersion);
  return {
    mediaType: mediaType ?? OCI_MANIFEST,
    artifactType: textOrNull(document, "artifactType"),
    config: readDescriptor(member(document, "config"), "manifest.config"),
    layers: readLayers(member(document, "layers"), maxLayers),
    annotations: readAnnotations(member(document, "annotations"), "manifest"),
  };
}

function readDocument(bytes: Uint8Array, maxDelimiters?: number): JsonObject {
  const head = Buffer.from(bytes.subarray(0, 1024)).toString("utf8").trim();
  if (head === "") throw notAManifest("an empty response");
  if (head.startsWith("<")) throw notAManifest("an HTML or XML page");
  const parsed = parseStrictJson(bytes, maxDelimiters);
  if (parsed.kind === "error")
    throw withDetail(
      refuse("artifact-invalid", `the manifest is invalid: ${parsed.message}`),
      parsed.detail ?? "",
    );
  if (!isJsonObject(parsed.value))
    throw invalidFieldError("manifest", "an object", parsed.value);
  return parsed.value;
}

/**
 * Returns null if neither the document nor Content-Type specifies a usable type, as with a static
 * file server.
 */
function mediaTypeOf(
  document: JsonObject,
  contentType: string | null,
): string | null {
  const declared = textOrNull(document, "mediaType");
  if (declared !== null) return declared;
  const headerType = contentType?.split(";", 1)[0]?.trim().toLowerCase() ?? "";
  const known = [MANIFEST_MEDIA_TYPES, INDEX_MEDIA_TYPES, SCHEMA_1_MEDIA_TYPES];
  return known.some((types) => types.includes(headerType)) ? headerType : null;
}

/**
 * Returns the media type if the document is an index, or else null.
 * @throws LoaderError artifact-invalid if the document is ambiguous: another client could treat it
 * as an index and run different content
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
  throw notAManifest(
    'an ambiguous document with a "manifests" field, as in an index',
  );
}

/** The index's entries, excluding BuildKit attestations such as provenance and SBOMs. */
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

function indexError(
  mediaType: string,
  images: readonly JsonValue[],
): LoaderError {
  const shown = formatChildren(images);
  return refuse(
    "artifact-invalid",
    `the reference resolves to an image index (${mediaType}), expected an image manifest: pin the digest of one manifest in it${shown === "" ? "" : `: ${shown}`}`,
  );
}

function formatChildren(list: readonly JsonValue[]): string {
  const shown = list.slice(0, MAX_CHILDREN_SHOWN).flatMap(formatChild);
  const others = list.length - MAX_CHILDREN_SHOWN;
  return [...shown, ...(others > 0 ? [`${others} more`] : [])].join(", ");
}

/** The digest of an index entry, if it is valid. */
function digestsOf(child: JsonValue): readonly Digest[] {
  const text = isJsonObject(child) ? member(child, "digest") : null;
  const digest = typeof text === "string" ? parseDigest(text) : null;
  return digest?.kind === "ok" ? [digest.value] : [];
}

function formatChild(child: JsonValue): readonly string[] {
  const [digest] = digestsOf(child);
  if (!isJsonObject(child) || digest === undefined) return [];
  const platform = member(child, "platform");
  const names = isJsonObject(platform)
    ? ["os", "architecture", "variant"].map((name) => member(platform, name))
    : [];
  const text = names.filter((name) => typeof name === "string").join("/");
  return [text === "" ? digest : `${digest} (${escaped(text, 40)})`];
}

function readLayers(
  value: JsonValue,
  maxLayers: number,
): readonly Descriptor[] {
  if (!Array.isArray(value))
    throw invalidFieldError("manifest.layers", "a list", value);
  const list: readonly JsonValue[] = value;
  if (list.length > maxLayers) {
    throw refuse(
      "artifact-invalid",
      `the manifest has ${list.length} layers, at most ${maxLayers} are allowed`,
    );
  }
  return list.map((layer, i) => readDescriptor(layer, `manifest.layers[${i}]`));
}

function textOrNull(object: JsonObject, name: string): string | null {
  const value = member(object, name);
  if (value !== null && typeof value !== "string")
    throw invalidFieldError(`manifest.${name}`, "text", value);
  return value;
}

function notAManifest(got: string): LoaderError {
  return refuse("artifact-invalid", `expected an image manifest, got ${got}`);
}
