/** Crossplane does what the gate of docs/rolling-out.md plans for a pull request. */
import {
  afterAll,
  afterEach,
  beforeAll,
  describe,
  expect,
  it,
  vi,
} from "vitest";

import { codeBlock } from "../support/code-blocks.js";
import { root } from "../support/committed-files.js";
import { API_VERSION, compositionManifest, define } from "./definitions.js";
import { create, createNamespace, kubectl, list } from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { composedIn, createRepository, isSynced } from "./team.js";
import { inWorkspace } from "./workspace.js";

const NAMESPACE = "function-wasm-test-pull-request";
const PATIENCE = { timeout: 400_000, interval: 2_000 };
const SCRIPTS = {
  plain: {},
  peered: { peered: true },
  mail: { mail: true },
  ownerless: { ownerless: true },
};
const { sh, write } = createRepository("pull-request-repository");

/** See test/guests/go-buckets/rules.go. */
const NETWORK = [{ compose: "vpc" }, { context: { vpcId: "1" } }];
const DNS = [
  { when: "context.vpcId", unless: "spec.script.internal", compose: "zone" },
];
const RELEASED_NETWORK = [
  { compose: "vpc", fields: { metadata: { labels: { version: "2" } } } },
  { unless: "spec.script.peered", context: { vpcId: "1" } },
];
const RELEASED_DNS = [
  ...DNS,
  { when: "spec.script.mail", compose: "mx" },
  { when: "spec.script.ownerless", fatal: "the zone needs an owner" },
];

function step(name: string, module: string, rules: object[]) {
  const { functionRef, input } = stepOf(module);
  return { step: name, functionRef, input: { ...input, config: { rules } } };
}

function zone(name: string, script: object) {
  return {
    apiVersion: API_VERSION,
    kind: "XZone",
    metadata: { name, namespace: NAMESPACE },
    spec: { script },
  };
}

/** Runs the guide's export, and the gate that contains `text`. */
function plan(text = "--new-composition") {
  const gate = codeBlock("docs/rolling-out.md", "sh", text);
  const output = sh(`
    export PATH=${root}/build/bin:$PATH XDG_CACHE_HOME=${inWorkspace("cache")}
    ${runOptions().insecureHost ? `export INSECURE_REGISTRY=${runOptions().insecureHost}` : ""}
    ${codeBlock("docs/rolling-out.md", "sh", "> xrs.yaml").replaceAll("xbuckets", "xzones")}
    kubectl get xrd xzones.example.crossplane.io --output yaml > xrd.yaml
    mkdir -p crds && cp xrd.yaml crds
    cp ${root}/examples/package/policy.cedar .
    ${gate.trimEnd().replace("markdown", "json")} || echo $?`);
  const [report, code = "0"] = output.trimEnd().split("\n");
  return { code: Number(code), ...JSON.parse(report) };
}

/** The resource version of each composed resource, by `<XR>/<name in the pipeline>`. */
function versions(): Record<string, string> {
  return Object.fromEntries(
    composedIn(NAMESPACE).map(
      ({ metadata: { annotations, labels, resourceVersion } }) => [
        `${labels["crossplane.io/composite"]}/${annotations["crossplane.io/composition-resource-name"]}`,
        resourceVersion,
      ],
    ),
  );
}

/** The failures and effects that a report plans for the existing XRs. */
function plannedEvents(requests): string[] {
  return requests
    .filter(({ creation }) => !creation)
    .flatMap(({ effects, resource, verdict }) => {
      const xr = resource.split("/").at(-1);
      return verdict === "fails"
        ? [`fails ${xr}`]
        : effects.map(({ action, name }) => `${action} ${xr}/${name}`);
    })
    .sort();
}

/** What has happened in the cluster, in the terms of a plan. */
function eventsSince(before: Record<string, string>): string[] {
  const after = versions();
  const effects = Object.keys({ ...before, ...after })
    .filter((key) => before[key] !== after[key])
    .map((key) => {
      if (!(key in after)) return `delete ${key}`;
      return `${key in before ? "update" : "create"} ${key}`;
    });
  const failures = list("xzones", "-n", NAMESPACE)
    .filter(({ status }) =>
      status.conditions.some(
        (one) => one.type === "Synced" && one.status === "False",
      ),
    )
    .map(({ metadata }) => `fails ${metadata.name}`);
  return [...effects, ...failures].sort();
}

await publishModules("rules-v1", "rules-v2");

beforeAll(async () => {
  define("XZone", "Namespaced", [
    step("network", "rules-v1", NETWORK),
    step("dns", "rules-v1", DNS),
  ]);
  write("composition.yaml", compositionManifest("xzone"));
  const zones = Object.entries(SCRIPTS).map(([name, script]) =>
    zone(name, script),
  );
  sh("mkdir apps");
  for (const xr of zones) write(`apps/${xr.metadata.name}.yaml`, xr);
  sh(`git add composition.yaml apps
    git commit --message "Add zones"
    git update-ref refs/remotes/origin/main HEAD`);
  createNamespace(NAMESPACE);
  create(...zones);
  await vi.waitFor(() => {
    expect(list("xzones", "-n", NAMESPACE).filter(isSynced)).toHaveLength(4);
    expect(composedIn(NAMESPACE)).toHaveLength(8);
  }, PATIENCE);
});
afterAll(() => {
  kubectl(["delete", "namespace", NAMESPACE, "--timeout", "8m"]);
});

describe("a pull request on a repository with XRs", () => {
  const gate = '--deployed-xrs "$deployed/apps"';
  afterEach(() => void sh("git restore apps"));

  it("passes the gate if it changes nothing", () => {
    expect(plan(gate)).toMatchObject({
      code: 0,
      summary: { same: 8, total: 8 },
    });
  });

  it("fails the gate if an edited file loses a resource", () => {
    write("apps/plain.yaml", zone("plain", { internal: true }));

    const { code, requests } = plan(gate);

    expect(code).toBe(1);
    expect(plannedEvents(requests)).toEqual(["delete plain/zone"]);
  });

  it("fails the gate with each resource of a deleted file", () => {
    sh("rm apps/plain.yaml");

    const { code, requests } = plan(gate);

    expect(code).toBe(1);
    expect(plannedEvents(requests)).toEqual([
      "delete plain/vpc",
      "delete plain/zone",
    ]);
  });
});

describe("a pull request on a pipeline of two modules", () => {
  it("passes the gate if it changes nothing", () => {
    expect(plan()).toMatchObject({ code: 0, summary: { same: 8, total: 8 } });
  });

  it("has the planned failures and effects when it is deployed", async () => {
    const composition = compositionManifest("xzone");
    composition.spec.pipeline = [
      step("network", "rules-v2", RELEASED_NETWORK),
      step("dns", "rules-v2", RELEASED_DNS),
    ];
    write("composition.yaml", composition);
    const before = versions();

    const { code, requests } = plan();
    sh("kubectl apply --filename composition.yaml");

    const planned = plannedEvents(requests);
    expect(code).toBe(1);
    expect(planned).toEqual([
      "create mail/mx",
      "delete peered/zone",
      "fails ownerless",
      "update mail/vpc",
      "update peered/vpc",
      "update plain/vpc",
    ]);
    await expect.poll(() => eventsSince(before), PATIENCE).toEqual(planned);
  });
});
