import type { KeyObject } from "node:crypto";

import type {
  Clock,
  Digest,
  Logger,
  OciReference,
  RequestScope,
} from "../common/ports.js";
import { answeringWithin } from "./transport/answer-timeout.js";
import { readProxies } from "../util/proxies.js";
import { following } from "./transport/redirects.js";
import { retrying, sleep } from "./transport/retries.js";
import type { HttpResponse, Send } from "./transport/transport.js";
import { createTransport } from "./transport/undici-transport.js";
import { COMMAND_BUDGET_MS } from "./limits.js";
import { type LoaderError, naming } from "./error.js";
import { buildArtifact, type PublishedModule } from "./oci/images/artifact.js";
import { createAuthorizer, type Authorized } from "./oci/auth/authorizer.js";
import { createCredentials } from "./oci/credentials/credentials.js";
import { credentialPlaces } from "./oci/credentials/docker-config-file.js";
import { identityOf } from "./oci/credentials/identity.js";
import {
  digestOfTag,
  inspectArtifact,
  type InspectedArtifact,
} from "./oci/images/inspect-artifact.js";
import { createRegistry } from "./oci/registry.js";
import type { Credential } from "./oci/credentials/credential.js";
import type { Place } from "./oci/referrers.js";
import {
  pushArtifact,
  type PushParts,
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
  isMadeUpFor,
  type MirrorOptions,
  withMirror,
} from "./sources/mirror-lookup.js";

/** A module to be published. */
export interface Publication {
  /** Without digest; without tag it can be found by its digest only. */
  readonly ref: OciReference;
  readonly module: PublishedModule;
  /** A file with the module's bytes. */
  readonly modulePath: string;
  /** The module's manifest as JSON; null = it has none. */
  readonly manifestJson: Uint8Array | null;
  readonly annotations: ReadonlyMap<string, string>;
  /** Those of them that a tag's artifact must have, too, to be taken for the same one. */
  readonly givenAnnotations: ReadonlyMap<string, string>;
  readonly created: Date;
  /** Whether a tag that leads to something else may be moved. */
  readonly overwrite: boolean;
  readonly onProgress: (event: PushProgress) => void;
}

/** Puts modules into registries, and looks at what is there, as the owner of a Docker config. */
export interface Publisher {
  /**
   * Publishes a module as an OCI artifact. Nothing is pushed twice.
   * @returns what its manifest is pinned by; where an earlier version of this program published the
   *   same, that one's digest
   * @throws LoaderError whose message begins with `cannot push`
   */
  push(publication: Publication, scope: RequestScope): Promise<Digest>;
  /**
   * What a reference with a tag or digest leads to, without its module.
   * @param maxModuleBytes of a module in the layers of an image, which are looked into
   * @throws LoaderError whose message begins with `cannot inspect`
   */
  inspect(
    ref: OciReference,
    maxModuleBytes: number,
    scope: RequestScope,
  ): Promise<InspectedArtifact>;
  /**
   * The digest that a tag leads to now.
   * @throws LoaderError whose message begins with `cannot look up`
   */
  digestOf(ref: TaggedReference, scope: RequestScope): Promise<Digest>;
  /**
   * The wanted kinds of code that none of the keys has signed for a module.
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
   * Publishes machine code beside a module.
   * @throws LoaderError whose message begins with `cannot push`
   */
  pushCode(publication: CodePublication, scope: RequestScope): Promise<Digest>;
  /**
   * All code that was published for a module.
   * @param keys those that count
   * @throws LoaderError whose message begins with `cannot inspect`
   */
  listCode(
    ref: OciReference,
    subject: Digest,
    keys: readonly CodeKey[],
    scope: RequestScope,
  ): Promise<readonly ListedCode[]>;
  close(): Promise<void>;
}

/** A reference whose tag is asked for, whatever digest it has. */
export type TaggedReference = OciReference & { readonly tag: string };

/** Machine code that is to be published. */
export interface CodePublication {
  /** The repository of the module. */
  readonly ref: OciReference;
  readonly subject: CodeSubject;
  readonly files: readonly CodeFile[];
  readonly signingKey: KeyObject;
  readonly onProgress: (event: PushProgress) => void;
}

/** How registries are spoken to, and who speaks. Mirrors apply to `inspect`, `digestOf` and `listCode`. */
export interface PublisherOptions extends SchemeOptions, MirrorOptions {
  /** As `dockerConfigFileOf` gives it; null = none. */
  readonly dockerConfigFile: string | null;
  /** Names other files with credentials, and proxies; it is what credential helpers are run with. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** Makes a publisher; nothing is sent. */
export function createPublisher(
  options: PublisherOptions,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Publisher {
  const isPlainHttp = createIsPlainHttp(options);
  const credentials = createCredentials({ ...options, clock, logger });
  const proxies = readProxies(options.env);
  const transport = createTransport({ ...options, proxies }, clock);
  const retry = { clock, sleep, random: Math.random };
  const send = retrying(patient(transport.send, clock), retry);
  const authorizer = createAuthorizer(
    following(send, () => undefined),
    {
      clock,
      allowsPlainHttp: isPlainHttp,
      tokenServers: options.tokenServers,
      credentialFiles: credentialPlaces(options).map((at) => at.filePath),
      answerBudgetMs: COMMAND_BUDGET_MS,
    },
  );
  const registry = createRegistry(authorizer, isPlainHttp);

  const credentialFor = (ref: OciReference, scope: RequestScope) =>
    credentials.credentialFor(ref.registry, ref.repository, null, scope);

  /** How a repository is pushed to by the owner of a credential. */
  function partsFor(
    ref: OciReference,
    credential: Credential | null,
  ): Omit<PushParts, "onProgress"> {
    const access = { ...ref, actions: "pull,push", credential } as const;
    const said = new WeakMap<HttpResponse, Authorized["wordsOf"]>();
    return {
      async send(request, asking) {
        const sent = await authorizer.send(request, access, asking);
        said.set(sent.response, sent.wordsOf);
        return sent.response;
      },
      wordsOf: (response, start) => said.get(response)?.(start) ?? "",
      sendElsewhere: send,
      retry,
      plainHttp: isPlainHttp(ref.registry),
    };
  }

  async function placeOf(
    ref: OciReference,
    scope: RequestScope,
  ): Promise<Place & { readonly credential: Credential | null }> {
    const credential = await credentialFor(ref, scope);
    const identity = identityOf(credential);
    const puller = { at: ref, credential, identity };
    return { registry, puller, scope, credential };
  }

  const atMirrorOf = createMirrorLookup(options, isPlainHttp);

  /** Reads from the mirror, then from the registry if that fails or its result is not `isEnough`. */
  async function readMirrored<T>(
    ref: OciReference,
    scope: RequestScope,
    read: (place: Place) => Promise<T>,
    isEnough: (result: T) => boolean = () => true,
  ): Promise<T> {
    const mirror = atMirrorOf(ref);
    let failure: LoaderError | null = null;
    try {
      if (mirror !== null) {
        const result = await read(await placeOf(mirror, scope));
        if (options.mirrorOnly || isEnough(result)) return result;
      }
    } catch (thrown) {
      if (options.mirrorOnly || !isMadeUpFor(thrown)) throw thrown;
      failure = thrown;
    }
    return await read(await placeOf(ref, scope)).catch((thrown: unknown) => {
      throw withMirror(thrown, failure);
    });
  }

  return {
    push: (publication, scope) =>
      naming(`cannot push ${publication.ref.text}`, async () => {
        const { givenAnnotations, modulePath, onProgress, overwrite, ref } =
          publication;
        const credential = await credentialFor(ref, scope);
        const { digest } = await pushArtifact(
          buildArtifact(publication),
          { modulePath },
          { ...ref, overwrite, givenAnnotations },
          { ...partsFor(ref, credential), onProgress },
          scope,
        );
        return digest;
      }),

    inspect: (ref, maxModuleBytes, scope) =>
      naming(`cannot inspect ${ref.text}`, () =>
        readMirrored(ref, scope, ({ puller }) =>
          inspectArtifact(ref, registry, puller, maxModuleBytes, scope),
        ),
      ),

    digestOf: (ref, scope) =>
      naming(`cannot look up ${ref.location}:${ref.tag}`, () =>
        readMirrored(ref, scope, ({ puller }) =>
          digestOfTag(ref.tag, registry, puller, scope),
        ),
      ),

    missingCode: (ref, subject, wanted, keys, scope) =>
      naming(`cannot inspect ${ref.text}`, async () => {
        const place = await placeOf(ref, scope);
        return await missingCode(wanted, subject, keys, place);
      }),

    pushCode: ({ files, onProgress, ref, signingKey, subject }, scope) =>
      naming(`cannot push compiled code to ${ref.location}`, async () => {
        const { credential, ...place } = await placeOf(ref, scope);
        const repository = pushRepository(ref, partsFor(ref, credential));
        return await pushCode(
          ...[files, subject, signingKey, place, repository],
          onProgress,
        );
      }),

    listCode: (ref, subject, keys, scope) =>
      naming(`cannot inspect ${ref.text}`, () =>
        readMirrored(
          ref,
          scope,
          (place) => listCode(place, subject, keys),
          (code) => code.length > 0,
        ),
      ),

    close: () => transport.close(),
  };
}

/**
 * Gives up on a server that does not begin to answer. What is large takes as long as its line needs;
 * the transport gives up on it when nothing moves any more.
 */
function patient(send: Send, clock: Clock): Send {
  const bounded = answeringWithin(send, COMMAND_BUDGET_MS, clock);
  return (request, scope) =>
    request.body?.kind === "file"
      ? send(request, scope)
      : bounded(request, scope);
}
