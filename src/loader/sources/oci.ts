import assert from "node:assert";

import type {
  Digest,
  Logger,
  ModuleHandle,
  ModuleManifestBytes,
  ModuleFile,
  ModuleSource,
  RequestScope,
  SignatureRequirement,
  Warning,
} from "../../common/ports.js";
import { createLogOnce } from "../../util/log-once.js";
import {
  type BlobOrigin,
  type Blobs,
  ifStillStored,
  manifestOrigin,
} from "../cache/blobs.js";
import type { ModuleManifestBlobs } from "../cache/module-manifest-blobs.js";
import { isRefusal, LoaderError, refuse, withModulePrefix } from "../error.js";
import type { StoredBlob } from "../store/blob-store.js";
import { detachedScope } from "../../common/request-scope.js";
import type { UseLog } from "../cache/use-log.js";
import type { StepCredential } from "../oci/credentials/credential.js";
import type { Credentials } from "../oci/credentials/credentials.js";
import { accessIdentityOf } from "../oci/credentials/identity.js";
import { type FileInLayer, findInImage } from "../oci/images/image-files.js";
import type { Image, Layer } from "../oci/images/image.js";
import type { Images } from "../oci/images/images.js";
import { checkLayerSize } from "../oci/images/layer.js";
import type { LayerAccess } from "../oci/images/layer-access.js";
import type { PackedModules } from "../oci/images/packed-modules.js";
import type { Mirroring, Puller } from "../oci/registry.js";
import type { Tags } from "../oci/tags.js";
import type { CodeFinder } from "../precompiled/find-code.js";
import type { Signatures } from "../signatures/signatures.js";

/** A module source in an OCI registry. */
export type OciSource = Extract<ModuleSource, { type: "OCI" }>;

/** Returns a step credential's data, or null if the step has no credential of that name. */
export type CredentialReader = (name: string) => StepCredential["data"] | null;

/** A resolved OCI module and its metadata. */
export interface ResolvedOciModule {
  readonly module: ModuleHandle;
  readonly imageDigest: Digest;
  /** A warning to show to users, or null. */
  readonly warning: Warning | null;
  /**
   * Returns the artifact's module manifest, or null if it has none. The bytes must not be modified.
   */
  readModuleManifest(scope: RequestScope): Promise<ModuleManifestBytes | null>;
}

/** A step's credentials and signature requirement for resolving an OCI module. */
export interface OciContext {
  readonly credentialOf: CredentialReader;
  /** If null, the module may run unsigned. */
  readonly signature: SignatureRequirement | null;
  /** When resolving at a mirror: the upstream source, which is also searched for referrers. */
  readonly upstream?: OciSource;
  readonly mirroring?: Mirroring;
}

/** Resolves modules in OCI registries. */
export interface OciModules {
  /** @throws LoaderError without a module prefix */
  resolve(
    source: OciSource,
    context: OciContext,
    scope: RequestScope,
  ): Promise<ResolvedOciModule>;
}

export interface OciModulesDeps {
  readonly credentials: Credentials;
  readonly images: Images;
  readonly layers: LayerAccess;
  /** Null if no trust material is configured. Admission then rejects signature requirements. */
  readonly signatures: Signatures | null;
  /** Null if precompiled code is not used. */
  readonly code: CodeFinder | null;
  readonly tags: Tags;
  readonly blobs: Blobs;
  readonly packed: PackedModules;
  readonly manifests: ModuleManifestBlobs;
  readonly maxModuleBytes: number;
  readonly used: Pick<UseLog, "used">;
  readonly logger: Logger;
}

/** The module inside an image. */
interface Content {
  readonly digest: Digest;
  /** The layers that another process must read to find the module. */
  readonly layers: Iterable<Layer>;
  readonly locate: () => Promise<StoredBlob>;
}

interface ModulePuller extends Puller {
  /** Set if the pull is anonymous only because the runtime's own login is unusable. */
  readonly loginError?: LoaderError;
}

export function createOciModules(deps: OciModulesDeps): OciModules {
  const { code, credentials, images, layers, tags, blobs, packed } = deps;
  /** Where an image's module was found. It is searched again when its manifest is read again. */
  const searches = new WeakMap<
    Image["modules"],
    { file: FileInLayer<Layer>; searched: Set<Layer> }
  >();
  const logOnce = createLogOnce();

  async function pullerOf(
    { ref, credentials: name }: OciSource,
    credentialOf: CredentialReader,
    scope: RequestScope,
  ): Promise<ModulePuller> {
    const step = name === null ? null : stepCredential(name, credentialOf);
    const { registry: host, repository } = ref;
    try {
      const credential = await credentials.credentialFor(
        host,
        repository,
        step,
        scope,
      );
      return { at: ref, credential, identity: accessIdentityOf(credential) };
    } catch (thrown) {
      if (step !== null || !isInvalidCredential(thrown)) throw thrown;
      // A damaged Docker config must not stop the modules that need no login.
      if (logOnce.shouldLog(thrown.message))
        deps.logger.warn(
          { reason: thrown.message },
          "the runtime's registry login is unusable; pulling anonymously",
        );
      const identity = accessIdentityOf(null);
      return { at: ref, credential: null, identity, loginError: thrown };
    }
  }

  async function imageOf(
    { ref, expectedDigest }: OciSource,
    puller: Puller,
    scope: RequestScope,
  ): Promise<{ image: Image; warning: Warning | null }> {
    const { digest, tag } = ref;
    if (digest !== null) {
      // The tag in a pinned reference is informational. Admission also checks that the two digests
      // match.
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
    return await tags.resolve(tag, expectedDigest, puller, scope);
  }

  /** Identifies an image's module. For a tar image, this requires downloading the layer. */
  async function contentOf(
    image: Image,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Content> {
    if (image.form === "tar")
      return await packedContentOf(image, puller, scope);
    const [layer] = image.modules;
    assert(layer, "an image without a layer");
    const { downloaded, provedOrigin } = await proveLayerAccess(
      layer,
      puller,
      scope,
    );
    const { digest } = layer;
    return {
      digest,
      layers: [layer],
      locate: async () =>
        ifStillStored(downloaded) ??
        (await blobs.obtain(digest, provedOrigin, detachedScope(scope))),
    };
  }

  async function packedContentOf(
    { modules }: Image,
    puller: Puller,
    scope: RequestScope,
  ): Promise<Content> {
    const maxExpandedBytes = 8 * deps.maxModuleBytes;
    const known = searches.get(modules);
    const searched = known?.searched ?? new Set<Layer>();
    const unpack = async (
      { layer, path }: FileInLayer<Layer>,
      maxBytes: number,
    ): Promise<Content> => {
      const { provedOrigin } = await proveLayerAccess(layer, puller, scope);
      const file = { layer: layer.digest, path };
      // The layer may have been evicted since this process unpacked it.
      if (!searched.has(layer) && packed.known(file) !== null)
        await blobs.obtain(layer.digest, provedOrigin, scope);
      searched.add(layer);
      const module =
        packed.known(file) ??
        (await packed.unpack(file, maxBytes, provedOrigin, scope));
      return {
        digest: module.digest,
        layers: searched,
        locate: () =>
          packed.unpack(
            file,
            maxExpandedBytes,
            provedOrigin,
            detachedScope(scope),
          ),
      };
    };
    if (known !== undefined) {
      // This marks the access records of the other layers as used.
      for (const layer of searched)
        if (layer !== known.file.layer)
          await proveLayerAccess(layer, puller, scope);
      return await unpack(known.file, maxExpandedBytes);
    }
    const found = await findInImage(modules, maxExpandedBytes, unpack);
    searches.set(modules, { file: found.file, searched });
    return found.unpacked;
  }

  /** Verifies that the requester may pull a layer, by downloading it if necessary. */
  async function proveLayerAccess(
    layer: Layer,
    puller: Puller,
    scope: RequestScope,
  ): Promise<{ downloaded: StoredBlob | null; provedOrigin: BlobOrigin }> {
    checkLayerSize(layer, deps.maxModuleBytes);
    const origin = await layers.originOf(layer, puller, scope);
    const downloaded = (await origin.mustDownload())
      ? await blobs.obtain(layer.digest, origin, scope)
      : null;
    const provedOrigin: BlobOrigin = {
      ...origin,
      mustDownload: () => Promise.resolve(false),
    };
    return { downloaded, provedOrigin };
  }

  return {
    async resolve(source, context, scope) {
      const { credentialOf, signature, upstream } = context;
      const puller = await pullerOf(source, credentialOf, scope);
      const { image, warning } = await imageOf(
        source,
        { ...puller, ...context.mirroring },
        scope,
      ).catch((thrown: unknown) => {
        if (source.credentials === null && isAuthFailure(thrown))
          credentials.markRefused(source.ref.registry);
        throw mayNeedLogin(thrown) ? (puller.loginError ?? thrown) : thrown;
      });
      const repositories = [() => Promise.resolve(puller)];
      if (upstream !== undefined)
        repositories.push(() => pullerOf(upstream, credentialOf, scope));
      // Verify the signature before any module bytes are downloaded or used.
      if (signature !== null) {
        const { signatures } = deps;
        if (signatures === null)
          throw new Error("no signature keys are configured");
        await signatures.check(image.digest, repositories, signature, scope);
      }
      const { manifest: manifestLayer } = image;
      const content = await contentOf(image, puller, scope);
      const { digest, locate } = content;
      for (const layer of content.layers)
        deps.used.used(layer.digest, scope.demand?.tenant);
      for (const each of [image.digest, image.inIndex, manifestLayer?.digest])
        if (each) deps.used.used(each, scope.demand?.tenant);
      const description = describeImage(source, image);
      return {
        module: {
          digest,
          description,
          locate: () =>
            withModulePrefix(description, async (): Promise<ModuleFile> => ({
              ...(await locate()),
              description,
            })),
          ...(code !== null && {
            findCode: (hashes) =>
              code.find(image.digest, digest, repositories, hashes, scope),
          }),
        },
        imageDigest: image.digest,
        warning,
        async readModuleManifest(readScope) {
          if (manifestLayer === null) return null;
          return await deps.manifests.obtain(
            manifestLayer.digest,
            "layer",
            manifestOrigin(
              await layers.originOf(manifestLayer, puller, readScope),
              manifestLayer.digest,
            ),
            readScope,
          );
        },
      };
    },
  };
}

function isInvalidCredential(thrown: unknown): thrown is LoaderError {
  return (
    thrown instanceof LoaderError && thrown.code === "pull-credential-invalid"
  );
}

function isAuthFailure(thrown: unknown): boolean {
  return isRefusal(thrown) && thrown.code === "registry-auth-failed";
}

function mayNeedLogin(thrown: unknown): boolean {
  if (!(thrown instanceof LoaderError)) return false;
  return thrown.code === "access-unproven" || isRefusal(thrown);
}

/**
 * Looks up the step's pull credential. Throws before any request if it is missing, because a
 * missing credential must not fall back to anonymous access.
 */
function stepCredential(
  name: string,
  credentialOf: CredentialReader,
): StepCredential {
  const data = credentialOf(name);
  if (data !== null) return { name, data };
  throw refuse(
    "pull-credential-missing",
    `module.oci.credentials names ${JSON.stringify(name)}, expected a credential of that name on the pipeline step, got none: the step does not list it, or it is optional and its Secret does not exist`,
  );
}

/** Includes the resolved digest for a tag, so that messages and logs identify the exact version. */
function describeImage({ ref }: OciSource, { digest }: Image): string {
  return ref.digest === null ? `OCI ${ref.text}@${digest}` : `OCI ${ref.text}`;
}
