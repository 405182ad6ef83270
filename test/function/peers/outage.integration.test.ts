import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { createSync as createTar } from "tar";
import { describe, expect, it } from "vitest";

import { download, downloadText } from "../../../src/function/peers/client.js";
import { guest } from "../../support/guests.js";
import { signedRepositories } from "../../support/harness/registry/signed-repository.js";
import {
  compiles,
  FAILED,
  FINISHED,
  HELLO,
  peerWithIndex,
  PSK,
  scriptedPeer,
  UNUSED_FINISHED,
  useReplicas,
} from "./replicas.js";

const REFUSED = [expect.stringMatching(/^FATAL.*connection refused/u)];
const oci = (fields: object) => ({ module: { type: "OCI", oci: fields } });

describe("peers: a rolling restart during a registry outage", () => {
  const { programs, publish, registry, start } = useReplicas();

  /**
   * Calls a replica, stops the registry, and replaces the replica twice. The second replacement
   * copies from a replica that has served no call.
   */
  async function restartInOutage(steps, flags = [], env = []) {
    let replica = await start(flags, env);
    for (const step of steps)
      expect((await replica.call(step)).messages).toEqual(HELLO);
    await registry().stop();
    for (let restarts = 0; restarts < 2; restarts += 1) {
      const next = await start([...flags, "--peers", replica.peer], env);
      await replica.stop();
      replica = next;
    }
    return replica;
  }

  const withLogin = (ref: string, login: string) => {
    const auths = { [registry().authority]: { auth: btoa(login) } };
    return {
      ...oci({ ref, credentials: "pull" }),
      credentials: { pull: { ".dockerconfigjson": JSON.stringify({ auths }) } },
    };
  };

  it("keeps serving every kind of reference and image", async () => {
    const wasm = await guest("v1/hello");
    writeFileSync(join(programs.dir(), "fn.wasm"), wasm);
    const options = { cwd: programs.dir(), gzip: true };
    const tar = Buffer.concat([...createTar(options, ["fn.wasm"])]);
    const { authority } = registry();
    const add = (name, content = {}) =>
      registry().addModule(name, { wasm, tag: "v1", ...content });
    const pinned = (name, content) =>
      oci({ ref: `${authority}/${name}@${add(name, content).manifestDigest}` });
    const { manifestDigest, moduleDigest: digest } = add("tagged");
    const url = `${registry().url}/v2/tagged/blobs/${digest}`;
    const steps = [
      pinned("plain", {}),
      pinned("with-manifest", { manifest: '{"abi":1}' }),
      pinned("image", { tar }),
      oci({ ref: `${authority}/tagged:v1`, expectedDigest: manifestDigest }),
      oci({ ref: `${authority}/tagged:v1` }),
      { module: { type: "HTTP", http: { url, digest } } },
    ];

    const replica = await restartInOutage(steps, ["--allow-unpinned-tags"]);

    for (const step of steps)
      expect((await replica.call(step)).messages).toContain(HELLO[0]);
    expect(await compiles(replica)).toBe(0);
  });

  it("merges the records of replicas that served different modules", async () => {
    const [a, b] = [await start(), await start()];
    const modules = [await publish("one"), await publish("two")];
    await a.call(modules[0].step);
    await b.call(modules[1].step);
    await registry().stop();

    const next = await start(["--peers", `${a.peer},${b.peer}`]);

    for (const { step } of modules)
      expect((await next.call(step)).messages).toEqual(HELLO);
  });

  it("uses the newest resolution of an unpinned tag", async () => {
    const flags = ["--allow-unpinned-tags"];
    const [a, b] = [await start(flags), await start(flags)];
    const step = oci({ ref: `${registry().authority}/moved:v1` });
    const wasm = await guest("v1/hello");
    registry().addModule("moved", { wasm, tag: "v1" });
    await a.call(step);
    const moved = registry().addModule("moved", {
      wasm,
      tag: "v1",
      manifest: '{"abi":1}',
    });
    await b.call(step);
    await registry().stop();

    const next = await start([...flags, "--peers", `${a.peer},${b.peer}`]);

    expect((await next.call(step)).messages.join()).toContain(
      `using ${moved.manifestDigest}`,
    );
  });

  it("serves a private module only to the credential and repository that pulled it", async () => {
    registry().requireBasic({ username: "ci", password: "password" });
    const { ref } = (await publish("private")).step.module.oci;
    const authorized = withLogin(ref, "ci:password");

    const replica = await restartInOutage([authorized]);

    expect((await replica.call(authorized)).messages).toEqual(HELLO);
    for (const step of [
      oci({ ref }),
      withLogin(ref, "ci:guess"),
      withLogin(ref.replace("/private@", "/other@"), "ci:password"),
    ])
      expect((await replica.call(step)).messages).toEqual(REFUSED);
  });

  it("keeps serving a signed module", async () => {
    const signed = signedRepositories().get("p256");
    for (const bytes of Object.values(signed.blobs))
      registry().addBlob(Buffer.from(bytes, "base64"));
    for (const [digest, text] of Object.entries(signed.manifests)) {
      const [tag] =
        Object.entries(signed.tags).find(([, to]) => to === digest) ?? [];
      const { mediaType } = JSON.parse(text);
      registry().addManifest("signed", Buffer.from(text), tag, mediaType);
    }
    const key = join(programs.dir(), "cosign.pub");
    writeFileSync(key, signed.publicKey);
    const step = oci({
      ref: `${registry().authority}/signed@${signed.subject}`,
    });

    const replica = await restartInOutage([step], ["--cosign-key", key]);

    expect((await replica.call(step)).messages).toEqual(HELLO);
  });

  it("compiles the copied module if the peer's code is for another CPU", async () => {
    const { step } = await publish("one");
    const old = await start();
    await old.call(step);
    await registry().stop();

    const [host, port] = old.peer.split(":");
    const otherCpu = await scriptedPeer(({ url: path }, response) => {
      if (path === "/v1/lease") return;
      const request = { key: PSK, path, maxBytes: Infinity, signal: undefined };
      const peer = { host, port: Number(port) };
      if (path !== "/v1/code/") void download({ ...request, peer }, response);
      else
        void downloadText({ ...request, peer }).then((index) =>
          response.end(index.replace(basename(old.codeDir), "other")),
        );
    });

    const next = await start(["--peers", otherCpu]);

    expect(next.lines(FINISHED)).toMatchObject([{ copied: 0, blobs: 1 }]);
    await next.logged(UNUSED_FINISHED);
    expect((await next.call(step)).messages).toEqual(HELLO);
  });

  it("stores nothing from a peer that sends wrong content or file names", async () => {
    const name = `sha256-${"a".repeat(64)}`;
    const records = [`manifests/${name}`, "../key"].map((record) => ({
      name: record,
      ageMs: 0,
      content: btoa("x"),
    }));
    const { codeDir } = await start();
    const index = {
      compatibilityHash: basename(codeDir),
      blobs: [{ name, sizeBytes: 1, ageMs: 0 }],
    };
    const peer = await peerWithIndex(index, (one) => one.end("x"), records);
    const key = readFileSync(join(programs.dir(), "key"));

    const next = await start(["--peers", peer]);

    expect(next.lines(FAILED)).toHaveLength(3);
    for (const directory of ["blobs", "manifests"])
      expect(readdirSync(join(next.codeDir, "../..", directory))).toEqual([]);
    expect(readFileSync(join(programs.dir(), "key"))).toEqual(key);
  });
});
