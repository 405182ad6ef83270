import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { root, textOf } from "../support/committed-files.js";
import { shell } from "../support/harness/command.js";
import { type Api, connect } from "./api.js";
import { create, createNamespace, waitFor } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import {
  HOST,
  installProvider,
  isReady,
  PASSWORD,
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
import { inWorkspace } from "./workspace.js";

requireUsages();
await publishModules("database-v1", "database-v2");

const NAMESPACE = "function-wasm-test-database";

const read = (file: string) => parse(textOf(`examples/database/${file}`));
const xr = read("xr.yaml");
xr.metadata.namespace = NAMESPACE;
const composition = read("composition.yaml");

/** The tests are the stages of one Database's life, and run in order. */
describe("examples/database", () => {
  let api: Api;
  let provider: Provider;

  beforeAll(async () => {
    installProvider();
    createNamespace(NAMESPACE);
    const xrd = read("xrd.yaml");
    // The policy of `module step` permits only the kinds that wasmfn.yaml lists.
    composition.spec.pipeline = [stepOf("database-v1")];
    create(xrd, composition);
    waitFor("Established", xrd);
    api = await connect();
    provider = startProvider(api, NAMESPACE);
  });
  beforeEach(skipAfterFailure);
  afterAll(async () => {
    await provider.stop();
    await api.close();
  });

  it("is not ready, and has no Secret, while the instance is being created", async () => {
    provider.pending.add("Instance");

    create(xr);

    await expect
      .poll(async () => (await api.get(xr)).status?.conditions, SLOW)
      .toContainEqual(
        expect.objectContaining({ type: "Synced", status: "True" }),
      );
    await expect
      .poll(async () => namesOf(await provider.objects(), isReady), SLOW)
      .toEqual([
        "ingress-10.0.0.0-20",
        "ingress-10.0.16.0-20",
        "parameter-group",
        "parameter-group-usage",
        "security-group",
        "security-group-usage",
        "subnet-group",
        "subnet-group-usage",
      ]);
    expect(namesOf(await provider.objects(), (one) => !isReady(one))).toEqual([
      "instance",
    ]);
    expect(isReady(await api.get(xr))).toBe(false);
  });

  it("becomes ready with a status and a connection Secret once the instance is available", async () => {
    provider.pending.clear();

    await expect.poll(async () => isReady(await api.get(xr)), SLOW).toBe(true);

    expect((await api.get(xr)).status).toMatchObject({
      host: HOST,
      version: "17.4",
      secretName: "orders-connection",
    });
    expect((await composed("connection")).data).toEqual({
      host: btoa(HOST),
      port: btoa("5432"),
      username: btoa("app"),
      password: btoa(PASSWORD),
      url: btoa(
        `postgresql://app:${PASSWORD}@${HOST}:5432/app?sslmode=require`,
      ),
    });
  });

  it.each([
    [{ version: "16" }, "version is immutable"],
    [{ storageGB: 21 }, "must grow by at least 10%"],
  ])("refuses the change %j", async (spec, want) => {
    await expect(api.patch(xr, { spec })).rejects.toThrow(want);
  });

  it("overrides the provider's late-initialized IOPS at 400 GB, and keeps its identifier", async () => {
    const identifier = "terraform-1";
    await api.patch(await composed("instance"), {
      spec: { forProvider: { identifier, iops: 3000, storageThroughput: 125 } },
    });

    await api.patch(xr, { spec: { storageGB: 400 } });

    await expect
      .poll(async () => (await composed("instance")).spec.forProvider, SLOW)
      .toMatchObject({
        allocatedStorage: 400,
        iops: 12_000,
        storageThroughput: 500,
        identifier,
      });
  });

  it("upgrades in place, as the plan of render predicts", async () => {
    const before = await provider.objects();
    const secret = await composed("connection");
    const plan = await renderUpgrade(await api.get(xr), before);

    await api.patch(composition, {
      spec: { pipeline: [stepOf("database-v2")] },
    });

    await expect
      .poll(async () => (await composed("instance")).spec.forProvider, SLOW)
      .toMatchObject({ backupRetentionPeriod: 14 });
    await expect
      .poll(async () => isReady(await composed("ingress-10.9.0.0-24")), SLOW)
      .toBe(true);
    await expect.poll(async () => isReady(await api.get(xr)), SLOW).toBe(true);
    const after = await provider.objects();
    const uids = new Set(before.map(({ metadata }) => metadata.uid));
    const added = after.filter(({ metadata }) => !uids.has(metadata.uid));
    expect(added).toHaveLength(1);
    expect(after).toHaveLength(before.length + 1);
    expect(namesOf(after, isDeleting)).toEqual([]);
    expect(await composed("connection")).toEqual(secret);
    const kept = before.filter(
      ({ metadata }) => metadata.name !== "orders-rds",
    );
    expect(plan.sort()).toEqual([
      "render: plan: Crossplane would create 1, keep 10",
      planLine("create", added[0]),
      ...kept.map((one) => planLine("keep", one)).sort(),
    ]);
  });

  it("deletes the instance before the groups that it uses, and leaves nothing", async () => {
    const groups = ["parameter-group", "security-group", "subnet-group"];
    provider.pending.add("Instance");

    await api.delete(xr);

    await expect
      .poll(async () => namesOf(await provider.objects(), wasRefused), SLOW)
      .toEqual(groups);
    await expect
      .poll(async () => isDeleting(await composed("instance")))
      .toBe(true);
    for (const group of groups)
      expect(isDeleting(await composed(group))).toBe(false);

    provider.pending.clear();

    await expect
      .poll(async () => namesOf(await provider.objects()), SLOW)
      .toEqual([]);
    expect(await api.get(xr)).toBeUndefined();
  });

  async function composed(name: string) {
    return (await provider.objects()).find((one) => nameOf(one) === name);
  }
});

/** Renders the second version on exported objects, and returns the lines of stderr. */
async function renderUpgrade(
  exportedXr: object,
  items: object[],
): Promise<string[]> {
  const project = inWorkspace("database-v2", "database");
  const observed = { apiVersion: "v1", kind: "List", items };
  writeFileSync(`${project}/xr.yaml`, JSON.stringify(exportedXr));
  writeFileSync(`${project}/observed.yaml`, JSON.stringify(observed));
  const { code, output } = await shell(
    `node '${root}/dist/main.js' render xr.yaml composition.yaml --module-dir out --xrd xrd.yaml --crds crds ` +
      "--observed-resources observed.yaml --fail-on-delete >/dev/null",
    project,
    { XDG_CACHE_HOME: inWorkspace("cache") },
  );
  expect(code, output).toBe(0);
  return output.split("\n").filter((line) => /plan:|warning:/u.test(line));
}

function planLine(action: string, object): string {
  return `render: plan: ${action} "${nameOf(object)}" (${object.kind} ${NAMESPACE}/${object.metadata.name})`;
}

/** An object's name in the pipeline, or its own name if it is not composed. */
function nameOf({ metadata }): string {
  return (
    metadata.annotations?.["crossplane.io/composition-resource-name"] ??
    metadata.name
  );
}

function namesOf(
  objects: object[],
  filter: (object) => boolean = () => true,
): string[] {
  return objects.filter(filter).map(nameOf).sort();
}
