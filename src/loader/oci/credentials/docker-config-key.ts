import { isRepositoryPrefix } from "../../../util/formats/repository-prefix.js";
import { escaped } from "../../../common/errors.js";
import { parseReference } from "../../reference/reference.js";
import type { IsPlainHttp } from "../../reference/registry-scheme.js";

/** The parsed key of a Docker config entry, which selects the pulls that the entry applies to. */
export interface DockerConfigKey {
  /** The key for use in messages: escaped, without scheme or user info. */
  readonly text: string;
  /** A normalized registry, or a glob. */
  readonly host: string;
  readonly isGlob: boolean;
  /** A repository prefix, matched by path component; "" matches all repositories. */
  readonly path: string;
  /** Whether `host` matches a normalized registry. */
  matches(registry: string): boolean;
}

const MAX_CHARS = 1024;
/** A key must not have user info, a query or a fragment. */
const KEY = /^(?:https?:\/\/)?(?<host>[^/?#@\s]+)(?:\/(?<path>[^?#@]*))?$/iu;
const HOST_AND_PORT = /^(?<name>.*?)(?::(?<port>[0-9]{1,5}))?$/u;
/** At most one `*` per label, so that matching needs no backtracking. */
const GLOB_LABEL = /^[a-z0-9_-]*(?:\*[a-z0-9_-]*)?$/u;
/** API version suffixes that clients append to a host. They are not repository paths. */
const API_PATHS = new Set(["v1", "v2"]);

/**
 * Parses a key of `auths` or `credHelpers`: `host[:port]` with an optional scheme (ignored), an
 * optional path, and optional `*` wildcards in the host. Returns null if the key is not a valid
 * registry.
 */
export function parseDockerConfigKey(
  text: string,
  isPlainHttp: IsPlainHttp,
): DockerConfigKey | null {
  if (text.length > MAX_CHARS) return null;
  const parts = KEY.exec(text)?.groups;
  const hostText = parts?.["host"]?.toLowerCase();
  if (hostText === undefined) return null;
  const host = hostText.includes("*")
    ? globHost(hostText, isPlainHttp)
    : exactHost(hostText, isPlainHttp);
  if (host === null) return null;
  const pathText = withoutTrailingSlashes(parts?.["path"] ?? "");
  const path = API_PATHS.has(pathText) ? "" : pathText;
  const shown = path === "" ? host.host : `${host.host}/${path}`;
  return { ...host, text: escaped(shown), path };
}

/**
 * Returns the best matching entry. Prefers the longest path, then an exact host over a glob, then
 * the longer glob, then the first entry.
 * @param registry normalized as in a parsed reference, like `repository`
 */
export function mostSpecific<T extends { readonly key: DockerConfigKey }>(
  entries: readonly T[],
  registry: string,
  repository: string,
): T | null {
  let best: T | null = null;
  for (const entry of entries) {
    const { key } = entry;
    if (!key.matches(registry) || !isUnder(key.path, repository)) continue;
    if (best === null || isMoreSpecific(key, best.key)) best = entry;
  }
  return best;
}

type Host = Pick<DockerConfigKey, "host" | "isGlob" | "matches">;

function exactHost(text: string, isPlainHttp: IsPlainHttp): Host | null {
  const host = canonicalRegistry(text, isPlainHttp);
  if (host === null) return null;
  return { host, isGlob: false, matches: (registry) => registry === host };
}

/**
 * Matches label by label. A `*` never spans a dot, because it could then match another owner's
 * domain.
 */
function globHost(text: string, isPlainHttp: IsPlainHttp): Host | null {
  const { name, port } = splitPort(text);
  const globs = (name.endsWith(".") ? name.slice(0, -1) : name).split(".");
  if (!globs.every((glob) => glob !== "" && GLOB_LABEL.test(glob))) return null;
  return {
    host: `${globs.join(".")}${port}`,
    isGlob: true,
    matches(registry) {
      const actualName = splitPort(registry).name;
      const labels = actualName.split(".");
      return (
        labels.length === globs.length &&
        globs.every((glob, i) => matchesLabel(glob, labels[i] ?? "")) &&
        // Normalize the port exactly as for a key that names this host literally.
        canonicalRegistry(`${actualName}${port}`, isPlainHttp) === registry
      );
    },
  };
}

function matchesLabel(glob: string, label: string): boolean {
  const star = glob.indexOf("*");
  if (star === -1) return glob === label;
  return (
    label.length >= glob.length - 1 &&
    label.startsWith(glob.slice(0, star)) &&
    label.endsWith(glob.slice(star + 1))
  );
}

/** Uses the reference parser, so that keys and references are normalized identically. */
function canonicalRegistry(
  text: string,
  isPlainHttp: IsPlainHttp,
): string | null {
  // A bare name without a port would parse as a Docker Hub repository.
  const isBareName = !/[.:]/u.test(text) && text !== "localhost";
  const defaultPort = isPlainHttp(text) ? "80" : "443";
  const authority = isBareName ? `${text}:${defaultPort}` : text;
  const parsed = parseReference(`${authority}/x`, isPlainHttp);
  return parsed.kind === "ok" ? parsed.value.registry : null;
}

/** Splits `host:port`. The returned `port` includes its colon, or is "" if absent. */
function splitPort(text: string): { name: string; port: string } {
  const { name = "", port } = HOST_AND_PORT.exec(text)?.groups ?? {};
  return { name, port: port === undefined ? "" : `:${port}` };
}

function isUnder(path: string, repository: string): boolean {
  return path === "" || isRepositoryPrefix(path, repository);
}

function isMoreSpecific(a: DockerConfigKey, b: DockerConfigKey): boolean {
  if (a.path.length !== b.path.length) return a.path.length > b.path.length;
  if (a.isGlob !== b.isGlob) return b.isGlob;
  return a.isGlob && a.host.length > b.host.length;
}

function withoutTrailingSlashes(text: string): string {
  let end = text.length;
  while (text[end - 1] === "/") end -= 1;
  return text.slice(0, end);
}
