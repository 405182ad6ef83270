/** A module's source and the conditions for fetching it, which admission passes to the loader. */
import type { Digest } from "./module.js";
import type { Parsed } from "./parsed.js";

/** A canonical OCI reference. Code after the parser never sees the original text. */
export interface OciReference {
  /** Lower case, without default port; `index.docker.io` for Docker Hub. */
  readonly registry: string;
  readonly repository: string;
  readonly tag: string | null;
  readonly digest: Digest | null;
  /** `registry/repository`, the value that every policy check evaluates. */
  readonly location: string;
  /** `registry/repository[:tag][@digest]`. */
  readonly text: string;
}

/** An http or https URL, normalised by the WHATWG parser, without user info or fragment. */
export interface HttpUrl {
  /** The URL to fetch. Its query string may contain a secret. */
  readonly href: string;
  /** `scheme://host[:port]/path`, the value used in every policy check and message. */
  readonly location: string;
}

/** The source of a step's module, as specified in the Input or the XR. */
export type ModuleSource =
  | {
      readonly type: "Path";
      readonly path: string;
      /** Path of the module manifest. Only the Input can set this, not the XR. */
      readonly manifestPath: string | null;
    }
  | {
      readonly type: "OCI";
      readonly ref: OciReference;
      /**
       * The digest that the tag must resolve to; equals the digest of a pinned reference. Only the
       * Input can set this.
       */
      readonly expectedDigest: Digest | null;
      /** Name of the step credential to pull with; never reaches the module. */
      readonly credentials: string | null;
    }
  | {
      readonly type: "HTTP";
      readonly url: HttpUrl;
      readonly digest: Digest;
      readonly manifest: {
        readonly url: HttpUrl;
        readonly digest: Digest;
      } | null;
    };

/** An OCI or HTTP source. */
export type RemoteSource = Exclude<ModuleSource, { type: "Path" }>;

/**
 * Parses source strings into the canonical values that are authorized and fetched. Implemented only
 * in `src/loader`.
 */
export interface SourceParsers {
  parseReference(text: string): Parsed<OciReference>;
  parseHttpUrl(text: string): Parsed<HttpUrl>;
  parseDigest(text: string): Parsed<Digest>;
}

/** Restricts the redirect targets of a module URL. */
export interface RedirectPolicy {
  /** Cache key: policies with the same key make the same decisions. */
  readonly key: string;
  /** Throws if the redirect target is not allowed. */
  admit(url: HttpUrl): Promise<void>;
}

/** The OIDC issuer and identity in the certificate of a keyless signature. */
export interface Signer {
  readonly issuer: string;
  readonly identity: string;
}

/** The operator's requirement that a module is signed. */
export interface SignatureRequirement {
  /** Cache key: requirements with the same key make the same decisions. */
  readonly key: string;
  /** The canonical repository that the signature must cover, even if a mirror serves the module. */
  readonly location: string;
  /** Whether keyless signatures from this signer are trusted for `location`. */
  trusts(signer: Signer): Promise<boolean>;
}
