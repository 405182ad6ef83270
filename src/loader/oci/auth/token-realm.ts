import { isIP } from "node:net";
import { escaped } from "../../../common/errors.js";
import { parseUrl } from "../../../util/formats/url.js";
import type { Parsed } from "../../../common/ports.js";
import { isLoopbackHost } from "../../../util/formats/canonical-host.js";

/**
 * Registries whose token server is on another host, reached over https on the default port. Other
 * common registries, such as ghcr.io, quay.io, gcr.io, *.pkg.dev, *.azurecr.io, public.ecr.aws and
 * registry.redhat.io, issue their own tokens.
 */
const TOKEN_SERVERS: ReadonlyMap<string, string> = new Map([
  // https://distribution.github.io/distribution/spec/auth/token/
  ["index.docker.io", "auth.docker.io"],
  // https://gitlab.com/jwt/auth; see docs/spec/gitlab/ in GitLab's container registry
  ["registry.gitlab.com", "gitlab.com"],
  // https://api.digitalocean.com/v2/registry/auth
  ["registry.digitalocean.com", "api.digitalocean.com"],
  // The global endpoint. The patterns below match the regional ones.
  ["registry.aliyuncs.com", "dockerauth.cn-hangzhou.aliyuncs.com"],
]);

/** A regional or per-instance Alibaba Cloud registry. */
const ALIBABA_REGISTRY =
  /^(?:registry(?:-vpc|-internal)?\.(?<region>[a-z0-9-]+)|[a-z0-9-]+\.(?<instanceRegion>[a-z0-9-]+)(?:\.personal)?\.cr)\.aliyuncs\.com$/u;
/** Alibaba Cloud's token servers. Alibaba controls these hostnames in every region. */
const ALIBABA_TOKEN_SERVER =
  /^dockerauth(?:-ee)?(?:-vpc)?[.-](?<region>[a-z0-9-]+)\.aliyuncs\.com$/u;

type AllowsPlainHttp = (authority: string) => boolean;

/**
 * Validates that a challenge's realm may receive the registry's credential: it must be the
 * registry's own host and port, or its known token server. Otherwise a registry or a man in the
 * middle could have the credential sent to any host (CVE-2020-15157).
 * @param realm the `realm` of a Bearer challenge
 * @param registry normalized, as in an OciReference
 * @param tokenServers the operator's token servers by registry, each `host` or `host:port`
 */
export function admitRealm(
  realm: string,
  registry: string,
  allowsPlainHttp: AllowsPlainHttp,
  tokenServers: ReadonlyMap<string, string> = new Map(),
): Parsed<URL> {
  const url = parseRealm(realm, registry);
  if (url.kind === "error") return url;
  const { protocol, host } = url.value;
  const isKnownPair =
    TOKEN_SERVERS.get(registry) === host ||
    isAlibabaPair(registry, host) ||
    tokenServers.get(registry) === host;
  if (isRegistryUrl(url.value, registry, allowsPlainHttp)) return url;
  if (!isKnownPair) return unknownRealmError(registry, url.value);
  return protocol === "https:" ? url : plainHttpRealmError(registry, url.value);
}

/**
 * Like {@link admitRealm}, for an anonymous request. No secret is sent, so any https server with a
 * non-loopback hostname is accepted. Callers must not quote its responses, because it may be
 * reachable only from this machine.
 */
export function admitAnonymousRealm(
  realm: string,
  registry: string,
): Parsed<URL> {
  const url = parseRealm(realm, registry);
  if (url.kind === "error") return url;
  const { protocol, hostname } = url.value;
  const isRemoteHostname =
    !isLoopbackHost(hostname) &&
    !hostname.startsWith("[") &&
    isIP(hostname) === 0;
  return protocol === "https:" && isRemoteHostname
    ? url
    : unknownRealmError(registry, url.value);
}

/**
 * Whether a URL has the registry's own host and port and an allowed scheme, so that it may receive
 * the credential.
 */
export function isRegistryUrl(
  url: URL,
  registry: string,
  allowsPlainHttp: AllowsPlainHttp,
): boolean {
  const isPlain = allowsPlainHttp(registry);
  if (url.protocol !== "https:" && !isPlain) return false;
  // On loopback without TLS, a reference without a port means port 80.
  const isPort80 = isPlain && isLoopbackHost(registry);
  const authority = isPort80 ? `${registry}:80` : registry;
  return url.host === new URL(`${url.protocol}//${authority}`).host;
}

/** Whether the registry and the token server are Alibaba Cloud hosts of the same region. */
function isAlibabaPair(registry: string, host: string): boolean {
  const { region, instanceRegion } =
    ALIBABA_REGISTRY.exec(registry)?.groups ?? {};
  const registryRegion = region ?? instanceRegion;
  return (
    registryRegion !== undefined &&
    ALIBABA_TOKEN_SERVER.exec(host)?.groups?.["region"] === registryRegion
  );
}

function parseRealm(realm: string, registry: string): Parsed<URL> {
  const url = parseUrl(realm) ?? undefined;
  if (url === undefined || !/^https?:$/u.test(url.protocol)) {
    return error(
      `${registry} directs token requests to a realm that is not an http or https URL`,
    );
  }
  // Check the raw string for `#`, because an empty fragment does not appear in `url.hash`.
  if (url.username !== "" || url.password !== "" || realm.includes("#")) {
    return error(
      `${registry} directs token requests to ${serverOf(url)} by a URL with user info or a fragment`,
    );
  }
  return { kind: "ok", value: url };
}

function unknownRealmError(registry: string, url: URL) {
  if (url.protocol === "http:" && url.host === registry)
    return plainHttpRealmError(registry, url);
  return error(
    `${registry} directs token requests to ${serverOf(url)}, which is not known to be its token server (--registry-token-server)`,
  );
}

/**
 * The error for a realm with the correct host but an http scheme, typically because the server is
 * behind a TLS-terminating proxy.
 */
function plainHttpRealmError(registry: string, url: URL) {
  return error(
    `${registry} directs token requests to ${serverOf(url)}, expected "https:": a proxy in front of that server has to set X-Forwarded-Proto`,
  );
}

function serverOf({ protocol, host }: URL): string {
  return escaped(`${protocol}//${host}`, 200);
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
