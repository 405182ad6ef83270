import { readdirSync, readFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { connect, createServer } from "node:net";
import { basename, join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";
import {
  compiles,
  FAILED,
  FINISHED,
  HELLO,
  listen,
  peerWithIndex,
  scriptedPeer,
  useReplicas,
} from "./replicas.js";

describe("peers: a missing, slow or faulty peer", () => {
  const { launch, publish, start } = useReplicas();

  /**
   * Starts a healthy replica with two modules, and returns helpers that start faulty peers offering
   * the first module.
   */
  async function setUp() {
    const healthy = await start();
    const [module, other] = [await publish("one"), await publish("two")];
    for (const { step } of [module, other]) await healthy.call(step);
    const [code, otherCode] = [module, other].map(({ file }) =>
      readFileSync(join(healthy.codeDir, file)),
    );
    const index = (...names: string[]) => ({
      compatibilityHash: basename(healthy.codeDir),
      files: names.map((name) => ({
        name,
        sizeBytes: code.length,
        ageMs: 0,
      })),
    });
    const offering = (send: (response: ServerResponse) => void) =>
      peerWithIndex(index(module.file), send);
    return { healthy, module, code, otherCode, index, offering };
  }

  /** A cached setup. Tests that need only faulty peers reuse the files of its stopped replica. */
  let lastSetUp: ReturnType<typeof setUp> | undefined;
  const faultyOnly = () => (lastSetUp ??= setUp());

  it("falls back to compiling when every peer fails", async () => {
    const { code, healthy, index, module, offering, otherCode } =
      await (lastSetUp = setUp());
    const corrupt = Buffer.from(code);
    corrupt[1000] ^= 1;
    const faults = {
      "was not made with this key": [
        await offering((response) => response.end(corrupt)),
        // Valid code, but for another module.
        await offering((response) => response.end(otherCode)),
      ],
      "bytes, expected": [await offering((one) => one.end(code.subarray(1)))],
      "more than": [await offering((one) => one.end(Buffer.alloc(1 << 24)))],
      "status 500": [await offering((one) => one.writeHead(500).end())],
      "index is malformed": [
        await scriptedPeer((_, response) => response.end("<html>")),
        await peerWithIndex(index("../key")),
      ],
      ECONNREFUSED: [healthy.peer],
    };
    await healthy.stop();

    const next = await start(["--peers", Object.values(faults).flat().join()]);

    expect(readdirSync(next.codeDir)).toEqual([]);
    for (const [reason, peers] of Object.entries(faults))
      for (const peer of peers)
        expect(next.lines(FAILED)).toContainEqual(
          expect.objectContaining({
            peer,
            reason: expect.stringContaining(reason),
          }),
        );
    expect((await next.call(module.step)).messages).toEqual(HELLO);
    expect(await compiles(next)).toBe(1);
  });

  it("uses the healthy peer when others hang, trickle, disconnect or send an endless index", async () => {
    const { healthy, offering } = await setUp();
    const faulty = [
      await listen(createServer()),
      await offering((response) => {
        const timer = setInterval(() => response.write("x"), 100);
        response.on("close", () => clearInterval(timer));
      }),
      await offering((response) => response.destroy()),
      await scriptedPeer((_, response) => response.write(" ".repeat(1 << 24))),
    ];

    // The healthy peer lists the other module first, so the faulty ones are tried before it.
    const next = await start(["--peers", [...faulty, healthy.peer].join()]);

    expect(next.lines(FINISHED)).toMatchObject([
      { copied: 2, timedOut: false },
    ]);
    const blamed = next.lines(FAILED).map(({ peer }) => peer);
    expect(blamed.sort()).toEqual(faulty.sort());
  });

  it("retries while the network resets connections", async () => {
    const { healthy } = await setUp();
    let connections = 0;
    const peer = await listen(
      createServer((socket) => {
        if ((connections += 1) <= 3) return socket.resetAndDestroy();
        const upstream = connect(
          Number(healthy.peer.split(":")[1]),
          "127.0.0.1",
        );
        for (const one of [socket, upstream]) one.on("error", () => undefined);
        socket.pipe(upstream).pipe(socket);
      }),
    );

    const next = await start(["--peers", peer]);

    expect(next.lines(FINISHED)).toMatchObject([{ copied: 2 }]);
    expect(next.lines(FAILED)).toEqual([]);
  });

  it("counts a peer that stays unreachable, also when --peer-timeout ends the retries", async () => {
    const peer = await listen(
      createServer((socket) => socket.resetAndDestroy()),
    );

    const next = await start(["--peers", peer, "--peer-timeout", "2s"]);

    const { metricsAddress } = await next.logged("listening");
    const page = await fetch(`http://${metricsAddress}/metrics`);
    expect(await page.text()).toMatch(
      /^function_wasm_peers_unreachable_total 1$/mu,
    );
  });

  it("copies nothing from a peer with different CPU features", async () => {
    const peer = await peerWithIndex({ compatibilityHash: "other" });

    const next = await start(["--peers", peer]);

    expect(next.lines(FAILED)).toMatchObject([
      { reason: expect.stringContaining("other CPU features") },
    ]);
  });

  it("stops requesting files from a peer after three failures", async () => {
    const { index } = await faultyOnly();
    const names = [..."abcdef"].map((digit) => `sha256-${digit.repeat(64)}`);
    const peer = await peerWithIndex(index(...names));

    const next = await start(["--peers", peer]);

    expect(next.lines(FAILED)).toHaveLength(3);
    expect(next.lines(FINISHED)).toMatchObject([{ failed: 6 }]);
  });

  it("reports not ready while it copies, and ready after --peer-timeout", async () => {
    const { offering } = await faultyOnly();
    const peer = await offering((response) => response.write("x"));

    const next = await launch(["--peers", peer, "--peer-timeout", "4s"]);

    expect((await fetch(`${next.healthUrl}/readyz`)).status).toBe(503);
    await next.logged("ready");
    expect(next.lines(FINISHED)).toMatchObject([{ timedOut: true }]);
    expect(readdirSync(next.codeDir)).toEqual([]);
  });

  it("aborts the cache transfer on SIGTERM, and leaves no temporary file", async () => {
    const { offering } = await faultyOnly();
    const peer = await offering((response) => response.write("x"));
    const next = await launch(["--peers", peer]);
    await expect.poll(() => readdirSync(next.codeDir)).toHaveLength(1);

    await next.stop();

    expect(next.lines("stopped")).toHaveLength(1);
    expect([...next.lines("ready"), ...next.lines(FAILED)]).toEqual([]);
    expect(readdirSync(next.codeDir)).toEqual([]);
  });

  it.skipIf(missingTool("openssl"))(
    "sends no request to a server that presents a trusted certificate instead of the PSK",
    async () => {
      const maker = createCertificateMaker();
      onTestFinished(() => maker.remove());
      const ca = maker.authority("ca", { subject: "/CN=ca" });
      const { cert, key } = maker.leaf({
        name: "server",
        authority: "ca",
        usage: "serverAuth",
        subject: "/CN=127.0.0.1",
      });
      let requests = 0;
      const peer = await scriptedPeer(
        (_, response) => response.end(String((requests += 1))),
        { cert: readFileSync(cert), key: readFileSync(key) },
      );

      const next = await start(
        ["--peers", peer],
        [`NODE_EXTRA_CA_CERTS=${ca}`, "NODE_TLS_REJECT_UNAUTHORIZED=0"],
      );

      expect(next.lines(FAILED)).toHaveLength(1);
      expect(requests).toBe(0);
    },
  );
});
