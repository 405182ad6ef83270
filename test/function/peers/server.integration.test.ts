import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";

import { describe, expect, it, onTestFinished } from "vitest";

import { TLS_OPTIONS } from "../../../src/function/peers/protocol.js";
import { FINISHED, PSK, type Replica, useReplicas } from "./replicas.js";

async function send(
  { peer }: Replica,
  path: string,
  psk: Buffer | null = PSK,
  method = "GET",
) {
  const [host, port] = peer.split(":");
  const sent = request({
    host,
    port,
    path,
    method,
    ...TLS_OPTIONS,
    agent: false,
    rejectUnauthorized: false,
    ...(psk && { pskCallback: () => ({ psk, identity: "function-wasm" }) }),
  });
  const [response] = await once(sent.end(), "response");
  return { status: response.statusCode, body: await buffer(response) };
}

describe("peers: --peer-address", () => {
  const { programs, publish, start } = useReplicas();

  async function withModule() {
    const replica = await start();
    const { file, step } = await publish("one");
    await replica.call(step);
    return { replica, file };
  }

  it("listens on the host of --address", async () => {
    expect((await start()).peer).toMatch(/^127\.0\.0\.1:/u);
  });

  it("lets only a client with the PSK list or download files", async () => {
    const { file, replica } = await withModule();

    for (const path of [
      "/v1/code/",
      `/v1/code/${file}`,
      `/v1/blobs/${file}`,
      "/v1/records",
    ]) {
      expect(await send(replica, path)).toMatchObject({ status: 200 });
      await expect(send(replica, path, null)).rejects.toThrow();
      await expect(send(replica, path, randomBytes(32))).rejects.toThrow();
      await expect(fetch(`http://${replica.peer}${path}`)).rejects.toThrow();
    }
  });

  it("is read-only, and serves nothing but cache files", async () => {
    const { file, replica } = await withModule();
    const link = `sha256-${"a".repeat(64)}`;
    symlinkSync(join(programs.dir(), "key"), join(replica.codeDir, link));
    const others = [`${file}.quick`, `${file}.winch-0.incremental`, ".tmp-1"];
    for (const name of others) writeFileSync(join(replica.codeDir, name), "x");
    const before = readdirSync(replica.codeDir);

    for (const method of ["PUT", "POST", "DELETE"])
      expect(
        await send(replica, `/v1/code/${file}`, PSK, method),
      ).toMatchObject({ status: 405 });
    for (const name of [link, ...others, "../../../key", "..%2Fkey"])
      expect(await send(replica, `/v1/code/${name}`)).toMatchObject({
        status: 404,
      });
    expect(await send(replica, "/v1/blobs/../access/salt")).toMatchObject({
      status: 404,
    });
    const { body: records } = await send(replica, "/v1/records");
    expect(String(records)).not.toContain("access/salt");
    const { files } = JSON.parse(
      String((await send(replica, "/v1/code/")).body),
    );
    expect(files.map(({ name }) => name)).toEqual([file]);
    expect(readdirSync(replica.codeDir)).toEqual(before);
  });

  it("bounds idle connections, and still serves a replica", async () => {
    const { replica } = await withModule();
    const [host, port] = replica.peer.split(":");
    const idle = Array.from({ length: 200 }, () =>
      connect(Number(port), host)
        .on("error", () => undefined)
        .resume(),
    );
    onTestFinished(() => idle.forEach((socket) => socket.destroy()));
    // The oldest are closed first, long before their handshake timeout.
    await new Promise((resolve) => idle[0].once("close", resolve));
    expect(idle.at(-1)?.destroyed).toBe(false);

    const next = await start(["--peers", replica.peer]);

    expect(next.lines(FINISHED)).toMatchObject([{ copied: 1 }]);
    await expect.poll(() => idle.every((one) => one.destroyed)).toBe(true);
  });
});
