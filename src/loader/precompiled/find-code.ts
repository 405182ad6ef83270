import { createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";

import { escaped } from "../../common/errors.js";
import type {
  Clock,
  PrecompiledLookup,
  Digest,
  PrecompiledCode,
  RequestScope,
} from "../../common/ports.js";
import { createRequestScope } from "../../common/request-scope.js";
import { isRefusal, LoaderError, textWithDetail } from "../error.js";
import type { Descriptor } from "../oci/images/descriptor.js";
import {
  isNotFound,
  listReferrers,
  listReferrersByTag,
  type RepositoryContext,
  readReferrer,
  type Referrer,
} from "../oci/referrers.js";
import type { Puller, Registry } from "../oci/registry.js";
import { CODE_ARTIFACT, COMPATIBILITY, STATEMENT } from "./code-artifact.js";
import {
  type CodeKey,
  type CodeStatement,
  readStatement,
} from "./statement.js";

/** Looks up precompiled code among a module's referrers. */
export interface CodeFinder {
  /**
   * Returns the first precompiled code that matches a compatibility hash and is signed by a trusted
   * key. Never rejects.
   * @param subject the digest that the module's reference resolves to
   * @param repositories the repositories to query, in order
   */
  find(
    subject: Digest,
    module: Digest,
    repositories: readonly (() => Promise<Puller>)[],
    compatibilityHashes: readonly string[],
    scope: RequestScope,
  ): Promise<PrecompiledLookup>;
}

/** One build of precompiled code in a repository. */
export interface ListedCode {
  readonly statement: CodeStatement;
  /** The fingerprint of the trusted key that signed it, or null if none did. */
  readonly signedBy: string | null;
  readonly layer: Descriptor;
}

const FIND_BUDGET_MS = 5_000;
const FETCH_BUDGET_MS = 120_000;
const MAX_ARTIFACTS = 50;
/** Once compatible code is listed, further pages of attestations would only use up the lookup's time. */
const ENOUGH_PAGES = 10;
const CONCURRENCY = 8;

export function createCodeFinder(
  registry: Registry,
  keys: () => readonly CodeKey[],
  clock: Clock,
): CodeFinder {
  const scopeFor = (budgetMs: number, { demand, logFields }: RequestScope) =>
    createRequestScope({
      deadlineAtMs: clock.monotonicMs() + budgetMs,
      logFields,
      demand,
    });

  async function findAt(
    repo: RepositoryContext,
    subject: Digest,
    module: Digest,
    compatibilityHashes: readonly string[],
  ): Promise<PrecompiledLookup> {
    const all = await listCode(repo, subject, keys(), compatibilityHashes);
    const listed = all.filter(({ statement }) => statement.module === module);
    if (listed.length === 0) return none("none was published");
    const compatible = compatibilityHashes.flatMap((hash) =>
      listed.filter(({ statement }) => statement.compatibilityHash === hash),
    );
    if (compatible.length === 0) return none(incompatibleReason(listed));
    const plain = compatible.find(
      ({ signedBy, statement }) =>
        signedBy !== null && statement.variant === "plain",
    );
    if (plain === undefined)
      return {
        kind: "refused",
        reason:
          "it is not signed with a key of --compiled-code-public-key, or was changed",
      };
    const snapshot = compatible.find(
      ({ signedBy, statement }) =>
        signedBy === plain.signedBy &&
        statement.variant === "snapshot" &&
        statement.compatibilityHash === plain.statement.compatibilityHash,
    );
    return {
      kind: "found",
      plain: codeAt(repo, plain),
      snapshot: snapshot === undefined ? null : codeAt(repo, snapshot),
    };
  }

  function codeAt(
    repo: RepositoryContext,
    { layer, signedBy, statement }: ListedCode,
  ) {
    const { digest, kind, sizeBytes } = statement;
    return {
      digest,
      kind,
      sizeBytes,
      signedBy: signedBy ?? "",
      async writeTo(filePath, download) {
        const { puller, scope } = repo;
        const timeoutScope = scopeFor(FETCH_BUDGET_MS, scope);
        download?.signal.throwIfAborted();
        download?.signal.addEventListener("abort", () => timeoutScope.cancel());
        // Compressed code cannot be much larger than the signed, uncompressed size.
        const maxBytes = Math.min(layer.sizeBytes, sizeBytes + 1024);
        const blob = await registry.blob(
          layer.digest,
          maxBytes,
          puller,
          timeoutScope,
        );
        const file = createWriteStream(filePath, { flags: "wx", mode: 0o600 });
        await pipeline(async function* () {
          for await (const chunk of blob.chunks) {
            download?.onData(chunk.length);
            yield chunk;
          }
        }, file);
        download?.onComplete();
      },
    } satisfies PrecompiledCode;
  }

  return {
    async find(subject, module, repositories, compatibilityHashes, scope) {
      let last = none("no registry was queried");
      for (const repo of repositories) {
        try {
          const puller = await repo();
          const timeoutScope = scopeFor(FIND_BUDGET_MS, scope);
          const found = await findAt(
            { registry, puller, scope: timeoutScope },
            subject,
            module,
            compatibilityHashes,
          );
          if (found.kind === "found") return found;
          if (last.kind !== "refused") last = found;
        } catch (thrown) {
          if (last.kind !== "refused") last = none(textWithDetail(thrown));
        }
      }
      return last;
    },
  };
}

/**
 * Lists the precompiled code that refers to `subject`.
 * @param wanted compatibility hashes; if the referrer annotations match any, only those artifacts
 * are read
 * @throws LoaderError if the registry is unavailable
 */
export async function listCode(
  repo: RepositoryContext,
  subject: Digest,
  keys: readonly CodeKey[],
  wanted: readonly string[] = [],
): Promise<readonly ListedCode[]> {
  const isCompatible = ({ annotations }: Referrer) =>
    (annotations.get(COMPATIBILITY) ?? "")
      .split(",")
      .some((hash) => wanted.includes(hash));
  const all = new Set<Digest>();
  const compatible = new Set<Digest>();
  for (const list of [listReferrers, listReferrersByTag]) {
    let hasCode = false;
    let pages = 0;
    try {
      for await (const page of list(repo, subject)) {
        for (const referrer of page) {
          const { artifactType, digest } = referrer;
          hasCode ||= artifactType === CODE_ARTIFACT;
          // `skopeo sync` drops artifactType from the index at the referrers tag.
          if (artifactType !== CODE_ARTIFACT && artifactType !== null) continue;
          if (all.size < MAX_ARTIFACTS) all.add(digest);
          if (compatible.size < MAX_ARTIFACTS && isCompatible(referrer))
            compatible.add(digest);
        }
        pages += 1;
        if (pages >= ENOUGH_PAGES && compatible.size > 0) break;
      }
    } catch (thrown) {
      // Harbor 2.7 responds to the referrers API with 401, whatever the credential.
      const isAbsent = list === listReferrers ? isRefusal : isNotFound;
      if (!isAbsent(thrown)) throw thrown;
    }
    // A registry with the referrers API does not need the fallback tag.
    if (hasCode) break;
  }
  const read = [...(compatible.size > 0 ? compatible : all)];
  const listed: ListedCode[] = [];
  for (let start = 0; start < read.length; start += CONCURRENCY) {
    const some = read.slice(start, start + CONCURRENCY);
    const codes = await Promise.all(
      some.map((digest) => codeIn(repo, digest, keys)),
    );
    listed.push(...codes.flat());
  }
  return listed;
}

async function codeIn(
  repo: RepositoryContext,
  digest: Digest,
  keys: readonly CodeKey[],
): Promise<readonly ListedCode[]> {
  try {
    const manifest = await readReferrer(repo, digest);
    return (manifest?.layers ?? []).flatMap((layer) => {
      const text = layer.annotations.get(STATEMENT);
      const read = text === undefined ? null : readStatement(text, keys);
      return read === null ? [] : [{ ...read, layer }];
    });
  } catch (thrown) {
    if (thrown instanceof LoaderError && thrown.code === "artifact-invalid")
      return [];
    if (isNotFound(thrown)) return [];
    throw thrown;
  }
}

function incompatibleReason(listed: readonly ListedCode[]): string {
  const names = listed.map(({ statement: { cpu, wasmtime } }) =>
    escaped(`wasmtime ${wasmtime} on ${cpu}`),
  );
  return `the published code is for another runtime or processor: ${[...new Set(names)].slice(0, 5).join(", ")}`;
}

function none(reason: string): PrecompiledLookup {
  return { kind: "none", reason };
}
