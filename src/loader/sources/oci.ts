import { LRUCache } from "lru-cache";
import type {
  Digest,
  FoundModule,
  ModuleManifestBytes,
  ModuleFile,
  ModuleSource,
  RequestScope,
  SignatureDemand,
  Warning,
} from "../../common/ports.js";
import { type BlobOrigin, type Blobs, manifestOrigin } from "../cache/blobs.js";
import type { ModuleManifestBlobs } from "../cache/module-manifest-blobs.js";
import { refuse, namingSource } from "../error.js";
import type { StoredBlob } from "../store/blob-store.js";
import { detachedScope } from "../../common/request-scope.js";
import type { UseLog } from "../cache/use-log.js";
import type { StepCredential } from "../oci/credentials/credential.js";
import type { Credentials } from "../oci/credentials/credentials.js";
import { identityOf } from "../oci/credentials/identity.js";
import { type FileInLayer, findInImage } from "../oci/images/image-files.js";
import type { Image, Layer } from "../oci/images/image.js";
import type { Images } from "../oci/images/images.js";
import { checkLayerSize } from "../oci/images/layer.js";
import type { LayerAccess } from "../oci/images/layer-access.js";
import type { PackedModules } from "../oci/images/packed-modules.js";
import type { Puller } from "../oci/registry.js";
import type { Tags } from "../oci/tags.js";
import type { CodeFinder } from "../precompiled/find-code.js";
import type { Signatures } from "../signatures/signatures.js";

/** What a step names in a registry. */
export type OciSource = Extract<ModuleSource, { type: "OCI" }>;

/** The data of a step credential by its name; null = the step has none of that name. */
export type CredentialReader = (name: string) => StepCredential["data"] | null;

/** A module that was found, and what came with it. */
export interface FoundInRegistry {
  readonly module: FoundModule;
  readonly imageDigest: Digest;
  /** What users should know; null = nothing. */
  readonly warning: Warning | null;
  /** The manifest in the artifact; null = there is none. Nobody may write to its bytes. */
  readModuleManifest(scope: RequestScope): Promise<ModuleManifestBytes | null>;
}

/** What a step brings along for finding its module in a registry. */
export interface OciContext {
  readonly credentialOf: CredentialReader;
  /** Null = the module may run unsigned. */
  readonly signature: SignatureDemand | null;
  /** Where what refers to it may be, too: at the registry that a mirror stands in for. */
  readonly alsoAt?: OciSource;
}

/** Finds modules in OCI registries. */
export interface OciModules {
  /** @throws LoaderError, its reason alone */
  resolve(
    source: OciSource,
    context: OciContext,
    scope: RequestScope,
  ): Promise<FoundInRegistry>;
}

/** What {@link createOciModules} works with. */
export interface OciModulesParts {
  readonly credentials: Credentials;
  readonly images: Images;
  readonly layers: LayerAccess;
  /** Null = no signature can be verified, and admission lets none be demanded. */
  readonly signatures: Signatures | null;
  /** Null = nobody's compiled code is run. */
  readonly code: CodeFinder | null;
  readonly tags: Tags;
  readonly blobs: Blobs;
  readonly packed: PackedModules;
  readonly manifests: ModuleManifestBlobs;
  readonly maxModuleBytes: number;
  readonly used: Pick<UseLog, "used">;
}

/** The module of an image. */
interface Content {
  readonly digest: Digest;
  /** What it is in. */
  readonly layer: Layer;
  readonly locate: () => Promise<StoredBlob>;
}

const MAX_REMEMBERED = 2_000;

export function createOciModules(parts: OciModulesParts): OciModules {
  const { code, credentials, images, layers, tags, blobs, packed } = parts;
  /** Where in an image its module is. */
  const files = new LRUCache<Digest, FileInLayer<Layer>>({
    max: MAX_REMEMBERED,
  });

  async function pullerOf(
    { ref, credentials: name }: OciSource,
    credentialOf: CredentialReader,
    scope: RequestScope,
  ): Promise<Puller> {
    const step = name === null ? null : stepCredential(name, credentialOf);
    const { registry: host, repository } = ref;
    const credential = await credentials.credentialFor(
      host,
      repository,
      step,
      scope,
    );
    return { at: ref, credential, identity: identityOf(credential) };
  }

  async function imageOf(
    { ref, expectedDigest }: OciSource,
    puller: Puller,
    scope: RequestScope,
  ): Promise<{ image: Image; warning: Warning | null }> {
    const { digest, tag } = ref;
    if (digest !== null) {
      // The tag beside a digest is for people. Admission holds the two digests to be equal.
      if (expectedDigest !== null && expectedDigest !== digest)
        throw refuse(
          "expected-digest-mismatch",
          `the reference is pinned to ${digest}, module.oci.expectedDigest is ${expectedDigest}`,
        );
      const image = await images.pinned(digest, puller, scope);
      return { image, warning: null };
    }
    if (tag === null)
      throw refuse(
        "artifact-invalid",
        "the reference has no tag and no digest",
      );
    return await tags.resolve({ ...ref, tag }, expectedDigest, puller, scope);
  }

  /** Which module an image holds; where it is packed, its layer must be here to tell. */
  async function contentOf(
    image: Image,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Content> {
    if (image.form === "tar")
      return await packedContentOf(image, puller, scope);
    const [layer] = image.modules;
    if (layer === undefined) throw new Error("an image without a layer");
    const { delivered, here } = await deliver(layer, puller, scope);
    const { digest } = layer;
    return {
      digest,
      layer,
      locate: async () =>
        delivered ?? (await blobs.obtain(digest, here, detachedScope(scope))),
    };
  }

  async function packedContentOf(
    { digest, modules }: Image,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Content> {
    const maxExpandedBytes = 8 * parts.maxModuleBytes;
    const unpack = async (
      { layer, path }: FileInLayer<Layer>,
      maxBytes: number,
    ): Promise<Content> => {
      const { here } = await deliver(layer, puller, scope);
      const file = { layer: layer.digest, path };
      const module =
        packed.known(file) ??
        (await packed.unpack(file, maxBytes, here, scope));
      return {
        digest: module.digest,
        layer,
        locate: () =>
          packed.unpack(file, maxExpandedBytes, here, detachedScope(scope)),
      };
    };
    const known = files.get(digest);
    if (known !== undefined) return await unpack(known, maxExpandedBytes);
    const found = await findInImage(modules, maxExpandedBytes, unpack);
    files.set(digest, found.file);
    return found.unpacked;
  }

  /** A layer that this puller has shown he may have. */
  async function deliver(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<{ delivered: StoredBlob | null; here: BlobOrigin }> {
    checkLayerSize(layer, parts.maxModuleBytes);
    const origin = await layers.originOf(layer, puller, scope);
    const delivered = (await origin.mustDeliver())
      ? await blobs.obtain(layer.digest, origin, scope)
      : null;
    const here = { ...origin, mustDeliver: () => Promise.resolve(false) };
    return { delivered, here };
  }

  return {
    async resolve(source, context, scope) {
      const { credentialOf, signature, alsoAt } = context;
      const puller = await pullerOf(source, credentialOf, scope);
      const { image, warning } = await imageOf(source, puller, scope);
      const places = [() => Promise.resolve(puller)];
      if (alsoAt !== undefined)
        places.push(() => pullerOf(alsoAt, credentialOf, scope));
      // Before any byte of the module is asked for or used.
      if (signature !== null) {
        const { signatures } = parts;
        if (signatures === null) throw new Error("nothing to verify with");
        await signatures.check(image.digest, places, signature, scope);
      }
      const { manifest: manifestLayer } = image;
      const { digest, layer, locate } = await contentOf(image, puller, scope);
      for (const each of [
        image.digest,
        image.inIndex,
        layer.digest,
        manifestLayer?.digest,
      ])
        if (each) parts.used.used(each, scope.demand?.tenant);
      const description = describeImage(source, image);
      return {
        module: {
          digest,
          description,
          locate: () =>
            namingSource(description, async (): Promise<ModuleFile> => ({
              ...(await locate()),
              description,
            })),
          ...(code !== null && {
            findCode: (hashes) =>
              code.find(image.digest, digest, places, hashes, scope),
          }),
        },
        imageDigest: image.digest,
        warning,
        async readModuleManifest(asking) {
          if (manifestLayer === null) return null;
          return await parts.manifests.obtain(
            manifestLayer.digest,
            "layer",
            manifestOrigin(
              await layers.originOf(manifestLayer, puller, asking),
              manifestLayer.digest,
            ),
            asking,
          );
        },
      };
    },
  };
}

/** Before any request: a reference to a credential that is not there is no wish to be anonymous. */
function stepCredential(
  name: string,
  credentialOf: CredentialReader,
): StepCredential {
  const data = credentialOf(name);
  if (data !== null) return { name, data };
  throw refuse(
    "pull-credential-missing",
    `module.oci.credentials names ${JSON.stringify(name)}, expected a credential of that name on the pipeline step, got none`,
  );
}

/** With the digest that a tag led to, so that every message and log line tells which one it was. */
function describeImage({ ref }: OciSource, { digest }: Image): string {
  return ref.digest === null ? `OCI ${ref.text}@${digest}` : `OCI ${ref.text}`;
}
