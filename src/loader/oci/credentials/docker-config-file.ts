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
  /** What it says now; null = there is no such file. Looks at the file at most once a second. */
  current(): Parsed<DockerConfig | null>;
}

const LOOK_EVERY_MS = 1_000;
/** Never waits for a FIFO's writer. */
const OPEN_FLAGS =
  constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY;

const ABSENT = { kind: "ok", value: null } as const;

/**
 * Where Docker's clients have their config: `config.json` in `$DOCKER_CONFIG`, else in
 * `$HOME/.docker`; null when neither is set.
 */
export function dockerConfigFileOf(
  env: Readonly<Record<string, string | undefined>>,
): string | null {
  const dir = env["DOCKER_CONFIG"] ?? "";
  if (dir !== "") return path.join(dir, "config.json");
  const home = env["HOME"] ?? "";
  return home === "" ? null : path.join(home, ".docker", "config.json");
}

/** Docker's own, or the one of podman, buildah and skopeo. */
export type CredentialFileKind = "docker" | "containers";

/** A file that may have the runtime's credentials, in Docker's format. */
export interface CredentialPlace {
  readonly kind: CredentialFileKind;
  readonly filePath: string;
}

/**
 * Where the runtime's credentials may be, in the order in which they are looked for: the Docker config,
 * and what containers-auth.json(5) names.
 * @param options.dockerConfigFile as {@link dockerConfigFileOf} gives it
 */
export function credentialPlaces({
  dockerConfigFile,
  env,
}: {
  readonly dockerConfigFile: string | null;
  readonly env: Readonly<Record<string, string | undefined>>;
}): readonly CredentialPlace[] {
  const docker = dockerConfigFile === null ? [] : [dockerConfigFile];
  return [
    ...docker.map((filePath) => ({ kind: "docker" as const, filePath })),
    ...authFilesOf(env).map((filePath) => ({
      kind: "containers" as const,
      filePath,
    })),
  ];
}

/** Of root without an XDG_RUNTIME_DIR, as with sudo and in containers. */
const ROOT_AUTH_FILE = "/run/containers/0/auth.json";

function authFilesOf(
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  const named = env["REGISTRY_AUTH_FILE"] ?? "";
  if (named !== "") return [named];
  const runtimeDir = env["XDG_RUNTIME_DIR"] ?? "";
  const home = env["HOME"] ?? "";
  const ownConfigDir = home === "" ? "" : path.join(home, ".config");
  const configDir = env["XDG_CONFIG_HOME"] ?? "";
  const files = [runtimeDir, configDir === "" ? ownConfigDir : configDir]
    .filter((dir) => dir !== "")
    .map((dir) => path.join(dir, "containers", "auth.json"));
  const isRootAlone = runtimeDir === "" && process.getuid?.() === 0;
  return isRootAlone ? [ROOT_AUTH_FILE, ...files] : files;
}

/** Nothing is known of what is in the file: the next look may find out. */
interface Unread {
  readonly kind: "unread";
  readonly message: string;
}

/**
 * Reads the file when it is first asked for, and again when it has become another one. While it cannot
 * be read, what it last said counts. A message repeats nothing of it.
 * @param filePath null = as if there were none
 * @param warn hears that there is something newer that cannot be read
 */
export function createDockerConfigFile(
  filePath: string | null,
  isPlainHttp: IsPlainHttp,
  clock: Clock,
  warn: (reason: string) => void,
): DockerConfigFile {
  if (filePath === null) return { current: () => ABSENT };
  let lookAgainAtMs = -Infinity;
  let state: string | null = null;
  let config: Parsed<DockerConfig | null> = ABSENT;
  return {
    current() {
      // Synchronous on purpose: a look costs microseconds, and a read is rare.
      if (clock.monotonicMs() < lookAgainAtMs) return config;
      lookAgainAtMs = clock.monotonicMs() + LOOK_EVERY_MS;
      const now = stateOf(filePath);
      // What cannot be looked at has no state, and is tried again.
      if (now !== null && now === state) return config;
      const found = read(filePath, isPlainHttp);
      if (found.kind !== "unread") {
        state = now;
        config = found;
      } else if (state === null) {
        config = { kind: "error", message: found.message };
      } else warn(found.message);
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
): Parsed<DockerConfig | null> | Unread {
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
      : { kind: "unread", message: `it cannot be read (${errno})` };
  }
}

function readOpen(
  descriptor: number,
  isPlainHttp: IsPlainHttp,
): Parsed<DockerConfig> {
  const stats: BigIntStats = fstatSync(descriptor, { bigint: true });
  if (!stats.isFile())
    return { kind: "error", message: "it is not a regular file" };
  // One more than is allowed, so that the parser sees that there is more.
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
