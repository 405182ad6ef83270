import { createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";

import { escaped } from "../../common/errors.js";
import type {
  Clock,
  CodeSearch,
  Digest,
  PublishedCode,
  RequestScope,
} from "../../common/ports.js";
import { createRequestScope } from "../../common/request-scope.js";
import { isRefusal, LoaderError, textWithDetail } from "../error.js";
import type { Descriptor } from "../oci/images/descriptor.js";
import {
  isNothingThere,
  listReferrers,
  listTagged,
  type Place,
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

/** Finds code that was published beside modules. */
export interface CodeFinder {
  /**
   * The first code that is compatible with one of the hashes, signed by a key that counts. Never rejects.
   * @param subject what the module's reference leads to
   * @param places repositories that may have it, in the order in which they are asked
   */
  find(
    subject: Digest,
    module: Digest,
    places: readonly (() => Promise<Puller>)[],
    compatibilityHashes: readonly string[],
    scope: RequestScope,
  ): Promise<CodeSearch>;
}

/** A piece of code in a repository. */
export interface ListedCode {
  readonly statement: CodeStatement;
  /** Null = none of the keys that count. */
  readonly signedBy: string | null;
  readonly layer: Descriptor;
}

const FIND_BUDGET_MS = 5_000;
const FETCH_BUDGET_MS = 120_000;
const MAX_ARTIFACTS = 50;
const AT_ONCE = 8;

export function createCodeFinder(
  registry: Registry,
  keys: () => readonly CodeKey[],
  clock: Clock,
): CodeFinder {
  const scopeFor = (budgetMs: number, { logFields }: RequestScope) =>
    createRequestScope({
      deadlineAtMs: clock.monotonicMs() + budgetMs,
      logFields,
    });

  async function findAt(
    place: Place,
    subject: Digest,
    module: Digest,
    compatibilityHashes: readonly string[],
  ): Promise<CodeSearch> {
    const all = await listCode(place, subject, keys(), compatibilityHashes);
    const listed = all.filter(({ statement }) => statement.module === module);
    if (listed.length === 0) return none("none was published");
    const fitting = compatibilityHashes.flatMap((hash) =>
      listed.filter(({ statement }) => statement.compatibilityHash === hash),
    );
    if (fitting.length === 0) return none(otherThan(listed));
    const plain = fitting.find(
      ({ signedBy, statement }) =>
        signedBy !== null && statement.variant === "plain",
    );
    if (plain === undefined)
      return {
        kind: "refused",
        reason:
          "it is not signed with a key of --compiled-code-public-key, or was changed",
      };
    const snapshot = fitting.find(
      ({ signedBy, statement }) =>
        signedBy === plain.signedBy &&
        statement.variant === "snapshot" &&
        statement.compatibilityHash === plain.statement.compatibilityHash,
    );
    return {
      kind: "found",
      plain: codeAt(place, plain),
      snapshot: snapshot === undefined ? null : codeAt(place, snapshot),
    };
  }

  function codeAt(place: Place, { layer, signedBy, statement }: ListedCode) {
    const { digest, kind, sizeBytes } = statement;
    return {
      ...{ digest, kind, sizeBytes, signedBy: signedBy ?? "" },
      async writeTo(filePath) {
        const { puller, scope } = place;
        const own = scopeFor(FETCH_BUDGET_MS, scope);
        // What does not get smaller is not worth packing.
        const maxBytes = Math.min(layer.sizeBytes, sizeBytes + 1024);
        const blob = await registry.blob(layer.digest, maxBytes, puller, own);
        const file = createWriteStream(filePath, { flags: "wx", mode: 0o600 });
        await pipeline(blob.chunks, file);
      },
    } satisfies PublishedCode;
  }

  return {
    async find(subject, module, places, compatibilityHashes, scope) {
      let last = none("no registry was queried");
      for (const place of places) {
        try {
          const puller = await place();
          const own = scopeFor(FIND_BUDGET_MS, scope);
          const found = await findAt(
            { registry, puller, scope: own },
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
 * Code that was published for what a reference leads to.
 * @param wanted the hashes that matter: where a list says which artifacts have them, no other is read
 * @throws LoaderError when the registry does not answer
 */
export async function listCode(
  place: Place,
  subject: Digest,
  keys: readonly CodeKey[],
  wanted: readonly string[] = [],
): Promise<readonly ListedCode[]> {
  const artifacts = new Map<Digest, Referrer>();
  for (const list of [listReferrers, listTagged]) {
    let hasCode = false;
    try {
      for await (const page of list(place, subject))
        for (const referrer of page) {
          const { artifactType, digest } = referrer;
          hasCode ||= artifactType === CODE_ARTIFACT;
          // `skopeo sync` drops artifactType from the index under the tag.
          if (artifactType === CODE_ARTIFACT || artifactType === null)
            artifacts.set(digest, referrer);
        }
    } catch (thrown) {
      // Harbor 2.7 responds to the referrers API with 401, whatever the credential.
      const isAbsent = list === listReferrers ? isRefusal : isNothingThere;
      if (!isAbsent(thrown)) throw thrown;
    }
    // Where the registry has a list, nobody keeps one under the tag.
    if (hasCode) break;
  }
  const fits = ({ annotations }: Referrer) =>
    (annotations.get(COMPATIBILITY) ?? "")
      .split(",")
      .some((hash) => wanted.includes(hash));
  const all = [...artifacts.values()];
  const fitting = all.filter(fits);
  const read = (fitting.length > 0 ? fitting : all).slice(0, MAX_ARTIFACTS);
  const listed: ListedCode[] = [];
  for (let start = 0; start < read.length; start += AT_ONCE) {
    const some = read.slice(start, start + AT_ONCE);
    const codes = await Promise.all(
      some.map(({ digest }) => codeIn(place, digest, keys)),
    );
    listed.push(...codes.flat());
  }
  return listed;
}

async function codeIn(
  place: Place,
  digest: Digest,
  keys: readonly CodeKey[],
): Promise<readonly ListedCode[]> {
  try {
    const manifest = await readReferrer(place, digest);
    return (manifest?.layers ?? []).flatMap((layer) => {
      const text = layer.annotations.get(STATEMENT);
      const read = text === undefined ? null : readStatement(text, keys);
      return read === null ? [] : [{ ...read, layer }];
    });
  } catch (thrown) {
    if (thrown instanceof LoaderError && thrown.code === "artifact-invalid")
      return [];
    if (isNothingThere(thrown)) return [];
    throw thrown;
  }
}

function otherThan(listed: readonly ListedCode[]): string {
  const names = listed.map(({ statement: { cpu, wasmtime } }) =>
    escaped(`wasmtime ${wasmtime} on ${cpu}`),
  );
  return `what was published is for another runtime or processor: ${[...new Set(names)].slice(0, 5).join(", ")}`;
}

function none(reason: string): CodeSearch {
  return { kind: "none", reason };
}
