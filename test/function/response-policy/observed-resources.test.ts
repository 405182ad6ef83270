/** A namespaced XR's module observes only what is in the XR's namespace, or what the XR controls. */
import { describe, expect, it } from "vitest";

import { recordingLogger } from "../fixtures.js";
import { responseBytes } from "../fixtures.js";
import {
  claimedXr,
  clusterXr,
  configMap,
  namespacedXr,
  object,
  useRefusals,
} from "./pipeline.js";
import { rule, useTenantRefusals } from "./tenant-step.js";

const refusal = useTenantRefusals();
const pinnedRefusal = useRefusals();

const REFUSED = "neither in the XR's namespace nor controlled by the XR";
const { uid } = namespacedXr.resource.metadata;

const database = (metadata = {}) => ({
  ...object("example.org/v1", "Database", { name: "orders-b", ...metadata }),
  connectionDetails: { password: Buffer.from("hunter2") },
});
const ownedBy = (...ownerReferences) => ({ ownerReferences });

/** Resolves to the refusal, after checking that the module ran only without one. */
async function outcome(observed, { xr = namespacedXr, ...options } = {}) {
  let runs = 0;
  const onRun = () => (runs += 1);
  const message = await refusal(xr, {}, { ...options, observed, onRun });
  expect(runs).toBe(message === "" ? 1 : 0);
  return message;
}

describe("an observed resource of a namespaced XR", () => {
  it.each([
    { name: "without an owner", metadata: {} },
    { name: "in another namespace", metadata: { namespace: "team-b" } },
    {
      name: "with the tenant's claim label",
      metadata: { labels: { "crossplane.io/claim-namespace": "team-a" } },
    },
    {
      name: "that the XR owns, but does not control",
      metadata: ownedBy({ uid }, { uid, controller: false }),
    },
    {
      name: "with another controller",
      metadata: ownedBy({ uid }, { uid: "other", controller: true }),
    },
    { name: "with invalid owners", metadata: { ownerReferences: uid } },
  ])("is refused before the run $name", async ({ metadata }) => {
    expect(await outcome({ db: database(metadata) })).toContain(REFUSED);
  });

  it("is refused if neither the XR nor the controller has a UID", async () => {
    const { resource } = namespacedXr;
    const metadata = { ...resource.metadata, uid: "" };
    const db = database(ownedBy({ uid: "", controller: true }));

    expect(
      await outcome({ db }, { xr: { resource: { ...resource, metadata } } }),
    ).toContain(REFUSED);
  });

  it.each([
    { name: "from an HTTP module", type: "HTTP" },
    { name: "under the restricted profile", input: { profile: "restricted" } },
    {
      name: "despite @unconfined",
      rules: `@unconfined ${rule("permit", "requireResource")} @unconfined ${rule("permit", "composeResource")}`,
    },
  ])("is refused $name", async (options) => {
    expect(await outcome({ db: database() }, options)).toContain(REFUSED);
  });

  it("is refused although the cache has a response", async () => {
    const cached = {
      input: { responseCache: { maxAge: "1h" } },
      options: { responseCache: { run: async () => responseBytes({}) } },
    };
    const call = (db) =>
      refusal(namespacedXr, {}, { ...cached, observed: { db } });

    expect(await call(database({ namespace: "team-a" }))).toBe("");
    expect(await call(database())).toContain(REFUSED);
  });

  it("is named only in the log", async () => {
    const { lines, logger } = recordingLogger();

    const message = await outcome({ "their-key": database() }, { logger });

    expect(message).toMatch(
      /would receive an observed example\.org\/Database that is neither in the XR's namespace nor controlled by the XR, which no policy can permit: remove it from the XR's spec\.crossplane\.resourceRefs$/u,
    );
    expect(message).not.toMatch(/orders-b|their-key/u);
    expect(JSON.stringify(lines)).toContain("orders-b");
  });

  it("gives the same refusal in any order", async () => {
    const own = configMap({ namespace: "team-a" });
    const [a, b] = [database(), object("v1", "Node")];

    expect(await outcome({ own, a, b })).toContain("Database");
    expect(await outcome({ b, a, own })).toContain("Database");
  });

  it.each([
    {
      name: "in its namespace",
      metadata: { namespace: "team-a", ...ownedBy({ uid, controller: true }) },
    },
    { name: "restored without an owner", metadata: { namespace: "team-a" } },
    {
      name: "cluster-scoped, but controlled by the XR",
      metadata: ownedBy({ uid: "other" }, { uid, controller: true }),
    },
  ])("is admitted if it is $name", async ({ metadata }) => {
    expect(await outcome({ db: database(metadata) })).toBe("");
  });
});

describe("a cluster-scoped resource without an owner", () => {
  const observed = { db: database() };

  it.each([
    { name: "a restored claim", xr: claimedXr },
    { name: "a restored cluster-scoped XR", xr: clusterXr },
    { name: "a Path module", type: "Path" },
  ])("is admitted for $name", async (options) => {
    expect(await outcome(observed, options)).toBe("");
  });

  it("is admitted for a pinned step with a response policy", async () => {
    expect(
      await pinnedRefusal({
        composition: rule("permit", "composeResource"),
        request: { observed: { composite: namespacedXr, resources: observed } },
        response: {},
      }),
    ).toBe("");
  });
});
