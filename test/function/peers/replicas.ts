/** Test helpers: real replicas with a registry, and scripted peers that hold the PSK. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readdirSync, writeFileSync } from "node:fs";
import type { RequestListener, ServerResponse } from "node:http";
import { createServer, type ServerOptions } from "node:https";
import type { Server, Socket } from "node:net";
import { join } from "node:path";

import { afterEach, beforeEach, onTestFinished } from "vitest";

import { customSection } from "../../../bench/guests.js";
import { peerKey, TLS_OPTIONS } from "../../../src/function/peers/protocol.js";
import { freePort } from "../../support/harness/free-port.js";
import { guest } from "../../support/guests.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { type Program, usePrograms } from "../../support/harness/programs.js";

export const HELLO = ["hello world"];
export const FAILED = "cannot copy compiled code from a peer";
export const FINISHED = "finished copying compiled code from peers";
export const UNUSED_FINISHED = "finished copying unused modules from peers";

const ARTIFACT_KEY = randomBytes(32);
export const PSK = peerKey(ARTIFACT_KEY, "");

export interface Replica extends Program {
  /** `host:port` of `--peer-address`. */
  readonly peer: string;
  /** The replica's directory of compiled code. */
  readonly codeDir: string;
}

export function useReplicas() {
  const programs = usePrograms("test", [PSK.toString("hex")]);
  let registry: Awaited<ReturnType<typeof startScriptedRegistry>>;
  let count = 0;
  beforeEach(async () => {
    registry = await startScriptedRegistry();
    writeFileSync(join(programs.dir(), "key"), ARTIFACT_KEY);
  });
  afterEach(() => registry.stop());

  /** Starts a replica without waiting until it is ready. */
  async function launch(
    flags: readonly string[] = [],
    env: readonly string[] = [],
    cacheDir = join(programs.dir(), `replica-${(count += 1)}`),
  ): Promise<Replica> {
    const program = await programs.start(
      [
        "--cache-dir",
        cacheDir,
        "--peer-address",
        ":0",
        "--artifact-key-file",
        join(programs.dir(), "key"),
        ...flags,
      ],
      ["env", ...env],
    );
    const [hash = ""] = readdirSync(join(cacheDir, "compiled"));
    return {
      ...program,
      peer: String((await program.logged("listening"))["peerAddress"]),
      codeDir: join(cacheDir, "compiled", hash),
    };
  }

  return {
    programs,
    registry: () => registry,
    launch,
    async start(...args: Parameters<typeof launch>): Promise<Replica> {
      const replica = await launch(...args);
      await replica.logged("ready");
      return replica;
    },
    /** Publishes a module whose digest depends on its name. */
    async publish(name: string, wasm?: Uint8Array) {
      const { manifestDigest, moduleDigest } = registry.addModule(name, {
        wasm: Buffer.concat([
          wasm ?? (await guest("v1/hello")),
          customSection(name),
        ]),
      });
      const ref = `${registry.authority}/${name}@${manifestDigest}`;
      return {
        step: { module: { type: "OCI", oci: { ref } } },
        file: moduleDigest.replace(":", "-"),
      };
    },
  };
}

/** Stops a replica, so that its log is complete, and counts its compiles. */
export async function compiles(replica: Program): Promise<number> {
  await replica.stop();
  return replica.lines("compiled").length;
}

/** Starts a scripted peer, by default with the correct PSK. Returns its `host:port`. */
export function scriptedPeer(
  listener: RequestListener,
  tls: ServerOptions = { ...TLS_OPTIONS, pskCallback: () => PSK },
): Promise<string> {
  return listen(createServer(tls, listener));
}

/** Starts a peer that has the files of `index` in use, and no others. `sendFile` serves them. */
export function peerWithIndex(
  index: object,
  sendFile: (response: ServerResponse) => void = (response) => response.end(),
  records: object[] = [],
): Promise<string> {
  return scriptedPeer(({ headers: { selection }, url }, response) => {
    const empty = { compatibilityHash: "", files: [], blobs: [], selection };
    const isInUse = selection === "in-use";
    if (url === "/v1/code/")
      response.end(JSON.stringify(isInUse ? { ...empty, ...index } : empty));
    else if (url === "/v1/records")
      response.end(JSON.stringify(isInUse ? records : []));
    else if (url !== "/v1/lease") sendFile(response);
  });
}

/** Listens until the test ends. */
export async function listen(server: Server): Promise<string> {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${port}`;
}
