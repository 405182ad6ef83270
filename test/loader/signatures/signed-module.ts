import type { Evidence } from "../../../src/loader/signatures/evidence.js";
import type { Digest } from "../../../src/common/ports.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { sha256 } from "../../support/digest.js";

/** The digest of the module under test, and its repository in every registry. */
export const MODULE = sha256("the manifest of a module");
export const REPOSITORY = "a/b";

const MANIFEST = "application/vnd.oci.image.manifest.v1+json";
const INDEX = "application/vnd.oci.image.index.v1+json";
const CONFIG = "application/vnd.oci.image.config.v1+json";
const BUNDLE = "application/vnd.dev.sigstore.bundle.v0.3+json";
const EMPTY = "application/vnd.oci.empty.v1+json";
const PREDICATE_TYPE = "dev.sigstore.bundle.predicateType";
const TAG = MODULE.replace(":", "-");
const LIST = `/v2/${REPOSITORY}/referrers/${MODULE}`;

/** An entry in the module's referrers list. */
export interface Referrer {
  readonly digest: Digest;
  readonly artifactType: string;
  readonly annotations?: Readonly<Record<string, string>>;
}

/**
 * Stores a bundle as cosign 3 does, in an OCI manifest whose subject is the module.
 * @param listedPredicate the predicate type annotation for referrers lists; none by default
 */
export function attach(
  registry: ScriptedRegistry,
  { text }: Pick<Evidence, "text">,
  listedPredicate?: string,
  subject = MODULE,
  repository = REPOSITORY,
): Referrer {
  const manifest = bundleManifest(registry, text, subject);
  const digest = registry.addManifest(repository, manifest);
  if (listedPredicate === undefined) return { digest, artifactType: BUNDLE };
  const annotations = { [PREDICATE_TYPE]: listedPredicate };
  return { digest, artifactType: BUNDLE, annotations };
}

/** Like {@link attach}, with the predicate type in the referrer's OCI manifest, but not in its list entry. */
export function attachAnnotated(
  registry: ScriptedRegistry,
  text: string,
  predicateType: string,
): Referrer {
  const digest = registry.addManifest(REPOSITORY, {
    ...bundleManifest(registry, text, MODULE),
    annotations: { [PREDICATE_TYPE]: predicateType },
  });
  return { digest, artifactType: BUNDLE };
}

function bundleManifest(
  registry: ScriptedRegistry,
  text: string,
  subject: Digest,
) {
  return {
    schemaVersion: 2,
    mediaType: MANIFEST,
    artifactType: BUNDLE,
    config: describe(registry, EMPTY, "{}"),
    layers: [describe(registry, BUNDLE, text)],
    subject: { mediaType: MANIFEST, digest: subject, size: 24 },
  };
}

/** Makes a bundle the only signature of any module. */
export function attachTo(
  registry: ScriptedRegistry,
  subject: Digest,
  text: string,
  repository = REPOSITORY,
): void {
  const referrer = attach(registry, { text }, undefined, subject, repository);
  registry.addManifest(
    repository,
    indexOf([referrer]),
    subject.replace(":", "-"),
  );
}

/** Makes the registry's referrers API serve these pages for the module. */
export function listReferrers(
  registry: ScriptedRegistry,
  ...pages: readonly {
    /** The page's path and query. Default: the first page. */
    readonly at?: string;
    readonly referrers: readonly Referrer[];
    /** The value of the `Link` header. */
    readonly link?: string;
  }[]
): void {
  registry.intercept(({ path, query }) => {
    const requested = query.size === 0 ? path : `${path}?${query.toString()}`;
    const page = pages.find(({ at = LIST }) => at === requested);
    if (page === undefined) return "pass";
    const { link, referrers } = page;
    const headers = { "content-type": INDEX, ...(link && { link }) };
    return { status: 200, headers, body: JSON.stringify(indexOf(referrers)) };
  });
}

/** Stores an index of referrers under the fallback referrers tag. */
export function tagReferrers(
  registry: ScriptedRegistry,
  ...referrers: readonly Referrer[]
): void {
  registry.addManifest(REPOSITORY, indexOf(referrers), TAG);
}

/** Stores signatures as cosign 2 does. */
export function tagSignatures(
  registry: ScriptedRegistry,
  ...payloads: readonly Extract<Evidence, { kind: "payload" }>[]
): void {
  const type = "application/vnd.dev.cosign.simplesigning.v1+json";
  const layers = payloads.map(({ isKeyless, signature, text }) => ({
    ...describe(registry, type, text),
    annotations: {
      "dev.cosignproject.cosign/signature": signature,
      ...(isKeyless && {
        "dev.sigstore.cosign/certificate": "c".repeat(3_500),
      }),
    },
  }));
  const config = describe(registry, CONFIG, "{}");
  const manifest = { schemaVersion: 2, mediaType: MANIFEST, config, layers };
  registry.addManifest(REPOSITORY, manifest, `${TAG}.sig`);
}

function indexOf(referrers: readonly Referrer[]) {
  const manifests = referrers.map((referrer) => ({
    mediaType: MANIFEST,
    size: 1,
    ...referrer,
  }));
  return { schemaVersion: 2, mediaType: INDEX, manifests };
}

function describe(registry: ScriptedRegistry, mediaType: string, text: string) {
  const bytes = Buffer.from(text);
  return { mediaType, digest: registry.addBlob(bytes), size: bytes.length };
}
