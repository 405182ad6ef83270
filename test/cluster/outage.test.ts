/**
 * A rolling restart while the modules' registry is down. The test runs that registry itself, and a
 * second installation that may pull from it with plain HTTP.
 */
import { once } from "node:events";
import { connect } from "node:net";

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";

import { cannedModule, desiring } from "../support/canned-module.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { API_VERSION, define } from "./definitions.js";
import {
  functionPods,
  installSecond,
  SECOND,
  uninstallFunction,
  waitForPods,
} from "./install.js";
import { create, createNamespace, kubectl, list } from "./kubectl.js";
import { runOptions } from "./options.js";

const NAME = "function-wasm-test-outage";
const LOGIN = { username: "platform", password: "registry-password" };
/** Crossplane takes a while to connect to restarted pods. */
const RECONNECT = { timeout: 300_000, interval: 1_000 };
const ANONYMOUS_KIND = "OutageWithoutCredential";
const KINDS = ["OutageByDigest", "OutageByTag"];

/** This machine's address on the way to the cluster's registry, which the pods can reach too. */
async function localAddress(): Promise<string> {
  const { hostname, port } = new URL(`https://${runOptions().registry}`);
  const socket = connect(Number(port || 443), hostname);
  await once(socket, "connect");
  const address = socket.localAddress;
  socket.destroy();
  return address;
}

const xrOf = (kind: string) => ({
  apiVersion: API_VERSION,
  kind,
  metadata: { name: kind.toLowerCase(), namespace: NAME },
  spec: {},
});
const phases = () =>
  list("configmaps", "-n", NAME, "-l", "crossplane.io/composite").map(
    ({ data }) => data.phase,
  );

describe("a rolling restart during a registry outage", () => {
  let registry;
  let pinned;

  function defineWith(kind: string, oci: object): void {
    const secretRef = { namespace: NAME, name: "registry" };
    define(kind, "Namespaced", [
      {
        step: "compose",
        functionRef: { name: NAME },
        credentials: [{ name: "registry", source: "Secret", secretRef }],
        input: {
          apiVersion: "wasm.fn.crossplane.io/v1",
          kind: "Input",
          module: { type: "OCI", oci },
        },
      },
    ]);
  }

  beforeAll(async () => {
    registry = await startScriptedRegistry({ host: await localAddress() });
    registry.requireBasic(LOGIN);
    const { manifestDigest } = registry.addModule("private", {
      tag: "v1",
      wasm: await cannedModule(desiring({ phase: "before" }), {
        when: "after-restart",
        then: desiring({ phase: "after" }),
      }),
    });
    await installSecond({
      name: NAME,
      skipDependencyResolution: true,
      args: [`--insecure-registry=${registry.authority}`],
    });
    createNamespace(NAME);
    const metadata = { namespace: NAME, name: "registry" };
    create({ apiVersion: "v1", kind: "Secret", metadata, stringData: LOGIN });
    pinned = `${registry.authority}/private@${manifestDigest}`;
    defineWith(KINDS[0], { ref: pinned, credentials: "registry" });
    defineWith(KINDS[1], {
      ref: `${registry.authority}/private:v1`,
      expectedDigest: manifestDigest,
      credentials: "registry",
    });
    // Only now: kubectl blocks this process, and so its registry, while it waits for a definition.
    for (const kind of KINDS) create(xrOf(kind));
    await vi.waitFor(
      () => expect(phases()).toEqual(["before", "before"]),
      RECONNECT,
    );

    await registry.stop();
    const old = functionPods(NAME).map(({ metadata }) => metadata);
    const deployment = `deployment/${old[0].labels["pkg.crossplane.io/revision"]}`;
    kubectl(["rollout", "restart", "-n", "crossplane-system", deployment]);
    await waitForPods(
      (pod) => old.every(({ name }) => !pod.includes(`"${name}"`)),
      NAME,
    );
  });
  afterAll(async () => {
    await registry?.stop();
    kubectl(["delete", "namespace", NAME, "--ignore-not-found"]);
    await uninstallFunction(SECOND);
  });

  it("keeps serving private modules that are pinned by digest or by tag", async () => {
    const patch = JSON.stringify({ spec: { script: { at: "after-restart" } } });
    for (const kind of KINDS)
      kubectl(["patch", "--type=merge", "-p", patch, "-f", "-"], xrOf(kind));

    await expect.poll(phases, RECONNECT).toEqual(["after", "after"]);
    const warnings = list(
      "events",
      "-n",
      NAME,
      "--field-selector=type=Warning",
    );
    expect(JSON.stringify(warnings)).not.toContain(registry.authority);
  });

  it("still refuses a step that does not name the credential", async () => {
    defineWith(ANONYMOUS_KIND, { ref: pinned });
    create(xrOf(ANONYMOUS_KIND));

    await expect
      .poll(() => list(ANONYMOUS_KIND, "-n", NAME)[0].status?.conditions)
      .toContainEqual(
        expect.objectContaining({
          type: "Synced",
          status: "False",
          message: expect.stringContaining("connection refused"),
        }),
      );
  });
});
