import type { Parsed, RequestScope } from "../../../common/ports.js";
import { type LoaderError, refuse, withDetail } from "../../error.js";
import type { CredentialHelpers } from "./credential-helpers.js";
import type { Credential } from "./credential.js";
import type {
  CredentialFileKind,
  DockerConfigFile,
} from "./docker-config-file.js";
import { mostSpecific } from "./docker-config-key.js";
import {
  type AuthEntry,
  type DockerConfig,
  disablesHelper,
} from "./docker-config.js";

export interface CredentialFile {
  readonly kind: CredentialFileKind;
  readonly filePath: string;
  readonly file: DockerConfigFile;
}

export interface RuntimeCredentialsOptions {
  /** In search order. The first file with a secret for the registry wins. */
  readonly files: readonly CredentialFile[];
  readonly helpers: CredentialHelpers;
  readonly warnOnce: WarnOnce;
}

/** Logs each distinct warning once. */
export type WarnOnce = (
  fields: Readonly<Record<string, string>>,
  message: string,
) => void;

/** Looks up a repository in the runtime's credential files. Returns null for anonymous access. */
export type RuntimeCredentialFor = (
  registry: string,
  repository: string,
  scope: RequestScope,
) => Promise<Credential | null>;

/**
 * The names of the credential files in error messages. Their paths must not be revealed to a step's
 * author.
 */
const FILE_LABELS: Readonly<Record<CredentialFileKind, string>> = {
  docker: "the runtime's Docker config (DOCKER_CONFIG)",
  containers: "the runtime's auth.json (REGISTRY_AUTH_FILE)",
};
/** The server URL under which Docker clients store Docker Hub credentials. */
const DOCKER_HUB_URL = "https://index.docker.io/v1/";

/**
 * Creates the lookup for the runtime's credentials. It runs the helper that Docker would run: the
 * registry's `credHelpers` entry, or else `credsStore`. It falls back to `auths` if there is no
 * helper or the helper has no credential. Docker reads `auths` only if there is no helper, but a
 * configured secret should not be silently ignored.
 *
 * The returned function throws LoaderError pull-credential-invalid, resolve-cancelled or
 * still-resolving.
 */
export function createRuntimeCredentials({
  files,
  helpers,
  warnOnce,
}: RuntimeCredentialsOptions): RuntimeCredentialFor {
  return async (registry, repository, scope) => {
    let emptyKey: string | null = null;
    for (const credentialFile of files) {
      const found = await searchFile(
        credentialFile,
        registry,
        repository,
        scope,
      );
      if (found?.kind === "credential") return found.credential;
      if (found !== null) emptyKey ??= found.key.text;
    }
    if (emptyKey !== null)
      warnOnce(
        { key: emptyKey },
        "a Docker config entry has no secret, pulling anonymously",
      );
    return null;
  };

  async function searchFile(
    { kind, filePath, file }: CredentialFile,
    registry: string,
    repository: string,
    scope: RequestScope,
  ): Promise<Found | null> {
    const invalidConfigError = (reason: string): LoaderError =>
      refuse(
        "pull-credential-invalid",
        `${registry}: ${FILE_LABELS[kind]}: ${reason}`,
      );
    const config = file.current();
    if (config.kind === "error") {
      if (kind === "docker") throw invalidConfigError(config.message);
      // Skip the file instead of failing. It may belong to another user, because XDG_RUNTIME_DIR
      // survives a user switch.
      warnOnce(
        { file: filePath, reason: config.message },
        "skipping an unreadable credential file",
      );
      return null;
    }
    if (config.value === null) return null;
    const entry = mostSpecific(config.value.auths, registry, repository);
    const fromAuths = (): Found | null => {
      if (entry?.kind !== "problem") return entry;
      throw invalidConfigError(
        `the entry for ${entry.key.text} cannot be used: ${entry.problem}`,
      );
    };
    const helper = helperFor(config.value, registry, repository);
    if (helper === null) return fromAuths();

    if (helper.name.kind === "error")
      throw invalidConfigError(helper.name.message);
    const name = helper.name.value;
    const result = await helpers.get(name, serverUrlOf(registry), scope);
    switch (result.kind) {
      case "credential":
        // A store holds whichever account last logged in, so only the secret identifies it.
        return helper.isStore
          ? result
          : { ...result, credential: { ...result.credential, helper: name } };
      case "none":
        return fromAuths();
      case "missing":
        if (!helper.isStore || hasSecretInStore(entry))
          throw invalidConfigError(result.message);
        warnOnce({ helper: name }, "the Docker config's credsStore is missing");
        return fromAuths();
      case "failed":
        throw withDetail(
          invalidConfigError(result.message),
          result.detail ?? "",
        );
    }
  }
}

/** A credential, or a matching entry without a secret. */
type Found =
  | { readonly kind: "credential"; readonly credential: Credential }
  | Extract<AuthEntry, { readonly kind: "empty" }>;

function helperFor(
  { credHelpers, credsStore }: DockerConfig,
  registry: string,
  repository: string,
): { readonly name: Parsed<string>; readonly isStore: boolean } | null {
  const entry = mostSpecific(credHelpers, registry, repository);
  if (entry !== null)
    return disablesHelper(entry) ? null : { name: entry.name, isStore: false };
  if (credsStore === null) return null;
  return { name: { kind: "ok", value: credsStore }, isStore: true };
}

/**
 * Whether `credsStore` is known to hold the secret. `docker login` leaves an empty `auths` entry
 * when it saves the secret there. Without that entry, a missing store is not an error: a config
 * copied from another machine, whose store is not installed here, must not block pulls of public
 * modules.
 */
function hasSecretInStore(entry: AuthEntry | null): boolean {
  return entry?.kind === "empty";
}

export function serverUrlOf(registry: string): string {
  return registry === "index.docker.io" ? DOCKER_HUB_URL : registry;
}
