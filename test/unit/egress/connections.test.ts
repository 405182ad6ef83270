import { Socket } from "node:net";

import { describe, expect, it } from "vitest";

import { createAddressJudge } from "../../../src/egress/addresses.js";
import { createConnections } from "../../../src/egress/connections.js";
import type { Digest } from "../../../src/common/ports.js";
import { asked, textOf, useRigs } from "./rig.js";

const rigs = useRigs();
const url = "http://api.example.com/";
const never = new AbortController().signal;
const otherModule: Digest = `sha256:${"1".repeat(64)}`;

describe("egress/connections", () => {
  it("uses one again for the same module", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    await rig.ask({ url });
    await rig.ask({ url });

    expect(rigs.servers.connections).toBe(1);
    expect(rig.lookedUp).toHaveLength(1);
    expect(rig.lines[1]?.fields["address"]).toBe("93.184.215.14");
  });

  it.each([
    ["another module", { digest: otherModule }],
    ["other rules for addresses", { dial: { permit: [], forbid: [] } }],
  ])("does not for %s", async (_, run) => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    await rig.ask({ url });
    await rig.open(run).ask(asked({ url }), never);

    expect(rigs.servers.connections).toBe(2);
  });

  it("does not for a host whose address a rule forbids by now", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));
    const forbid = [{ cidr: "93.184.0.0/16", rule: "later" }];

    await rig.ask({ url });
    const run = rig.open({ dial: { permit: [], forbid } });
    const answer = await run.ask(asked({ url }), never);

    expect(answer.kind).toBe("refused");
    expect(rigs.servers.connections).toBe(1);
    expect(rig.lines[1]?.fields["addressBy"]).toBe("rule later");
  });

  it("does not for a request that changes something", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));

    await rig.ask({ url });
    await rig.ask({ url, method: "POST" });

    expect(rigs.servers.connections).toBe(2);
  });

  it("asks anew when the server has just closed it", async () => {
    const answer = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi";
    const rig = await rigs.tcp((socket: Socket) => {
      socket.once("data", () => {
        socket.write(answer);
        socket.once("data", () => socket.destroy());
      });
    });

    await rig.ask({ url });

    expect(textOf(await rig.ask({ url }))).toBe("hi");
    expect(rigs.servers.connections).toBe(2);
    expect(rig.outcomes).toEqual(["ok", "ok"]);
  });

  it("leaves a run's connection alone when another run is over", async () => {
    const rig = await rigs.http(({ url }, response) => {
      if (url === "/slow") setTimeout(() => response.end("late"), 50);
      else response.end("reached");
    });
    const first = new AbortController();
    await rig.ask({ url }, first.signal);

    const second = rig.ask({ url: `${url}slow` });
    first.abort();

    expect(textOf(await second)).toBe("late");
    expect(rigs.servers.connections).toBe(1);
  });

  it("closes a connection that still buffers a request body", () => {
    const connections = createConnections();
    const judge = createAddressJudge({ permit: [], forbid: [] });
    const owner = {
      digest: otherModule,
      judge,
      origin: "http://api.example.com",
    };
    const socket = new Socket();
    socket.cork();
    socket.write("unsent");

    connections.keep(
      connections.add(socket, owner, { address: "127.0.0.1", decidedBy: null }),
    );

    expect(socket.destroyed).toBe(true);
    expect(connections.take(owner)).toBeUndefined();
  });

  it("closes all of them in the end", async () => {
    const rig = await rigs.http((_, response) => response.end("reached"));
    await rig.ask({ url });
    expect(rigs.servers.openConnections).toBe(1);

    await rig.close();

    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });
});
