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

/** The operator's mirror settings. */
export interface MirrorOptions {
  /** `--registry-mirror`: the mirror location for each registry. */
  readonly mirrors?: ReadonlyMap<string, string>;
  /** `--registry-mirror-only`: never contact a registry that has a mirror. */
  readonly mirrorOnly?: boolean;
}

/**
 * Returns a function that maps a reference to its mirror. It returns null if there is no mirror or
 * the mirrored name is too long.
 * @throws LoaderError module-not-found if the name is too long and `mirrorOnly` is set
 */
export function createMirrorLookup(
  { mirrors = new Map(), mirrorOnly = false }: MirrorOptions,
  isPlainHttp: IsPlainHttp,
): (ref: OciReference) => OciReference | null {
  const locations = new Map(
    [...mirrors].map(([registry, location]) => {
      const ref = parseReference(`${registry}/a/b`, isPlainHttp);
      return [ref.kind === "ok" ? ref.value.registry : registry, location];
    }),
  );
  return ({ digest, registry, repository, tag }) => {
    const location = locations.get(registry);
    if (location === undefined) return null;
    const end = `${tag === null ? "" : `:${tag}`}${digest === null ? "" : `@${digest}`}`;
    const ref = parseReference(`${location}/${repository}${end}`, isPlainHttp);
    if (ref.kind === "ok") return ref.value;
    if (!mirrorOnly) return null;
    throw refuse(
      "module-not-found",
      `--registry-mirror ${location}: ${ref.message}`,
    );
  };
}

/** Mirror failures that allow a fallback to the upstream registry. */
const FALLBACK_CODES: readonly LoaderErrorCode[] = [
  "registry-unreachable",
  "registry-auth-failed",
  "module-not-found",
  "expected-digest-mismatch",
  "access-unproven",
];

export function allowsFallback(thrown: unknown): thrown is LoaderError {
  return thrown instanceof LoaderError && FALLBACK_CODES.includes(thrown.code);
}

/** Adds the mirror's failure to the detail of the upstream registry's error. */
export function withMirrorFailure(
  thrown: unknown,
  failure: LoaderError | null,
): unknown {
  if (!(thrown instanceof LoaderError) || failure === null) return thrown;
  return withDetail(thrown, `its mirror: ${textWithDetail(failure)}`);
}
