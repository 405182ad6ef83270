import { Socket } from "node:net";

import { describe, expect, it } from "vitest";

import { createAddressFilter } from "../../../src/egress/connections/addresses.js";
import { createConnectionPool } from "../../../src/egress/connections/connections.js";
import type { Digest } from "../../../src/common/ports.js";
import { buildRequest, textOf, useRigs } from "../rig.js";

const rigs = useRigs();
const url = "http://api.example.com/";
const never = new AbortController().signal;
const otherModule: Digest = `sha256:${"1".repeat(64)}`;

describe("egress/connections", () => {
  it("reuses a connection for the same module", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    await rig.send({ url });
    await rig.send({ url });

    expect(rigs.servers.connections).toBe(1);
    expect(rig.lookedUp).toHaveLength(1);
    expect(rig.lines[1]?.fields["address"]).toBe("93.184.215.14");
  });

  it("reuses a connection after other modules have filled the pool", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));
    for (let index = 1; index <= 100; index++) {
      const digest: Digest = `sha256:${String(index).padStart(64, "0")}`;
      await rig.open({ digest }).send(buildRequest({ url }), never);
    }

    await rig.send({ url });
    await rig.send({ url });

    expect(rigs.servers.connections).toBe(101);
    await expect
      .poll(() => rigs.servers.openConnections)
      .toBeLessThanOrEqual(64);
  });

  it.each([
    ["another module", { digest: otherModule }],
    ["different address rules", { dial: { permit: [], forbid: [] } }],
  ])("does not reuse a connection for %s", async (_, run) => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    await rig.send({ url });
    await rig.open(run).send(buildRequest({ url }), never);

    expect(rigs.servers.connections).toBe(2);
  });

  it("does not reuse a connection to an address that a rule now forbids", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));
    const forbid = [{ cidr: "93.184.0.0/16", rule: "later" }];

    await rig.send({ url });
    const run = rig.open({ dial: { permit: [], forbid } });
    const result = await run.send(buildRequest({ url }), never);

    expect(result.kind).toBe("refused");
    expect(rigs.servers.connections).toBe(1);
    expect(rig.lines[1]?.fields["addressBy"]).toBe("rule later");
  });

  it("does not reuse a connection for a POST", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    await rig.send({ url });
    await rig.send({ url, method: "POST" });

    expect(rigs.servers.connections).toBe(2);
  });

  it("retries on a new connection when the server has closed the pooled one", async () => {
    const result = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi";
    const rig = await rigs.tcp((socket: Socket) => {
      socket.once("data", () => {
        socket.write(result);
        socket.once("data", () => socket.destroy());
      });
    });

    await rig.send({ url });

    expect(textOf(await rig.send({ url }))).toBe("hi");
    expect(rigs.servers.connections).toBe(2);
    expect(rig.outcomes).toEqual(["ok", "ok"]);
  });

  it("does not retry when the response on a pooled connection is too large", async () => {
    const rig = await rigs.http(({ url }, response) =>
      response.end(url === "/large" ? Buffer.alloc(2 ** 25) : "reached"),
    );
    await rig.send({ url });

    expect(textOf(await rig.send({ url: `${url}large` }))).toContain(
      "the response is larger than",
    );
    expect(rig.dialled).toHaveLength(1);
  });

  it("keeps a reused connection open when the run that opened it ends", async () => {
    const rig = await rigs.http(({ url }, response) => {
      if (url === "/slow") setTimeout(() => response.end("late"), 50);
      else response.end("reached");
    });
    const first = new AbortController();
    await rig.send({ url }, first.signal);

    const second = rig.send({ url: `${url}slow` });
    first.abort();

    expect(textOf(await second)).toBe("late");
    expect(rigs.servers.connections).toBe(1);
  });

  it("closes a connection that still buffers a request body", () => {
    const connections = createConnectionPool();
    const addressFilter = createAddressFilter({ permit: [], forbid: [] });
    const poolKey = {
      digest: otherModule,
      addressFilter,
      origin: "http://api.example.com",
    };
    const socket = new Socket();
    socket.cork();
    socket.write("unsent");

    connections.keep(
      connections.add(socket, poolKey, {
        address: "127.0.0.1",
        decidedBy: null,
      }),
    );

    expect(socket.destroyed).toBe(true);
    expect(connections.take(poolKey)).toBeUndefined();
  });

  it("closes idle connections on shutdown", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));
    await rig.send({ url });
    expect(rigs.servers.openConnections).toBe(1);

    await rig.close();

    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });
});
