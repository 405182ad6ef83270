import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { type Api, connect } from "./api.js";
import { codeBlock } from "../support/code-blocks.js";
import { textOf } from "../support/committed-files.js";
import { API_VERSION, define } from "./definitions.js";
import { create, createNamespace } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import {
  installProvider,
  isReady,
  type Provider,
  startProvider,
} from "./simulated-provider.js";
import {
  isDeleting,
  requireUsages,
  skipAfterFailure,
  SLOW,
  wasRefused,
} from "./stages.js";

requireUsages();
await publishModules("ordered");

const NAMESPACE = "function-wasm-test-ordering";

const xr = {
  apiVersion: API_VERSION,
  kind: "OrderedApp",
  metadata: { name: "shop", namespace: NAMESPACE },
  spec: parse(textOf("examples/cookbook/ordering/xr.yaml")).spec,
};

/** The tests are the stages of one XR's life, and run in order. */
describe("the cookbook's recipe for ordered creation and deletion", () => {
  let api: Api;
  let provider: Provider;

  beforeAll(async () => {
    installProvider();
    createNamespace(NAMESPACE);
    define(xr.kind, "Namespaced", [stepOf("ordered")]);
    api = await connect();
    provider = startProvider(api, NAMESPACE);
  });
  beforeEach(skipAfterFailure);
  afterAll(async () => {
    await provider.stop();
    await api.close();
  });

  it("creates the database only after the subnet group is ready", async () => {
    provider.pending.add("SubnetGroup");

    create(xr);

    await expect.poll(unreadyMessage, SLOW).toBe("Unready resources: subnets");
    expect(await kinds()).toEqual(["SubnetGroup"]);

    provider.pending.clear();

    await expect.poll(async () => isReady(await api.get(xr)), SLOW).toBe(true);
    expect(await kinds()).toEqual(["Instance", "SubnetGroup", "Usage"]);
  });

  it("keeps the database when the subnet group is no longer ready", async () => {
    const { uid } = (await find("Instance")).metadata;

    provider.pending.add("SubnetGroup");

    await expect.poll(unreadyMessage, SLOW).toContain("subnets");
    const { metadata } = await find("Instance");
    expect(metadata.uid).toBe(uid);
    expect(metadata.deletionTimestamp).toBeUndefined();
    provider.pending.clear();
  });

  it("deletes the subnet group only after the database is gone", async () => {
    const refusal = codeBlock("docs/cookbook.md", "text", "in-use").trim();
    provider.pending.add("Instance");

    await api.delete(xr);

    await expect
      .poll(async () => wasRefused(await find("SubnetGroup")), SLOW)
      .toBe(true);
    await expect
      .poll(async () => isDeleting(await find("Instance")))
      .toBe(true);
    const subnets = await find("SubnetGroup");
    expect(isDeleting(subnets)).toBe(false);
    await expect(api.delete(subnets)).rejects.toThrow(refusal);

    provider.pending.clear();

    await expect.poll(kinds, SLOW).toEqual([]);
  });

  async function unreadyMessage(): Promise<string | undefined> {
    const conditions = (await api.get(xr)).status?.conditions ?? [];
    return conditions.find(({ type }) => type === "Ready")?.message;
  }

  async function kinds(): Promise<string[]> {
    return (await provider.objects()).map(({ kind }) => kind).sort();
  }

  async function find(kind: string) {
    return (await provider.objects()).find((one) => one.kind === kind);
  }
});
