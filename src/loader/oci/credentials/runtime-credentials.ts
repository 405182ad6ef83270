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
  isNoHelper,
} from "./docker-config.js";

/** A file with credentials, and whose it is. */
export interface CredentialFile {
  readonly kind: CredentialFileKind;
  readonly filePath: string;
  readonly file: DockerConfigFile;
}

/** What the credentials of the runtime are found with. */
export interface RuntimeCredentialsOptions {
  /** The first one that has a secret for a registry counts. */
  readonly files: readonly CredentialFile[];
  readonly helpers: CredentialHelpers;
  readonly warnOnce: WarnOnce;
}

/** Logs a warning, the same one only once. */
export type WarnOnce = (
  fields: Readonly<Record<string, string>>,
  message: string,
) => void;

/** Finds what the runtime's own files have for a repository; null = anonymous. */
export type RuntimeCredentialFor = (
  registry: string,
  repository: string,
  scope: RequestScope,
) => Promise<Credential | null>;

/** What a message calls the files, whose paths are no business of a step's author. */
const NAMES: Readonly<Record<CredentialFileKind, string>> = {
  docker: "the runtime's Docker config (DOCKER_CONFIG)",
  containers: "the runtime's auth.json (REGISTRY_AUTH_FILE)",
};
/** What Docker's clients call Docker Hub. */
const DOCKER_HUB_URL = "https://index.docker.io/v1/";

/**
 * Asks the one helper that Docker would ask: that of `credHelpers` for the registry, else
 * `credsStore`. When it has nothing, or there is none, the entry of `auths` counts, which Docker
 * reads in the second case only: a secret that is there must not be passed over in silence.
 *
 * What it returns throws LoaderError pull-credential-invalid, resolve-cancelled, still-resolving.
 */
export function createRuntimeCredentials({
  files,
  helpers,
  warnOnce,
}: RuntimeCredentialsOptions): RuntimeCredentialFor {
  return async (registry, repository, scope) => {
    let emptyKey: string | null = null;
    for (const from of files) {
      const found = await lookInto(from, registry, repository, scope);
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

  async function lookInto(
    { kind, filePath, file }: CredentialFile,
    registry: string,
    repository: string,
    scope: RequestScope,
  ): Promise<Found | null> {
    const unusable = (reason: string): LoaderError =>
      refuse(
        "pull-credential-invalid",
        `${registry}: ${NAMES[kind]}: ${reason}`,
      );
    const config = file.current();
    if (config.kind === "error") {
      if (kind === "docker") throw unusable(config.message);
      // It may be another user's: XDG_RUNTIME_DIR outlives a change of users.
      warnOnce(
        { file: filePath, reason: config.message },
        "a file with credentials cannot be read and is passed over",
      );
      return null;
    }
    if (config.value === null) return null;
    const entry = mostSpecific(config.value.auths, registry, repository);
    const ofEntry = (): Found | null => {
      if (entry?.kind !== "problem") return entry;
      throw unusable(
        `the entry for ${entry.key.text} cannot be used: ${entry.problem}`,
      );
    };
    const helper = helperFor(config.value, registry, repository);
    if (helper === null) return ofEntry();

    if (helper.name.kind === "error") throw unusable(helper.name.message);
    const name = helper.name.value;
    const answer = await helpers.ask(name, serverUrlOf(registry), scope);
    switch (answer.kind) {
      case "credential":
        return answer;
      case "none":
        return ofEntry();
      case "missing":
        if (!helper.isStore || hasSecretInStore(entry))
          throw unusable(answer.message);
        warnOnce({ helper: name }, "the Docker config's credsStore is missing");
        return ofEntry();
      case "failed":
        throw withDetail(unusable(answer.message), answer.detail ?? "");
    }
  }
}

/** A secret, or an entry without one. */
type Found =
  | { readonly kind: "credential"; readonly credential: Credential }
  | Extract<AuthEntry, { readonly kind: "empty" }>;

function helperFor(
  { credHelpers, credsStore }: DockerConfig,
  registry: string,
  repository: string,
): { readonly name: Parsed<string>; readonly isStore: boolean } | null {
  const own = mostSpecific(credHelpers, registry, repository);
  if (own !== null)
    return isNoHelper(own) ? null : { name: own.name, isStore: false };
  if (credsStore === null) return null;
  return { name: { kind: "ok", value: credsStore }, isStore: true };
}

/**
 * `docker login` leaves an entry without a secret when the secret went into the store. Without any
 * entry nothing says that the store had one, and a config that came from another machine, whose
 * store it names, must not keep public modules from being pulled.
 */
function hasSecretInStore(entry: AuthEntry | null): boolean {
  return entry?.kind === "empty";
}

function serverUrlOf(registry: string): string {
  return registry === "index.docker.io" ? DOCKER_HUB_URL : registry;
}
