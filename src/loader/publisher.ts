import type { KeyObject } from "node:crypto";

import type {
  Clock,
  Digest,
  Logger,
  OciReference,
  RequestScope,
} from "../common/ports.js";
import { withResponseTimeout } from "./transport/response-timeout.js";
import { readProxies } from "../util/proxies.js";
import { withRedirects } from "./transport/redirects.js";
import { withRetries, sleep } from "./transport/retries.js";
import type { HttpResponse, Send } from "./transport/transport.js";
import { createTransport } from "./transport/undici-transport.js";
import { COMMAND_BUDGET_MS } from "./limits.js";
import { isRefusal, type LoaderError, withErrorPrefix } from "./error.js";
import { buildArtifact, type PublishedModule } from "./oci/images/artifact.js";
import {
  createAuthorizer,
  type AuthorizedResponse,
} from "./oci/auth/authorizer.js";
import { createCredentials } from "./oci/credentials/credentials.js";
import { credentialFileLocations } from "./oci/credentials/docker-config-file.js";
import { identityOf } from "./oci/credentials/identity.js";
import {
  digestOfTag,
  inspectArtifact,
  type InspectedArtifact,
} from "./oci/images/inspect-artifact.js";
import { createRegistry } from "./oci/registry.js";
import type { Credential } from "./oci/credentials/credential.js";
import type { RepositoryContext } from "./oci/referrers.js";
import type { PushRepository } from "./oci/push/push-repository.js";
import {
  pushArtifact,
  type PushDependencies,
  type PushedManifest,
  type PushProgress,
  pushRepository,
} from "./oci/push/upload.js";
import { listCode, type ListedCode } from "./precompiled/find-code.js";
import {
  type CodeFile,
  type CodeSubject,
  missingCode,
  pushCode,
} from "./precompiled/push-code.js";
import type { CodeKey, CodeStatement } from "./precompiled/statement.js";
import {
  createIsPlainHttp,
  type SchemeOptions,
} from "./reference/registry-scheme.js";
import {
  createMirrorLookup,
  allowsFallback,
  type MirrorOptions,
  withMirrorFailure,
} from "./sources/mirror-lookup.js";

/** A module to be published. */
export interface Publication {
  /** Must not contain a digest. Without a tag, the module can only be pulled by digest. */
  readonly ref: OciReference;
  readonly module: PublishedModule;
  /** Path of the module file. */
  readonly modulePath: string;
  /** The module manifest as JSON, or null if there is none. */
  readonly manifestJson: Uint8Array | null;
  readonly annotations: ReadonlyMap<string, string>;
  /**
   * The subset of `annotations` that an existing artifact at the tag must also have to be
   * considered identical.
   */
  readonly givenAnnotations: ReadonlyMap<string, string>;
  readonly created: Date;
  /** Whether to move a tag that points to a different artifact. */
  readonly overwrite: boolean;
  readonly onProgress: (event: PushProgress) => void;
}

/** Pushes and inspects OCI artifacts, using the credentials in a Docker config. */
export interface Publisher {
  /**
   * Pushes a module as an OCI artifact, skipping content that the registry already has.
   * @returns the OCI manifest; if an earlier version of this program pushed the same content, the
   * manifest of that artifact
   * @throws LoaderError whose message begins with `cannot push`
   */
  push(publication: Publication, scope: RequestScope): Promise<PushedManifest>;
  /**
   * Describes the artifact at a tag or digest, without returning the module's bytes.
   * @param maxModuleBytes size limit for a module inside a container image, whose layers must be
   * read
   * @throws LoaderError whose message begins with `cannot inspect`
   */
  inspect(
    ref: OciReference,
    maxModuleBytes: number,
    scope: RequestScope,
  ): Promise<InspectedArtifact>;
  /**
   * Resolves a tag to its current digest.
   * @throws LoaderError whose message begins with `cannot look up`
   */
  digestOf(ref: TaggedReference, scope: RequestScope): Promise<Digest>;
  /**
   * Whether the registry refuses this OCI manifest to a client without a credential. Never
   * rejects: any other failure, such as an outage, returns false.
   */
  refusesAnonymousPull(
    ref: OciReference,
    digest: Digest,
    scope: RequestScope,
  ): Promise<boolean>;
  /**
   * Returns the entries of `wanted` for which the module has no precompiled code signed by one of
   * `keys`.
   * @throws LoaderError whose message begins with `cannot inspect`
   */
  missingCode<T extends Pick<CodeStatement, "compatibilityHash">>(
    ref: OciReference,
    subject: CodeSubject,
    wanted: readonly T[],
    keys: readonly CodeKey[],
    scope: RequestScope,
  ): Promise<readonly T[]>;
  /**
   * Pushes precompiled code as a referrer of a module.
   * @throws LoaderError whose message begins with `cannot push`
   */
  pushCode(publication: CodePublication, scope: RequestScope): Promise<Digest>;
  /**
   * Lists all precompiled code that is published for a module.
   * @param keys the trusted keys
   * @throws LoaderError whose message begins with `cannot inspect`
   */
  listCode(
    ref: OciReference,
    subject: Digest,
    keys: readonly CodeKey[],
    scope: RequestScope,
  ): Promise<readonly ListedCode[]>;
  /** Returns an authenticated client for uploading other content, such as the Crossplane package. */
  uploadTo(ref: OciReference, scope: RequestScope): Promise<PushRepository>;
  close(): Promise<void>;
}

/** A reference that is resolved by its tag; any digest is ignored. */
export type TaggedReference = OciReference & { readonly tag: string };

/** Precompiled code to push. */
export interface CodePublication {
  /** The repository of the module. */
  readonly ref: OciReference;
  readonly subject: CodeSubject;
  readonly files: readonly CodeFile[];
  readonly signingKey: KeyObject;
  readonly onProgress: (event: PushProgress) => void;
}

/**
 * Registry connection and credential settings. Mirrors apply to `inspect`, `digestOf`,
 * `refusesAnonymousPull` and `listCode`.
 */
export interface PublisherOptions extends SchemeOptions, MirrorOptions {
  /** The path returned by `dockerConfigFileOf`, or null. */
  readonly dockerConfigFile: string | null;
  /**
   * Environment variables, used to locate other credential files and configure proxies, and passed
   * to credential helpers.
   */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** Creates a publisher. Sends no requests. */
export function createPublisher(
  options: PublisherOptions,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Publisher {
  const isPlainHttp = createIsPlainHttp(options);
  const credentials = createCredentials({ ...options, clock, logger });
  const proxies = readProxies(options.env);
  const transport = createTransport({ ...options, proxies }, clock);
  const retry = { clock, sleep, random: Math.random };
  const send = withRetries(withCommandTimeout(transport.send, clock), retry);
  const sendWithRedirects = withRedirects(send, () => undefined);
  const authorizer = createAuthorizer(sendWithRedirects, {
    clock,
    allowsPlainHttp: isPlainHttp,
    tokenServers: options.tokenServers,
    credentialFiles: credentialFileLocations(options).map((at) => at.filePath),
    timeouts: { budgetMs: COMMAND_BUDGET_MS },
  });
  const registry = createRegistry(authorizer, isPlainHttp, sendWithRedirects);

  const credentialFor = (ref: OciReference, scope: RequestScope) =>
    credentials.credentialFor(ref.registry, ref.repository, null, scope);

  /** The dependencies for pushing to a repository with a credential. */
  function partsFor(
    ref: OciReference,
    credential: Credential | null,
  ): Omit<PushDependencies, "onProgress"> {
    const access = { ...ref, actions: "pull,push", credential } as const;
    const errorReaders = new WeakMap<
      HttpResponse,
      AuthorizedResponse["errorTextOf"]
    >();
    return {
      async send(request, requestScope) {
        const sent = await authorizer.send(request, access, requestScope);
        errorReaders.set(sent.response, sent.errorTextOf);
        return sent.response;
      },
      errorTextOf: (response, start) =>
        errorReaders.get(response)?.(start) ?? "",
      sendElsewhere: send,
      retry,
      plainHttp: isPlainHttp(ref.registry),
    };
  }

  async function openRepository(
    ref: OciReference,
    scope: RequestScope,
  ): Promise<RepositoryContext & { readonly credential: Credential | null }> {
    const credential = await credentialFor(ref, scope);
    const identity = identityOf(credential);
    const puller = { at: ref, credential, identity };
    return { registry, puller, scope, credential };
  }

  const mirrorRefOf = createMirrorLookup(options, isPlainHttp);

  /**
   * Reads from the mirror first. Falls back to the upstream registry if that read fails or
   * `isEnough` returns false for its result.
   */
  async function readMirrored<T>(
    ref: OciReference,
    scope: RequestScope,
    read: (repo: RepositoryContext) => Promise<T>,
    isEnough: (result: T) => boolean = () => true,
  ): Promise<T> {
    const mirror = mirrorRefOf(ref);
    let failure: LoaderError | null = null;
    try {
      if (mirror !== null) {
        const result = await read(await openRepository(mirror, scope));
        if (options.mirrorOnly || isEnough(result)) return result;
      }
    } catch (thrown) {
      if (options.mirrorOnly || !allowsFallback(thrown)) throw thrown;
      failure = thrown;
    }
    return await read(await openRepository(ref, scope)).catch(
      (thrown: unknown) => {
        throw withMirrorFailure(thrown, failure);
      },
    );
  }

  return {
    push: (publication, scope) =>
      withErrorPrefix(`cannot push ${publication.ref.text}`, async () => {
        const { givenAnnotations, modulePath, onProgress, overwrite, ref } =
          publication;
        const credential = await credentialFor(ref, scope);
        return await pushArtifact(
          buildArtifact(publication),
          { modulePath },
          { ...ref, overwrite, givenAnnotations },
          { ...partsFor(ref, credential), onProgress },
          scope,
        );
      }),

    inspect: (ref, maxModuleBytes, scope) =>
      withErrorPrefix(`cannot inspect ${ref.text}`, () =>
        readMirrored(ref, scope, ({ puller }) =>
          inspectArtifact(ref, registry, puller, maxModuleBytes, scope),
        ),
      ),

    digestOf: (ref, scope) =>
      withErrorPrefix(`cannot look up ${ref.location}:${ref.tag}`, () =>
        readMirrored(ref, scope, ({ puller }) =>
          digestOfTag(ref.tag, registry, puller, scope),
        ),
      ),

    refusesAnonymousPull: (ref, digest, scope) =>
      readMirrored(ref, scope, ({ puller: { at } }) => {
        const anonymous = { at, credential: null, identity: identityOf(null) };
        return registry.manifest(digest, anonymous, scope);
      }).then(
        () => false,
        // A login does not help against other refusals, such as that of an unsigned artifact.
        (thrown: unknown) =>
          isRefusal(thrown) && thrown.code !== "registry-refused",
      ),

    missingCode: (ref, subject, wanted, keys, scope) =>
      withErrorPrefix(`cannot inspect ${ref.text}`, async () => {
        const repo = await openRepository(ref, scope);
        return await missingCode(wanted, subject, keys, repo);
      }),

    pushCode: ({ files, onProgress, ref, signingKey, subject }, scope) =>
      withErrorPrefix(
        `cannot push compiled code to ${ref.location}`,
        async () => {
          const { credential, ...repo } = await openRepository(ref, scope);
          const repository = pushRepository(ref, partsFor(ref, credential));
          return await pushCode(
            files,
            subject,
            signingKey,
            repo,
            repository,
            onProgress,
          );
        },
      ),

    listCode: (ref, subject, keys, scope) =>
      withErrorPrefix(`cannot inspect ${ref.text}`, () =>
        readMirrored(
          ref,
          scope,
          (repo) => listCode(repo, subject, keys),
          (code) => code.length > 0,
        ),
      ),

    uploadTo: async (ref, scope) =>
      pushRepository(ref, partsFor(ref, await credentialFor(ref, scope))),

    close: () => transport.close(),
  };
}

/**
 * Applies a timeout for the response headers. File uploads are exempt, because their duration
 * depends on bandwidth; the transport aborts them when they stall.
 */
function withCommandTimeout(send: Send, clock: Clock): Send {
  const bounded = withResponseTimeout(send, COMMAND_BUDGET_MS, clock);
  return (request, scope) =>
    request.body?.kind === "file"
      ? send(request, scope)
      : bounded(request, scope);
}
