import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  openSync,
  readSync,
  statSync,
} from "node:fs";
import path from "node:path";
import type { Clock, Parsed } from "../../../common/ports.js";
import { errnoOf } from "../../../common/errors.js";
import { fileStateKey } from "../../store/hash-file.js";
import type { IsPlainHttp } from "../../reference/registry-scheme.js";
import {
  type DockerConfig,
  MAX_CONFIG_BYTES,
  parseDockerConfig,
} from "./docker-config.js";

/** The runtime's own Docker config. */
export interface DockerConfigFile {
  /**
   * Returns the current config, or null if the file does not exist. Checks for changes at most once
   * a second.
   */
  current(): Parsed<DockerConfig | null>;
}

const CHECK_INTERVAL_MS = 1_000;
/** O_NONBLOCK prevents blocking on a FIFO without a writer. */
const OPEN_FLAGS =
  constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY;

const ABSENT = { kind: "ok", value: null } as const;

/**
 * The path of Docker's `config.json`: in `$DOCKER_CONFIG`, or else in `$HOME/.docker`. Null if
 * neither variable is set.
 */
export function dockerConfigFileOf(
  env: Readonly<Record<string, string | undefined>>,
): string | null {
  const dir = env["DOCKER_CONFIG"] ?? "";
  if (dir !== "") return path.join(dir, "config.json");
  const home = env["HOME"] ?? "";
  return home === "" ? null : path.join(home, ".docker", "config.json");
}

/** Docker's `config.json`, or the `auth.json` of podman, buildah and skopeo. */
export type CredentialFileKind = "docker" | "containers";

/** A file in Docker's format that may contain the runtime's credentials. */
export interface CredentialFileLocation {
  readonly kind: CredentialFileKind;
  readonly filePath: string;
}

/**
 * Lists the runtime's credential files in search order: the Docker config, then the files of
 * containers-auth.json(5).
 * @param options.dockerConfigFile the result of {@link dockerConfigFileOf}
 */
export function credentialFileLocations({
  dockerConfigFile,
  env,
}: {
  readonly dockerConfigFile: string | null;
  readonly env: Readonly<Record<string, string | undefined>>;
}): readonly CredentialFileLocation[] {
  const docker = dockerConfigFile === null ? [] : [dockerConfigFile];
  return [
    ...docker.map((filePath) => ({ kind: "docker" as const, filePath })),
    ...authFilesOf(env).map((filePath) => ({
      kind: "containers" as const,
      filePath,
    })),
  ];
}

/** Used by root when XDG_RUNTIME_DIR is unset, as under sudo and in containers. */
const ROOT_AUTH_FILE = "/run/containers/0/auth.json";

function authFilesOf(
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  const explicitFile = env["REGISTRY_AUTH_FILE"] ?? "";
  if (explicitFile !== "") return [explicitFile];
  const runtimeDir = env["XDG_RUNTIME_DIR"] ?? "";
  const home = env["HOME"] ?? "";
  const ownConfigDir = home === "" ? "" : path.join(home, ".config");
  const configDir = env["XDG_CONFIG_HOME"] ?? "";
  const files = [runtimeDir, configDir === "" ? ownConfigDir : configDir]
    .filter((dir) => dir !== "")
    .map((dir) => path.join(dir, "containers", "auth.json"));
  const usesRootDefault = runtimeDir === "" && process.getuid?.() === 0;
  return usesRootDefault ? [ROOT_AUTH_FILE, ...files] : files;
}

/** An I/O error. The content is unknown, so the next check reads the file again. */
interface ReadFailure {
  readonly kind: "read-failed";
  readonly message: string;
}

/**
 * Loads the file on first use and reloads it when it changes. While it is unreadable, the last
 * version stays in effect. Error messages never quote the file.
 * @param filePath null behaves like a missing file
 * @param onCheck receives the read error while the config is stale, and otherwise null
 */
export function createDockerConfigFile(
  filePath: string | null,
  isPlainHttp: IsPlainHttp,
  clock: Clock,
  onCheck: (reason: string | null) => void,
): DockerConfigFile {
  if (filePath === null) return { current: () => ABSENT };
  let nextCheckAtMs = -Infinity;
  let state: string | null = null;
  let config: Parsed<DockerConfig | null> = ABSENT;

  const refresh = (): string | null => {
    const currentState = stateOf(filePath);
    // If stat failed, the state is null and the read is always attempted.
    if (currentState !== null && currentState === state) return null;
    const found = read(filePath, isPlainHttp);
    if (found.kind !== "read-failed") {
      state = currentState;
      config = found;
      return null;
    }
    if (state !== null) return found.message;
    config = { kind: "error", message: found.message };
    return null;
  };

  return {
    current() {
      // Synchronous on purpose: a stat takes microseconds, and reads are rare.
      if (clock.monotonicMs() < nextCheckAtMs) return config;
      nextCheckAtMs = clock.monotonicMs() + CHECK_INTERVAL_MS;
      onCheck(refresh());
      return config;
    },
  };
}

function stateOf(filePath: string): string | null {
  try {
    return fileStateKey(statSync(filePath, { bigint: true }));
  } catch {
    return null;
  }
}

function read(
  filePath: string,
  isPlainHttp: IsPlainHttp,
): Parsed<DockerConfig | null> | ReadFailure {
  try {
    const descriptor = openSync(filePath, OPEN_FLAGS);
    try {
      return readOpen(descriptor, isPlainHttp);
    } finally {
      closeSync(descriptor);
    }
  } catch (thrown) {
    const errno = errnoOf(thrown);
    return errno === "ENOENT" || errno === "ENOTDIR"
      ? ABSENT
      : { kind: "read-failed", message: `it cannot be read (${errno})` };
  }
}

function readOpen(
  descriptor: number,
  isPlainHttp: IsPlainHttp,
): Parsed<DockerConfig> {
  const stats: BigIntStats = fstatSync(descriptor, { bigint: true });
  if (!stats.isFile())
    return { kind: "error", message: "it is not a regular file" };
  // Read one byte past the limit, so that the parser detects an oversized file.
  const buffer = Buffer.alloc(MAX_CONFIG_BYTES + 1);
  let length = 0;
  for (;;) {
    const count = readSync(
      descriptor,
      buffer,
      length,
      buffer.length - length,
      null,
    );
    length += count;
    if (count === 0 || length === buffer.length) break;
  }
  return parseDockerConfig(buffer.subarray(0, length), isPlainHttp);
}
