/** The previews refuse the calls that the server refuses, also if they substitute a module. */
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { cannedModule, desiring } from "../support/canned-module.js";
import { useInProcessWorkspace } from "../support/harness/in-process.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../support/harness/registry/scripted-registry.js";

const TYPE = { apiVersion: "example.org/v1", kind: "XApp" };
const CLAIM = { ...TYPE, kind: "App", name: "app", namespace: "team-a" };
const XRS = {
  namespaced: { metadata: { name: "app", namespace: "team-a" }, spec: {} },
  claimed: { metadata: { name: "app" }, spec: { claimRef: CLAIM } },
  nested: {
    metadata: {
      name: "app",
      labels: { "crossplane.io/claim-namespace": "team-a" },
    },
    spec: {},
  },
  "cluster-scoped": { metadata: { name: "app" }, spec: {} },
};
const SECRET = {
  apiVersion: "v1",
  kind: "Secret",
  match: { case: "matchName", value: "admin" },
  namespace: "crossplane-system",
} as const;
const SETTINGS = {
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name: "settings", namespace: "team-a" },
};
const STORE = { apiVersion: "v1", kind: "ConfigMap" };
const RESPONSES = {
  composer: desiring({ greeting: "hello" }),
  editor: { desired: { composite: { resource: { spec: { size: 1 } } } } },
  keeper: { desired: { resources: { store: { resource: STORE } } } },
  reader: { requirements: { resources: { admin: SECRET } } },
};

type ModuleName = keyof typeof RESPONSES;

interface Scenario {
  readonly name: ModuleName;
  readonly xr: keyof typeof XRS;
  /** The Input's `module`. */
  readonly module: object;
  /** The XR's `spec.module`. */
  readonly chosen?: unknown;
  readonly permit?: string;
  readonly credentials?: readonly string[];
  /** Whether the step's own `requirements` name {@link SETTINGS}. */
  readonly hasRequirement?: boolean;
  /** The metadata of an object without an owner, which the XR's `resourceRefs` list. */
  readonly referenced?: object;
}

const { run, write } = useInProcessWorkspace();
let registry: ScriptedRegistry;
const refs: Record<string, string> = {};
const digests: Record<string, string> = {};

beforeAll(async () => {
  registry = await startScriptedRegistry();
  for (const [name, response] of Object.entries(RESPONSES)) {
    const wasm = await cannedModule(response);
    const { manifestDigest, moduleDigest } = registry.addModule(
      `acme/${name}`,
      { wasm },
    );
    refs[name] = `${registry.authority}/acme/${name}@${manifestDigest}`;
    digests[name] = moduleDigest;
    write(`${name}.wasm`, wasm);
  }
});
afterAll(() => registry.stop());

/** Writes one step, as a Composition with its XR and as a recorded request. */
function writeFiles(scenario: Scenario): void {
  const { chosen, credentials = [], module, name, permit = "" } = scenario;
  const { metadata, spec } = XRS[scenario.xr];
  const store = scenario.referenced && {
    ...STORE,
    metadata: {
      name: "store",
      annotations: { "crossplane.io/composition-resource-name": "store" },
      ...scenario.referenced,
    },
  };
  const crossplane = store && { resourceRefs: [{ ...STORE, name: "store" }] };
  const xr = {
    ...TYPE,
    metadata,
    spec: { ...spec, crossplane, module: chosen },
  };
  const compositionPolicy = `permit (principal, action == Action::"pullModule", resource); ${permit}`;
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module,
    compositionPolicy,
  };
  const secretRef = { name: "login", namespace: "default" };
  const login = { username: "me", password: "hunter2-hunter2" };
  const { metadata: place, ...type } = SETTINGS;
  const requirement = { requirementName: "settings", ...type, ...place };
  const step = {
    step: "app",
    functionRef: { name: "function-wasm" },
    input,
    credentials: credentials.map((one) => ({
      name: one,
      source: "Secret",
      secretRef,
    })),
    ...(scenario.hasRequirement && {
      requirements: { requiredResources: [requirement] },
    }),
  };
  const data = {
    username: btoa(login.username),
    password: btoa(login.password),
  };
  write("xr.json", xr);
  write("observed.json", {
    apiVersion: "v1",
    kind: "List",
    items: store ? [store] : [],
  });
  write("required.json", SETTINGS);
  write("secret.json", {
    apiVersion: "v1",
    kind: "Secret",
    metadata: secretRef,
    data,
  });
  write("composition.json", {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "app" },
    spec: { compositeTypeRef: TYPE, mode: "Pipeline", pipeline: [step] },
  });
  write("recorded.json", {
    kind: "RecordedRequest",
    version: 1,
    time: "2026-12-24T10:11:12.345Z",
    resource: "XApp/app",
    module: {
      location: `${registry.authority}/acme/${name}`,
      type: "OCI",
      digest: digests[name],
      artifact: null,
    },
    outcome: "ok",
    leftOut: [],
    request: {
      input,
      observed: {
        composite: { resource: xr },
        resources: store && { store: { resource: store } },
      },
      ...(scenario.hasRequirement && {
        requiredResources: { settings: { items: [{ resource: SETTINGS }] } },
      }),
      credentials: Object.fromEntries(
        credentials.map((one) => [one, { credentialData: { data } }]),
      ),
    },
  });
}

const FILES =
  "--function-credentials secret.json --required-resources required.json";
const fromXrs = `--xrs xr.json --composition composition.json ${FILES}`;

/** In these arguments, FILE is the module's file, and REF is its reference. */
const COMMANDS = [
  `render xr.json composition.json ${FILES}`,
  "module run FILE --request recorded.json",
  "module explain recorded.json",
  "module compare FILE FILE --requests recorded.json",
  "module compare REF REF --requests recorded.json",
  `module compare FILE FILE ${fromXrs}`,
  "validate composition.json --resolve --requests recorded.json",
];

async function preview(command: string, scenario: Scenario, flags = "") {
  writeFiles(scenario);
  const args = command
    .replaceAll("FILE", `${scenario.name}.wasm`)
    .replaceAll("REF", refs[scenario.name] ?? "");
  const observed =
    scenario.referenced && command.includes("xr.json")
      ? "--observed-resources observed.json"
      : "";
  const moduleDir = command.startsWith("module run") ? "" : "--module-dir .";
  const { code, stderr, stdout } = await run(
    `${args} ${observed} ${moduleDir} ${flags}`,
  );
  return { code, output: stdout + stderr };
}

describe.each(COMMANDS)("%s", (command) => {
  async function expectRefusal(scenario: Scenario, want: string) {
    const { code, output } = await preview(command, scenario);
    expect(output).toContain(want);
    expect(code, output).not.toBe(0);
  }
  async function expectSuccess(scenario: Scenario) {
    const { code, output } = await preview(command, scenario);
    expect(code, output).toBe(0);
  }

  describe("the default for tenants", () => {
    const hook = (name: ModuleName, xr: Scenario["xr"]): Scenario => ({
      name,
      xr,
      module: { type: "OCI", from: "spec.module" },
      chosen: { ref: refs[name] },
    });

    it.each(["namespaced", "claimed", "cluster-scoped"] as const)(
      "refuses a resource selector for a %s XR",
      (xr) => expectRefusal(hook("reader", xr), "by kind (requireResource)"),
    );

    it.each(["claimed", "nested", "cluster-scoped"] as const)(
      "refuses a composed resource for a %s XR",
      (xr) => expectRefusal(hook("composer", xr), "by kind (composeResource)"),
    );

    it("allows a ConfigMap for a namespaced XR", () =>
      expectSuccess(hook("composer", "namespaced")));

    const compose = (resource: string) => ({
      ...hook("composer", "claimed"),
      permit: `permit (principal, action == Action::"composeResource", ${resource});`,
    });

    it("is lifted by a permit that names the kind", () =>
      expectSuccess(compose('resource == Kind::"core/ConfigMap"')));

    it("is not lifted by a permit for any kind", () =>
      expectRefusal(compose("resource"), "by kind (composeResource)"));

    const reading = (kind: string) =>
      `permit (principal, action == Action::"requireResource", resource == Kind::"core/${kind}");`;

    it("is lifted for another namespace only by @unconfined", async () => {
      const scenario = hook("reader", "namespaced");
      const permit = reading("Secret");

      await expectRefusal(
        { ...scenario, permit },
        "outside the tenant's namespace",
      );
      const { output } = await preview(command, {
        ...scenario,
        permit: `@unconfined ${permit}`,
      });
      expect(output).not.toContain("does not permit");
    });

    it("refuses the step's own requirement without a permit", async () => {
      const scenario = {
        ...hook("composer", "namespaced"),
        hasRequirement: true,
      };

      await expectRefusal(scenario, "by kind (requireResource)");
      await expectSuccess({ ...scenario, permit: reading("ConfigMap") });
    });

    it("refuses an exported cluster-scoped object that the XR only refers to", async () => {
      const referring = (referenced: object) => ({
        ...hook("keeper", "namespaced"),
        referenced,
      });

      await expectRefusal(
        referring({ uid: "u" }),
        "neither in the XR's namespace",
      );
      await expectSuccess(referring({ uid: "u", namespace: "team-a" }));
      // A file gets the namespace that a handwritten object omits, but a request is sent as it is.
      if (command.includes("xr.json")) await expectSuccess(referring({}));
    });

    it("refuses a changed spec for a claim", async () => {
      await expectRefusal(hook("editor", "claimed"), "changed the spec");
      await expectSuccess(hook("editor", "namespaced"));
    });

    it("does not apply to a Path module that the XR chooses", () =>
      expectSuccess({
        ...hook("composer", "claimed"),
        module: { type: "Path", from: "spec.module" },
        chosen: "composer.wasm",
      }));

    it("does not apply to a pinned module", () =>
      expectSuccess({
        ...hook("composer", "claimed"),
        module: { type: "OCI", oci: { ref: refs["composer"] } },
      }));
  });

  describe("step credentials", () => {
    const pinned = (credentials: readonly string[]): Scenario => ({
      name: "composer",
      xr: "namespaced",
      module: {
        type: "OCI",
        oci: { ref: refs["composer"], credentials: "pull" },
      },
      credentials,
    });

    it("refuses a pinned step whose module would not receive one", () =>
      expectRefusal(
        pinned(["dns", "pull"]),
        `would run without the step's credential "dns"`,
      ));

    it("allows the pull credential", () => expectSuccess(pinned(["pull"])));

    it("allows any credential in a module.from step", () =>
      expectSuccess({
        ...pinned(["dns"]),
        module: { type: "OCI", from: "spec.module" },
        chosen: { ref: refs["composer"] },
      }));
  });
});

it("render warns about a refused requirement whose object the files lack", async () => {
  const render = (permit: string) =>
    preview("render xr.json composition.json", {
      name: "composer",
      xr: "namespaced",
      module: { type: "OCI", from: "spec.module" },
      chosen: { ref: refs["composer"] },
      hasRequirement: true,
      permit,
    });

  const { code, output } = await render("");
  const [rule] = /permit \(principal.*;/u.exec(output);

  expect(code).toBe(0);
  expect(output).toContain("[requirement-refused]");
  expect((await render(rule)).output).not.toContain("warning");
});

describe("an operator's forbid for a module on the command line", () => {
  const command = "module compare REF REF --requests recorded.json";
  function compare(condition: string) {
    write(
      "policy.cedar",
      `forbid (principal, action == Action::"pullModule", resource) ${condition};`,
    );
    const module = { type: "Path", path: "composer.wasm" };
    return preview(
      command,
      { name: "composer", xr: "namespaced", module },
      "--sandbox-policy-file policy.cedar",
    );
  }

  it("does not refuse an XR that it exempts", async () => {
    const { code, output } = await compare(
      'unless { principal.namespace == "team-a" }',
    );

    expect(code, output).toBe(0);
  });

  it("refuses an XR that it selects", async () => {
    const { code, output } = await compare(
      'when { principal.namespace == "team-a" }',
    );

    expect(output).toContain("forbids");
    expect(code, output).not.toBe(0);
  });

  it("refuses the pull if it applies to every XR", async () => {
    const before = registry.requests.length;

    const { code, output } = await compare("");

    expect(output).toContain("forbids");
    expect(code, output).toBe(2);
    expect(registry.requests).toHaveLength(before);
  });
});
