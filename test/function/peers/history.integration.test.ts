import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  download,
  downloadText,
  holdLease,
} from "../../../src/function/peers/client.js";
import { setTime } from "../../loader/store/fixtures.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";
import {
  compiles,
  FAILED,
  FINISHED,
  HELLO,
  peerWithIndex,
  PSK,
  type Replica,
  scriptedPeer,
  UNUSED_FINISHED,
  useReplicas,
} from "./replicas.js";

const YEAR_MS = 365 * 86_400_000;

function targetOf({ peer }: Replica) {
  const [host, port] = peer.split(":");
  return { peer: { host, port: Number(port) }, key: PSK, maxBytes: Infinity };
}

async function failedCopies(replica: Replica) {
  const { metricsAddress } = await replica.logged("listening");
  const response = await fetch(`http://${metricsAddress}/metrics`);
  const page = readMetricsPage(await response.text());
  const labels = { outcome: "failed" };
  return sampleOf(page, "function_wasm_peer_copies_total", labels);
}

/** Forwards requests to a replica, after `edit` has changed or delayed them. */
function proxyFor(replica: Replica, edit): Promise<string> {
  return scriptedPeer(({ headers: { selection }, url: path }, response) => {
    Promise.resolve(edit({ path, selection }))
      .then((request) =>
        download({ ...targetOf(replica), ...request }, response),
      )
      .catch(() => response.destroy());
  });
}

describe("peers: a replica with a long history", () => {
  const { publish, registry, start } = useReplicas();

  /** Starts a replica with one module in use, and one that was last used a year ago. */
  async function oldReplica() {
    const [unused, live] = [await publish("unused"), await publish("live")];
    const first = await start();
    await first.call(unused.step);
    await first.stop();
    const cacheDir = join(first.codeDir, "../..");
    for (const name of readdirSync(cacheDir, { recursive: true }))
      setTime(join(cacheDir, String(name)), Date.now() - YEAR_MS);
    const old = await start([], [], cacheDir);
    await old.call(live.step);
    await registry().stop();
    return { cacheDir, live, old, unused };
  }

  it("serves the modules in use before it has seen the others, and then copies those too", async () => {
    const { live, old, unused } = await oldReplica();
    let release;
    const released = new Promise((resolve) => (release = resolve));
    const peer = await proxyFor(old, async (request) => {
      if (request.selection === "all") await released;
      return request;
    });

    const next = await start(["--peers", peer]);

    expect((await next.call(live.step)).messages).toEqual(HELLO);
    expect(next.lines(FINISHED)).toMatchObject([
      { copied: 1, blobs: 1, failed: 0 },
    ]);
    release();
    expect(await next.logged(UNUSED_FINISHED)).toMatchObject({
      copied: 1,
      blobs: 1,
      failed: 0,
    });
    expect((await next.call(unused.step)).messages).toEqual(HELLO);
    expect(await compiles(next)).toBe(0);
  });

  it.each([
    ["/v1/code/", 0],
    ["/v1/records", 1],
  ])(
    "counts no failure if the peer exits at its request for the unused %s",
    async (last, skipped) => {
      const { old } = await oldReplica();
      let lease;
      let hasExited = false;
      const peer = await scriptedPeer(({ headers, url: path }, response) => {
        const { selection } = headers;
        if (path === "/v1/lease") lease = response;
        else if (hasExited || (selection === "all" && path === last)) {
          hasExited = true;
          lease.destroy();
          setTimeout(() => response.destroy(), 100);
        } else void download({ ...targetOf(old), path, selection }, response);
      });

      const next = await start(["--peers", peer]);

      const { copied, failed, ...counts } = await next.logged(UNUSED_FINISHED);
      expect([copied + counts.skipped, failed]).toEqual([skipped, 0]);
      expect(await failedCopies(next)).toBe(0);
      expect(next.lines(FAILED)).toEqual([]);
    },
  );

  it("lists the records in use first, however small the others are", async () => {
    const { cacheDir, old } = await oldReplica();
    const name = `signatures/${"0".repeat(64)}.json`;
    writeFileSync(join(cacheDir, name), "{}");
    setTime(join(cacheDir, name), 0);
    const namesOf = async (selection) => {
      const request = { ...targetOf(old), path: "/v1/records", selection };
      return JSON.parse(await downloadText(request)).map((one) => one.name);
    };

    const [inUse, all] = [await namesOf("in-use"), await namesOf("all")];

    expect(all).toHaveLength(2 * inUse.length + 1);
    expect(all.slice(0, inUse.length).sort()).toEqual(inUse.sort());
    expect(all.at(-1)).toBe(name);
  });

  it.each(["/v1/records", "/v1/blobs/"])(
    "counts a copy without %s as failed",
    async (failing) => {
      const old = await start();
      await old.call((await publish("live")).step);
      const peer = await proxyFor(old, ({ path, selection }) => ({
        selection,
        path: path.startsWith(failing) ? "/missing" : path,
      }));

      const next = await start(["--peers", peer]);

      expect(next.lines(FINISHED)).toMatchObject([{ failed: 1 }]);
      expect(await failedCopies(next)).toBeGreaterThan(0);
    },
  );

  it("counts a truncated index as failed, but not unused modules that do not fit", async () => {
    const blobs = [
      { name: `sha256-${"a".repeat(64)}`, sizeBytes: 2 ** 30, ageMs: YEAR_MS },
    ];
    for (const isTruncated of [true, false]) {
      const peer = await peerWithIndex({ blobs, isTruncated });

      const next = await start(["--peers", peer, "--max-cache-size", "1"]);

      expect(next.lines(FINISHED)).toMatchObject([
        { failed: Number(isTruncated) },
      ]);
    }
  });

  it("keeps serving its files after SIGTERM, until its replacement has finished", async () => {
    const old = await start();
    const readIndex = () =>
      downloadText({ ...targetOf(old), path: "/v1/code/" });
    const lease = new AbortController();
    holdLease({ ...targetOf(old), signal: lease.signal }, () => undefined);
    await readIndex();

    const stopping = old.stop();

    await expect
      .poll(async () => (await fetch(`${old.healthUrl}/readyz`)).status)
      .toBe(503);
    for (let request = 0; request < 20; request += 1) await readIndex();
    lease.abort();
    await stopping;
    expect(old.lines("stopped")).toHaveLength(1);
  });
});
