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
import { type FreshManifest, identified, otherManifest } from "./images.js";
import { findInImage } from "./image-files.js";
import { checkLayerSize, chooseLayers } from "./layer.js";
import {
  type ImageManifest,
  readImageManifest,
  readReferred,
} from "./image-manifest.js";
import { explainMissing, refuseModuleAsManifest } from "./missing-manifest.js";
import type { Puller, Registry } from "../registry.js";
import { moduleInLayer } from "../archives/tar-layer.js";

/** A manifest, or an index. */
interface InspectedManifest {
  readonly digest: Digest;
  readonly mediaType: string;
  readonly sizeBytes: number;
}

/** What a registry has under a reference. Its texts are the publisher's: to be escaped. */
export interface InspectedArtifact extends InspectedManifest {
  /** The manifest of the image, where the reference leads to an index around it; null = it does not. */
  readonly image: InspectedManifest | null;
  readonly config: Descriptor;
  /** At most 128, in the manifest's order. */
  readonly layers: readonly InspectedLayer[];
  readonly annotations: ReadonlyMap<string, string>;
  /** The module's manifest, which nobody has read yet; null = it has none. */
  readonly moduleManifest: ModuleManifestBytes | null;
}

/** A layer, and what the runtime takes it for. */
export interface InspectedLayer extends Descriptor {
  readonly role: "module" | "module-in-tar" | "module-manifest" | "other";
}

/**
 * Asks for the manifest, and for that of the module in it, and for no module but one that is packed:
 * whether it is there can only be told from the layers.
 * @throws LoaderError, its reason alone
 */
export async function inspectArtifact(
  ref: OciReference,
  registry: Registry,
  puller: Puller,
  maxModuleBytes: number,
  scope: RequestScope,
): Promise<InspectedArtifact> {
  const wanted = ref.digest ?? ref.tag;
  if (wanted === null)
    throw refuse("artifact-invalid", "the reference has no tag and no digest");
  const fetch = (reference: string) =>
    fetchIdentified(reference, registry, puller, scope);
  const first = await fetch(wanted);
  const referred = readReferred(first.bytes, first.contentType);
  let manifest: ImageManifest;
  let image: InspectedManifest | null = null;
  if (referred.kind === "index") {
    const { bytes, contentType, digest } = await fetch(referred.index.image);
    manifest = readImageManifest(bytes, contentType);
    const { mediaType } = manifest;
    image = { digest, mediaType, sizeBytes: bytes.length };
  } else manifest = referred.manifest;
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
      referred.kind === "index" ? referred.index.mediaType : manifest.mediaType,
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
 * The digest that a tag leads to now, with one question: what is no image is refused, and whether there is a
 * module in its layers is not looked at.
 * @throws LoaderError, its reason alone
 */
export async function digestOfTag(
  tag: string,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<Digest> {
  const manifest = await fetchIdentified(tag, registry, puller, scope);
  const referred = readReferred(manifest.bytes, manifest.contentType);
  if (referred.kind !== "index") chooseLayers(referred.manifest);
  return manifest.digest;
}

/** @param reference a tag, or the digest that the bytes must have */
async function fetchIdentified(
  reference: string,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<FreshManifest> {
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
  const fresh = identified(delivered, puller.at);
  if (pinned.kind === "error") return fresh;
  if (pinned.value !== fresh.digest) throw otherManifest(fresh, pinned.value);
  refuseModuleAsManifest(fresh.bytes, fresh.digest);
  return fresh;
}

/** The layer of an image that has its module in it. */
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
  what: string,
  registry: Registry,
  puller: Puller,
  scope: RequestScope,
): Promise<Uint8Array> {
  const { chunks } = await registry.blob(digest, sizeBytes, puller, scope);
  const bytes = await collect(chunks);
  const got = digestOf(bytes);
  if (got === digest) return bytes;
  throw refuse("digest-mismatch", `${what}: expected ${digest}, got ${got}`);
}
