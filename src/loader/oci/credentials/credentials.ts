import { LRUCache } from "lru-cache";
import type {
  Clock,
  Logger,
  Parsed,
  RequestScope,
} from "../../../common/ports.js";
import { refuse } from "../../error.js";
import {
  createIsPlainHttp,
  type SchemeOptions,
} from "../../reference/registry-scheme.js";
import { createCredentialHelpers } from "./credential-helpers.js";
import type { Credential, StepCredential } from "./credential.js";
import {
  createDockerConfigFile,
  credentialFileLocations,
} from "./docker-config-file.js";
import { partsDigest } from "../images/parts-digest.js";
import { createLogOnce } from "../../../util/log-once.js";
import {
  createRuntimeCredentials,
  serverUrlOf,
  type WarnOnce,
} from "./runtime-credentials.js";
import { readStepCredential } from "./step-credential.js";

/** Looks up pull credentials. */
export interface Credentials {
  /**
   * Returns the credential for a normalized registry and repository, or null for anonymous access.
   * If `step` is given, only that credential is used; otherwise the runtime's credential files are
   * searched.
   * @throws LoaderError pull-credential-invalid, resolve-cancelled, still-resolving
   */
  credentialFor(
    registry: string,
    repository: string,
    step: StepCredential | null,
    scope: RequestScope,
  ): Promise<Credential | null>;
  /** Reports that the registry refused the runtime's credential, so that its helper runs again. */
  markRefused(registry: string): void;
}

/** The inherited plain-HTTP options determine each registry's default port. */
export interface CredentialsOptions extends Pick<
  SchemeOptions,
  "insecureHosts" | "registryCas"
> {
  /** The result of `dockerConfigFileOf`; null if there is none. */
  readonly dockerConfigFile: string | null;
  /**
   * The environment that is used to locate further credential files. It is also passed to
   * credential helpers and supplies their PATH.
   */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives `error` while the previous version of any credential file stays in effect. */
  readonly onReload?: (result: "ok" | "error") => void;
}

const MAX_STEP_CREDENTIALS = 500;

/** Caches parsed credentials. Holds no resources that need closing. */
export function createCredentials(options: CredentialsOptions): Credentials {
  const { clock, env, logger } = options;
  const isPlainHttp = createIsPlainHttp(options);
  const logOnce = createLogOnce();
  const warnOnce: WarnOnce = (fields, message) => {
    if (logOnce.shouldLog(JSON.stringify([message, fields])))
      logger.warn(fields, message);
  };
  const helpers = createCredentialHelpers(env, clock);
  const runtimeCredentialFor = createRuntimeCredentials({
    files: credentialFileLocations(options).map(({ kind, filePath }) => ({
      kind,
      filePath,
      file: createDockerConfigFile(filePath, isPlainHttp, clock, (reason) =>
        recordCheck(filePath, reason),
      ),
    })),
    helpers,
    warnOnce,
  });
  const stepCache = new LRUCache<string, Parsed<Credential | null>>({
    max: MAX_STEP_CREDENTIALS,
  });

  const staleFiles = new Set<string>();

  function recordCheck(file: string, reason: string | null): void {
    if (reason === null) {
      staleFiles.delete(file);
    } else {
      staleFiles.add(file);
      warnOnce(
        { file, reason },
        "cannot read the Docker config; keeping the previous version",
      );
    }
    options.onReload?.(staleFiles.size === 0 ? "ok" : "error");
  }

  function stepCredentialFor(
    step: StepCredential,
    registry: string,
    repository: string,
  ): Credential | null {
    const key = keyOf(step, registry, repository);
    const parsed = stepCache.get(key) ?? read(key, step, registry, repository);
    if (parsed.kind === "error")
      throw refuse("pull-credential-invalid", parsed.message);
    if (parsed.value === null) {
      warnOnce(
        { registry, credential: step.name },
        "a step credential has no secret for its registry, pulling anonymously",
      );
    }
    return parsed.value;
  }

  function read(
    key: string,
    step: StepCredential,
    registry: string,
    repository: string,
  ): Parsed<Credential | null> {
    const parsed = readStepCredential(step, registry, repository, isPlainHttp);
    stepCache.set(key, parsed);
    return parsed;
  }

  return {
    async credentialFor(registry, repository, step, scope) {
      return step === null
        ? await runtimeCredentialFor(registry, repository, scope)
        : stepCredentialFor(step, registry, repository);
    },
    markRefused: (registry) => helpers.markRefused(serverUrlOf(registry)),
  };
}

/** Hashes every input, so that a step never gets another step's cached credential. */
function keyOf(
  step: StepCredential,
  registry: string,
  repository: string,
): string {
  const data = [...step.data].flat();
  return partsDigest([step.name, registry, repository, ...data]);
}
