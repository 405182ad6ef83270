import { quoted } from "../common/errors.js";
import type { SourceParsers } from "../common/ports.js";
import { ConfigError } from "../config/config.js";
import { isRepositoryPrefix } from "../util/formats/repository-prefix.js";
import type { Settings } from "./settings.js";

/** Completes a prefix to a reference. It has two parts, or Docker Hub's `library/` would be added. */
const SUFFIX = "/a/a";
/** A reference without a registry means Docker Hub, where a third party may own the intended name. */
const REGISTRY = /^(?:[^/]*[.:]|localhost(?:\/|$))/iu;
/** Registries on which anyone can create a repository. The hosts are canonical. */
const PUBLIC_REGISTRIES = [
  /^(?:index\.docker|ghcr|quay)\.io$/u,
  /^xpkg\.(?:crossplane|upbound)\.io$/u,
  /^(?:[a-z]+\.)?gcr\.io$/u,
  /^[a-z0-9-]+-docker\.pkg\.dev$/u,
  /^registry\.(?:gitlab|digitalocean|hub\.docker)\.com$/u,
  /^(?:public\.ecr\.aws|codeberg\.org|ttl\.sh)$/u,
];

/**
 * Returns the entries of `--own-repository`, in the canonical form of a module's repository.
 * @throws ConfigError flag-invalid
 */
export function readOwnRepositories(
  { origin, ownRepositories, registryMirrors }: Settings,
  parsers: SourceParsers,
): readonly string[] {
  const refuse = (reason: string) =>
    new ConfigError(
      "flag-invalid",
      `--own-repository${origin("own-repository")}: ${reason}`,
    );

  function canonical(text: string): string {
    const ref = parsers.parseReference(text.replace(/\/$/u, "") + SUFFIX);
    if (ref.kind === "ok" && REGISTRY.test(text))
      return ref.value.location.slice(0, -SUFFIX.length);
    // The text before "@" may be a password.
    const found = text.includes("@") ? 'a value with "@"' : quoted(text);
    throw refuse(
      `expected a registry and a lower-case path, such as ghcr.io/example-org, without a scheme, wildcard, tag or digest, got ${found}`,
    );
  }

  return ownRepositories.map((text) => {
    const own = canonical(text);
    const [host = "", ...path] = own.split("/");
    const ownMirror = registryMirrors.get(host);
    const copy = ownMirror && canonical([ownMirror, ...path].join("/"));
    for (const [registry, location] of registryMirrors) {
      const mirror = canonical(location);
      if (isRepositoryPrefix(own, mirror))
        throw refuse(
          `${quoted(text)} includes the --registry-mirror of ${registry}, which serves other people's modules; expected a path that holds only your own`,
        );
      if (registry === host || copy === undefined) continue;
      if (isRepositoryPrefix(mirror, copy) || isRepositoryPrefix(copy, mirror))
        throw refuse(
          `${quoted(text)} is pulled from ${copy}, where --registry-mirror also serves the modules of ${registry}; expected a separate mirror path for each registry`,
        );
    }
    return own;
  });
}

/** Warns about each canonical entry that is a whole public registry. */
export function ownRepositoryWarnings(entries: readonly string[]): string[] {
  return entries
    .filter((entry) => PUBLIC_REGISTRIES.some((host) => host.test(entry)))
    .map(
      (host) =>
        `${quoted(host)} is a public registry, so anyone's module there is compiled with the less safe Winch: add your own path, such as ${host}/example-org`,
    );
}
