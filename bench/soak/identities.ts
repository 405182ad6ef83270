import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { runGrpcGo } from "../grpc-go-client.js";
import type { MountFiles } from "./mount.js";

/** A CA with a server and a client certificate, in Crossplane's format. */
export interface Identity {
  /** The files of the function's TLS Secret. */
  readonly secret: MountFiles;
  /** Paths of the client's PEM files. */
  readonly client: {
    readonly ca: string;
    readonly cert: string;
    readonly key: string;
  };
}

/** The hostname in both server certificates. */
export const SERVER_NAME = "function-wasm.crossplane-system";

/**
 * Creates two identities with different CAs. Both trust both CAs, as during a CA rotation, so every
 * combination of server and client must connect.
 */
export async function createIdentities(
  binary: string,
  dir: string,
): Promise<readonly [Identity, Identity]> {
  const [old, next] = [join(dir, "old"), join(dir, "new")];
  await mkdir(dir);
  for (const out of [old, next]) {
    const args = ["certs", "--out", out, "--server-name", SERVER_NAME];
    await runGrpcGo(binary, args);
  }
  const ca = join(dir, "ca.crt");
  const authorities = await Promise.all(
    [old, next].map((set) => readFile(join(set, "client", "ca.crt"), "utf8")),
  );
  await writeFile(ca, authorities.join(""));
  return [await identity(old, ca), await identity(next, ca)];
}

async function identity(set: string, ca: string): Promise<Identity> {
  return {
    secret: {
      "tls.crt": await readFile(join(set, "server", "tls.crt")),
      "tls.key": await readFile(join(set, "server", "tls.key")),
      "ca.crt": await readFile(ca),
    },
    client: {
      ca,
      cert: join(set, "client", "tls.crt"),
      key: join(set, "client", "tls.key"),
    },
  };
}
