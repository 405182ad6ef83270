import type { OciReference } from "../../common/ports.js";
import {
  LoaderError,
  type LoaderErrorCode,
  refuse,
  textWithDetail,
  withDetail,
} from "../error.js";
import { parseReference } from "../reference/reference.js";
import type { IsPlainHttp } from "../reference/registry-scheme.js";

/** What the operator set. */
export interface MirrorOptions {
  /** `--registry-mirror`: where the repositories of a registry are, too, by registry. */
  readonly mirrors?: ReadonlyMap<string, string>;
  /** `--registry-mirror-only`: whether a registry that has a mirror is never asked itself. */
  readonly mirrorOnly?: boolean;
}

/**
 * Maps a reference to its mirror. The result is null when there is none, or the name there is too long.
 * @throws LoaderError module-not-found when the name is too long and the registry may not be used
 */
export function createMirrorLookup(
  { mirrors = new Map(), mirrorOnly = false }: MirrorOptions,
  isPlainHttp: IsPlainHttp,
): (ref: OciReference) => OciReference | null {
  const places = new Map(
    [...mirrors].map(([registry, place]) => {
      const ref = parseReference(`${registry}/a/b`, isPlainHttp);
      return [ref.kind === "ok" ? ref.value.registry : registry, place];
    }),
  );
  return ({ digest, registry, repository, tag }) => {
    const place = places.get(registry);
    if (place === undefined) return null;
    const end = `${tag === null ? "" : `:${tag}`}${digest === null ? "" : `@${digest}`}`;
    const ref = parseReference(`${place}/${repository}${end}`, isPlainHttp);
    if (ref.kind === "ok") return ref.value;
    if (!mirrorOnly) return null;
    throw refuse(
      "module-not-found",
      `--registry-mirror ${place}: ${ref.message}`,
    );
  };
}

/** What a mirror may fail with and another registry make up for. */
const MADE_UP_FOR: readonly LoaderErrorCode[] = [
  "registry-unreachable",
  "registry-auth-failed",
  "module-not-found",
  "expected-digest-mismatch",
  "access-unproven",
];

export function isMadeUpFor(thrown: unknown): thrown is LoaderError {
  return thrown instanceof LoaderError && MADE_UP_FOR.includes(thrown.code);
}

/** The operator is told why the mirror did not help either. */
export function withMirror(
  thrown: unknown,
  failure: LoaderError | null,
): unknown {
  if (!(thrown instanceof LoaderError) || failure === null) return thrown;
  return withDetail(thrown, `its mirror: ${textWithDetail(failure)}`);
}
