import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  type ConnectProxy,
  startConnectProxy,
} from "../../support/connect-proxy.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../loader/oci/push-registry.js";
import { runModule } from "./run-module.js";
import { dirOf } from "../../support/harness/workspace.js";

const WASM = Buffer.from("\0asm\x01\0\0\0 a module");
/** A hostname that only the proxy resolves. */
const HOST = "reg.test:5000";

let store: Store;
let written: PushRegistry;
let read: ScriptedRegistry;

beforeEach(async () => {
  store = new Store();
  written = await new PushRegistry(store, null).listen();
  read = await startScriptedRegistry();
  read.addModule("a/b", { wasm: WASM, tag: "v1" });
});
afterEach(async () => {
  await written.close();
  await read.stop();
});

describe("cli/module through a proxy", () => {
  let proxy: ConnectProxy;
  let isPushing: boolean;

  beforeEach(async () => {
    isPushing = false;
    const portOf = (host: string) => Number(host.split(":")[1]);
    proxy = await startConnectProxy(() => ({
      port: portOf(isPushing ? written.host : read.authority),
    }));
  });
  afterEach(() => proxy.stop());

  const run = (...argv: string[]) =>
    runModule([...argv, `--insecure-registry=${HOST}`], {
      env: { http_proxy: `http://me:hunter2@${proxy.authority}` },
    });

  it("pushes a module without printing the proxy password", async () => {
    isPushing = true;
    const dir = dirOf({ "a.wasm": WASM });

    const ref = `${HOST}/${REPOSITORY}:v1`;
    const { code, stderr } = await run("push", join(dir, "a.wasm"), ref);

    expect(code).toBe(0);
    expect(store.manifests.has("v1")).toBe(true);
    expect(new Set(proxy.targets)).toEqual(new Set([HOST]));
    expect(stderr).not.toContain("hunter2");
  });

  it("inspects and pulls a module", async () => {
    const file = join(dirOf(), "a.wasm");
    const ref = `${HOST}/a/b:v1`;

    expect(await run("inspect", ref)).toMatchObject({ code: 0 });
    expect(await run("pull", ref, `--output-file=${file}`)).toMatchObject({
      code: 0,
    });

    expect(await readFile(file)).toEqual(WASM);
    expect(new Set(proxy.targets)).toEqual(new Set([HOST]));
  });
});

describe("cli/module with a registry mirror", () => {
  it("uses the mirror for pull, but not for push or inspect", async () => {
    const dir = dirOf({ "a.wasm": WASM });
    const mirrorOf = (host: string) => ({
      env: { REGISTRY_MIRROR: `${host}=${read.authority}` },
    });
    const pulled = join(dir, "pulled.wasm");
    const ref = `${written.host}/${REPOSITORY}:v1`;

    const pushed = await runModule(
      ["push", join(dir, "a.wasm"), ref],
      mirrorOf(written.host),
    );
    const inspected = await runModule(["inspect", ref], mirrorOf(written.host));
    expect([pushed.code, inspected.code]).toEqual([0, 0]);
    expect(read.requests).toEqual([]);

    const outcome = await runModule(
      ["pull", `${written.host}/a/b:v1`, `--output-file=${pulled}`],
      mirrorOf(written.host),
    );
    expect(outcome.code).toBe(0);
    expect(outcome.stdout).toContain(`${written.host}/a/b:v1@sha256:`);
    expect(await readFile(pulled)).toEqual(WASM);
  });
});
