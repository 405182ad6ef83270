import type {
  Digest,
  ModuleManifestBytes,
  OciReference,
  RequestScope,
} from "../../../common/ports.js";
import { chunksOf, collect, digestOf } from "../../chunks.js";
import { parseDigest } from "../../reference/digest.js";
import { refuse } from "../../error.js";
import type { Descriptor } from "./descriptor.js";
import {
  type FetchedManifest,
  withDigest,
  manifestMismatchError,
} from "./images.js";
import { findInImage } from "./image-files.js";
import { checkLayerSize, chooseLayers } from "./layer.js";
import {
  type ImageManifest,
  readImageManifest,
  readManifestOrIndex,
} from "./image-manifest.js";
import { explainMissing, refuseModuleAsManifest } from "./missing-manifest.js";
import type { Puller, Registry } from "../registry.js";
import { moduleInLayer } from "../archives/tar-layer.js";

/** An OCI manifest or index. */
interface InspectedManifest {
  readonly digest: Digest;
  readonly mediaType: string;
  readonly sizeBytes: number;
}

/**
 * The OCI artifact behind a reference. Its strings come from the publisher and must be escaped for
 * display.
 */
export interface InspectedArtifact extends InspectedManifest {
  /** The image's manifest if the reference resolves to an index; otherwise null. */
  readonly image: InspectedManifest | null;
  readonly config: Descriptor;
  /** At most 128, in the manifest's order. */
  readonly layers: readonly InspectedLayer[];
  readonly annotations: ReadonlyMap<string, string>;
  /** The unparsed module manifest; null if there is none. */
  readonly moduleManifest: ModuleManifestBytes | null;
}

/** A layer and its role for the runtime. */
export interface InspectedLayer extends Descriptor {
  readonly role: "module" | "module-in-tar" | "module-manifest" | "other";
}

/**
 * Fetches the OCI manifest and the module manifest. Downloads module layers only if they are tar
 * archives, because only their content shows whether they contain a module.
 * @throws LoaderError, without the module's name in the message
 */
export async function inspectArtifact(
  ref: OciReference,
  registry: Registry,
  puller: Puller,
  maxModuleBytes: number,
  scope: RequestScope,
): Promise<InspectedArtifact> {
  const tagOrDigest = ref.digest ?? ref.tag;
  if (tagOrDigest === null)
    throw refuse("artifact-invalid", "the reference has no tag and no digest");
  const fetch = (reference: string) =>
    fetchManifest(reference, registry, puller, scope);
  const first = await fetch(tagOrDigest);
  const parsed = readManifestOrIndex(first.bytes, first.contentType);
  let manifest: ImageManifest;
  let image: InspectedManifest | null = null;
  if (parsed.kind === "index") {
    const { bytes, contentType, digest } = await fetch(parsed.index.image);
    manifest = readImageManifest(bytes, contentType);
    const { mediaType } = manifest;
    image = { digest, mediaType, sizeBytes: bytes.length };
  } else manifest = parsed.manifest;
  const { modules, form, manifestLayer } = chooseLayers(manifest);
  const module =
    form === "wasm"
      ? modules[0]
      : await findLayer(modules, maxModuleBytes, scope.signal, (layer) =>
          fetchBlob(layer, "its layer", registry, puller, scope),
        );
  const roleOf = (layer: Descriptor): InspectedLayer["role"] => {
    if (layer === manifestLayer) return "module-manifest";
    if (layer !== module) return "other";
    return form === "tar" ? "module-in-tar" : "module";
  };
  return {
    digest: first.digest,
    mediaType:
      parsed.kind === "index" ? parsed.index.mediaType : manifest.mediaType,
    sizeBytes: first.bytes.length,
    image,
    config: manifest.config,
    layers: manifest.layers.map((layer) => ({ ...layer, role: roleOf(layer) })),
    annotations: manifest.annotations,
    moduleManifest: manifestLayer && {
      form: "layer",
      digest: manifestLayer.digest,
      bytes: await fetchBlob(
        manifestLayer,
        "its module's manifest",
        registry,
        puller,
        scope,
      ),
    },
  };
}

/**
 * Resolves a tag with one request. Refuses anything that is not an image, but does not search the
 * layers for a module.
 * @throws LoaderError, without the module's name in the message
 */
export async function digestOfTag(
  tag: string,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<Digest> {
  const manifest = await fetchManifest(tag, registry, puller, scope);
  const parsed = readManifestOrIndex(manifest.bytes, manifest.contentType);
  if (parsed.kind !== "index") chooseLayers(parsed.manifest);
  return manifest.digest;
}

/** @param reference a tag, or a digest that the content is verified against */
async function fetchManifest(
  reference: string,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<FetchedManifest> {
  const pinned = parseDigest(reference);
  const delivered = await registry
    .manifest(reference, puller, scope)
    .catch(async (thrown: unknown) => {
      throw pinned.kind === "error"
        ? thrown
        : await explainMissing(
            thrown,
            pinned.value,
            null,
            registry,
            puller,
            scope,
          );
    });
  const fetched = withDigest(delivered, puller.at);
  if (pinned.kind === "error") return fetched;
  if (pinned.value !== fetched.digest)
    throw manifestMismatchError(fetched, pinned.value);
  refuseModuleAsManifest(fetched.bytes, fetched.digest);
  return fetched;
}

/** Finds the layer that contains the module. */
async function findLayer(
  layers: readonly Descriptor[],
  maxModuleBytes: number,
  signal: AbortSignal,
  fetch: (layer: Descriptor) => Promise<Uint8Array>,
): Promise<Descriptor> {
  const { file } = await findInImage(
    layers,
    8 * maxModuleBytes,
    async ({ layer, path }, maxExpandedBytes) => {
      checkLayerSize(layer, maxModuleBytes);
      const chunks = chunksOf(await fetch(layer));
      const options = { maxModuleBytes, maxExpandedBytes, path, signal };
      await collect(moduleInLayer(chunks, options));
    },
  );
  return file.layer;
}

async function fetchBlob(
  { digest, sizeBytes }: Descriptor,
  subject: string,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<Uint8Array> {
  const { chunks } = await registry.blob(digest, sizeBytes, puller, scope);
  const bytes = await collect(chunks);
  const got = digestOf(bytes);
  if (got === digest) return bytes;
  throw refuse("digest-mismatch", `${subject}: expected ${digest}, got ${got}`);
}
