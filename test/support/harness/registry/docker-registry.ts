import { readFileSync, writeFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { createCertificateMaker } from "../crossplane-certificates.js";
import {
  readLog,
  requestsIn,
  waitForRequests,
  type LoggedRequest,
} from "./docker-registry-log.js";
import {
  startRegistryProcess,
  type RegistryProcess,
} from "./docker-registry-process.js";
import { freePort } from "../free-port.js";
import { missingTool } from "../../tools.js";

/** The only login that a registry with `auth` accepts. */
export const DOCKER_REGISTRY_LOGIN = {
  username: "tester",
  password: "hunter2-registry",
} as const;

// The registry accepts only bcrypt, which neither Node nor OpenSSL implements.
const HTPASSWD =
  "tester:$2b$04$GP/Guf/jLdzaz4NiDXepL.KvJsAwHfuU7lKhRAkm68Iu5fC947WGK\n";

export interface DockerRegistryOptions {
  /** Requires this login for every request. Default: no authentication. */
  readonly auth?: typeof DOCKER_REGISTRY_LOGIN;
  /** Serves a certificate for localhost from a new CA; needs openssl. Default: false. */
  readonly tls?: boolean;
  /** An existing directory, which is not removed. Default: a temporary directory. */
  readonly storageDir?: string;
  /** Default: a free port. */
  readonly port?: number;
}

/** Debian's docker-registry (CNCF Distribution), running as a child process. */
export interface DockerRegistry {
  /** `127.0.0.1:<port>`, or with TLS `localhost:<port>`. */
  readonly authority: string;
  readonly port: number;
  readonly storageDir: string;
  /** The CA certificate's path and content; null for plain HTTP. */
  readonly caFile: string | null;
  readonly caPem: string | null;
  /** All requests since the first start, in order of completion. Waits for those in flight. */
  requests(): Promise<readonly LoggedRequest[]>;
  /** Kills the registry, and removes its files unless `keepFiles` is set. */
  stop(options?: { readonly keepFiles: boolean }): Promise<void>;
  /** Restarts the registry on the same port with the same files. */
  restart(): Promise<void>;
}

/** Whether docker-registry is installed. Always true in CI; see {@link missingTool}. */
export function haveDockerRegistry(): boolean {
  return !missingTool("docker-registry");
}

/** Starts a registry on 127.0.0.1, and waits until it listens. */
export async function startDockerRegistry(
  options: DockerRegistryOptions = {},
): Promise<DockerRegistry> {
  const dir = await mkdtemp(join(tmpdir(), "docker-registry-"));
  const storageDir = options.storageDir ?? join(dir, "storage");
  const logFile = join(dir, "log");
  writeFileSync(logFile, "");
  const certificates = options.tls === true ? createCertificates() : null;
  const auth = options.auth === undefined ? null : htpasswdIn(dir);
  let running: RegistryProcess | null = null;

  async function start(port: number): Promise<number> {
    const configFile = join(dir, "config.json");
    const config = {
      version: 0.1,
      log: { level: "debug", formatter: "json" },
      storage: { filesystem: { rootdirectory: storageDir } },
      http: {
        addr: `127.0.0.1:${port}`,
        secret: "of uploads",
        ...(certificates && { tls: certificates.tls }),
      },
      ...(auth && { auth }),
    };
    writeFileSync(configFile, JSON.stringify(config));
    running = await startRegistryProcess(configFile, logFile);
    return running.port;
  }

  async function kill(): Promise<void> {
    await running?.kill();
    running = null;
  }

  async function removeFiles(): Promise<void> {
    certificates?.remove();
    await rm(dir, { recursive: true, force: true });
  }

  const port = await start(options.port ?? (await freePort())).catch(
    async (error: unknown) => {
      await removeFiles();
      throw error;
    },
  );
  return {
    authority: `${certificates === null ? "127.0.0.1" : "localhost"}:${port}`,
    port,
    storageDir,
    caFile: certificates?.caFile ?? null,
    caPem: certificates?.caPem ?? null,
    async requests() {
      // Skip earlier processes: their requests in flight never complete.
      const since = running?.logStart ?? Infinity;
      await waitForRequests(() => readLog(logFile, since));
      return requestsIn(readLog(logFile));
    },
    async stop({ keepFiles } = { keepFiles: false }) {
      await kill();
      if (!keepFiles) await removeFiles();
    },
    async restart() {
      await kill();
      await start(port);
    },
  };
}

function htpasswdIn(dir: string) {
  const path = join(dir, "htpasswd");
  writeFileSync(path, HTPASSWD);
  return { htpasswd: { realm: "docker-registry", path } };
}

function createCertificates() {
  const maker = createCertificateMaker();
  const caFile = maker.authority("authority");
  const { cert, key } = maker.leaf({
    name: "registry",
    authority: "authority",
    usage: "serverAuth",
    subject: "/CN=localhost",
  });
  return {
    caFile,
    caPem: readFileSync(caFile, "utf8"),
    tls: { certificate: cert, key },
    remove: () => maker.remove(),
  };
}
