import { afterEach, beforeEach, describe, expect, it } from "vitest";
import {
  type ConnectProxy,
  startConnectProxy,
} from "../support/connect-proxy.js";
import type { ScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { tagged } from "./loading.js";
import { createRig, failureOf, pull, type Rig, WASM } from "./pulling.js";

const HOST = "reg.test:5000";

let rig: Rig;
let registry: ScriptedRegistry;
let proxy: ConnectProxy;
let status: number;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
  status = 200;
  const port = Number(registry.authority.split(":")[1]);
  proxy = await startConnectProxy(() =>
    status === 200 ? { port } : { status },
  );
});
afterEach(async () => {
  await proxy.stop();
});

describe("loader: proxies", () => {
  it("pulls through the proxy from the environment, and logs the proxy at startup", async () => {
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    const loading = throughProxy();

    const { bytes } = await pull(loading, tagged(`${HOST}/a/b:v1`));

    expect(bytes).toEqual(WASM);
    expect(new Set(proxy.targets)).toEqual(new Set([HOST]));
    expect(loading.lines[0]).toMatchObject({
      message: "using a proxy for registries and web servers",
      fields: { http: `http://${proxy.authority}`, https: null, noProxy: "" },
    });
  });

  it.each([403, 407, 502])(
    "treats status %i from the proxy as an unreachable registry",
    async (refusal) => {
      const { manifestDigest } = registry.addModule("a/b", {
        wasm: WASM,
        tag: "v1",
      });
      const source = tagged(`${HOST}/a/b:v1`);
      const expecting = { ...source, expectedDigest: manifestDigest };
      await pull(throughProxy(), expecting);
      status = refusal;

      const after = throughProxy();

      expect((await pull(after, expecting)).bytes).toEqual(WASM);
      const other = tagged(`${HOST}/a/c:v1`);
      expect(await failureOf(pull(after, other))).toMatchObject({
        code: "registry-unreachable",
        message: expect.stringMatching(
          `proxy http://${proxy.authority} did not connect .*\\(HTTP ${refusal}\\)`,
        ) as string,
      });
    },
  );

  it("warns about an invalid proxy variable without logging its value", () => {
    const { lines } = rig.loader({
      env: { https_proxy: "socks5://me:hunter2@proxy.test" },
    });

    expect(lines).toMatchObject([
      {
        message: "invalid proxy URL in environment variable",
        fields: { variable: "https_proxy" },
      },
    ]);
  });
});

function throughProxy() {
  return rig.loader({
    insecureHosts: [HOST],
    env: { HTTP_PROXY: `http://me:hunter2@${proxy.authority}` },
  });
}
