/** The plan, the whole response and request replay in `module run`, and ignored changes in `module compare`. */
import { fromJson } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { echoWithoutMeta } from "../../support/canned-module.js";
import { moduleWithResponse } from "../../support/fixed-response.js";
import { inProcessProject } from "../../support/harness/in-process.js";

const CONFIG_MAP = { apiVersion: "v1", kind: "ConfigMap" };
const XR = {
  apiVersion: "example.org/v1",
  kind: "XApp",
  metadata: { name: "shop", namespace: "team-a" },
  spec: { size: "small" },
};
const LOGIN = {
  ...CONFIG_MAP,
  metadata: {
    name: "shop-login",
    namespace: "team-a",
    annotations: { "crossplane.io/composition-resource-name": "login" },
  },
};

const returning = (response: object) =>
  moduleWithResponse(fromJson(RunFunctionResponseSchema, response));
const composing = (resource: object) => ({
  desired: { resources: { login: { resource } } },
});

function compositionOf(path: string) {
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "Path", path },
  };
  return {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "apps" },
    spec: {
      compositeTypeRef: { apiVersion: XR.apiVersion, kind: XR.kind },
      pipeline: [{ step: "a", functionRef: { name: "function-wasm" }, input }],
    },
  };
}

describe("module run", () => {
  it("prints a plan, and exits with 1 for a deletion under --fail-on-delete", async () => {
    const { run } = inProcessProject({
      "empty.wasm": await returning({}),
      "login.wasm": await returning(composing(CONFIG_MAP)),
      "xr.json": XR,
      "observed.json": LOGIN,
    });
    const flags = "--xr xr.json -o observed.json";

    expect(await run(`module run empty.wasm ${flags}`)).toContain(
      'plan: delete "login" (ConfigMap team-a/shop-login)',
    );
    await run(`module run empty.wasm ${flags} --fail-on-delete`, 1);
    expect(
      await run(`module run login.wasm ${flags} --fail-on-delete`),
    ).toContain('plan: keep "login"');
    await run("module run login.wasm --xr xr.json --fail-on-delete", 2);
  });

  it("prints conditions, readiness, output, the TTL and each result's reason in both formats", async () => {
    const rest = {
      conditions: [
        { type: "Backup", status: "STATUS_CONDITION_FALSE", reason: "Old" },
      ],
      output: { rotatedKeys: 3 },
    };
    const result = {
      severity: "SEVERITY_WARNING",
      message: "little space",
      reason: "NearLimit",
      target: "TARGET_COMPOSITE_AND_CLAIM",
    };
    const resources = {
      a: { resource: CONFIG_MAP, ready: "READY_TRUE" },
      b: { resource: CONFIG_MAP },
    };
    const { stdoutOf } = inProcessProject({
      "a.wasm": await returning({
        ...rest,
        meta: { ttl: "754.5s" },
        results: [result],
        desired: { composite: { ready: "READY_FALSE" }, resources },
      }),
    });
    const expected = {
      ...rest,
      ttl: "754.5s",
      ready: {
        composite: "READY_FALSE",
        resources: { a: "READY_TRUE", b: "READY_UNSPECIFIED" },
      },
    };

    const text = parseAllDocuments(await stdoutOf("module run a.wasm"));
    const json = JSON.parse(await stdoutOf("module run a.wasm --output json"));

    expect(text.at(0).toJS()).toMatchObject(result);
    expect(text.at(-1).toJS()).toMatchObject({ kind: "Response", ...expected });
    expect(json).toMatchObject({ results: [result], ...expected });
  });

  describe("--request", () => {
    const payload = {
      meta: { capabilities: ["CAPABILITY_CAPABILITIES"], tag: "a" },
      observed: { composite: { resource: XR } },
    };
    const line = (type: string, fields = {}) => ({
      meta: { stepName: "a" },
      payload: { ...payload, ...fields },
      type,
    });

    async function replay(content: unknown, code = 0) {
      const { run } = inProcessProject({
        "echo.wasm": await echoWithoutMeta(),
        "request.json": content,
      });
      return await run("module run echo.wasm --request request.json", code);
    }

    it("replays a Pipeline Inspector line as the request inside it", async () => {
      expect(await replay(line("REQUEST"))).toBe(await replay(payload));
    });

    it("passes another function's input as the config, and mentions redacted secrets", async () => {
      const input = {
        apiVersion: "a.example.org/v1",
        kind: "Template",
        text: "b",
      };
      const data = { password: btoa("**REDACTED**") };
      const resource = { apiVersion: "v1", kind: "Secret", data };
      const requiredResources = { db: { items: [{ resource }] } };

      const output = await replay(
        line("REQUEST", { input, requiredResources }),
      );

      expect(output).toMatch(/config:\n +apiVersion: a.example.org\/v1/u);
      expect(output).toContain("the request has **REDACTED** in place of");
    });

    it("accepts a field of a newer Crossplane, with a warning", async () => {
      expect(await replay({ ...payload, future: 1 })).toContain(
        "ignoring unknown fields",
      );
    });

    it.each([
      ["an XR", XR, 'an object of kind "XApp"'],
      ["a response line", line("RESPONSE"), 'a line of type "RESPONSE"'],
      ["a response", { results: [], desired: {} }, "results"],
      ["an XR in place of observed", { observed: XR }, "apiVersion"],
      ["an empty object", {}, "an empty object"],
      [
        "a whole log",
        `${JSON.stringify(line("REQUEST"))}\n${JSON.stringify(line("RESPONSE"))}\n`,
        "expected one request, got 2 lines",
      ],
    ])("refuses %s", async (_name, content, message) => {
      expect(await replay(content, 2)).toContain(message);
    });
  });

  it("replays the request that render saved, with the same failure", async () => {
    const results = [{ severity: "SEVERITY_FATAL", message: "no region" }];
    const { run } = inProcessProject({
      "a.wasm": await returning({ results }),
      "xr.json": XR,
      "composition.json": compositionOf("a.wasm"),
    });
    await run(
      "render xr.json composition.json --module-dir . --save-request saved.json",
      1,
    );

    const output = await run(
      "module run a.wasm --request saved.json --save-request again.json",
      1,
    );

    expect(output).toContain("module run: no region");
    expect(output).toContain("--save-request: nothing was saved");
  });
});

describe("secrets under --fail-on-delete", () => {
  /** YAML and JSON escape or indent this value. */
  const KEPT = 'hunter2: "kept"\nand a second line';
  const secret = (name: string, data: object) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { ...LOGIN.metadata, name },
    data,
  });
  const data = { password: btoa(KEPT), short: btoa("hunter2") };
  const copies = {
    kept: KEPT,
    detail: "postgres://app:hunter2-detail@db",
    required: btoa("hunter2-required"),
    "hunter2-credential": "as a key",
    region: "eu-west-1",
  };
  const FILES =
    "-o observed.json --required-resources required.json --function-credentials api.json --sandbox-policy-file policy.cedar";
  const RENDER = `render xr.json composition.json --module-dir . -r -c ${FILES}`;
  const RUN = `module run a.wasm --xr xr.json ${FILES}`;

  async function setUp(severity = "SEVERITY_NORMAL") {
    const composition = compositionOf("a.wasm");
    const secretRef = { name: "api", namespace: "team-a" };
    Object.assign(composition.spec.pipeline[0], {
      credentials: [{ name: "api", source: "Secret", secretRef }],
    });
    const plain = (name: string, text: string) => ({
      ...secret(name, { password: btoa(text) }),
      metadata: { name, namespace: "team-a" },
    });
    const db = {
      apiVersion: "example.org/v1",
      kind: "Database",
      metadata: {
        name: "db",
        namespace: "team-a",
        annotations: { "crossplane.io/composition-resource-name": "db" },
      },
      spec: {
        writeConnectionSecretToRef: { name: "conn", namespace: "team-a" },
      },
    };
    const selector = { apiVersion: "v1", kind: "Secret", namespace: "team-a" };
    const items = [
      secret("shop-login", data),
      db,
      plain("conn", "hunter2-detail"),
    ];
    const manifest = {
      apiVersion: "v1",
      kind: "Secret",
      stringData: { a: "hunter2" },
    };
    return inProcessProject({
      "a.wasm": await returning({
        desired: {
          composite: { resource: { status: copies } },
          resources: {
            login: { resource: secret("shop-login", data) },
            db: { resource: { ...db, spec: { copies, manifest } } },
            // The plan prints this name on stderr.
            "hunter2-required": { resource: CONFIG_MAP },
          },
        },
        context: copies,
        results: [
          { severity: "SEVERITY_NORMAL", message: `kept ${KEPT}` },
          { severity, message: "hunter2-credential" },
        ],
        requirements: {
          resources: { a: { ...selector, matchName: "shared" } },
        },
      }),
      "policy.cedar":
        'permit (principal, action == Action::"spendCredential", resource);',
      "wasmfn.yaml": { abi: 1, requires: { credentials: ["api"] } },
      "xr.json": XR,
      "composition.json": {
        ...composition,
        spec: {
          ...composition.spec,
          pipeline: composition.spec.pipeline.map(withManifest),
        },
      },
      "observed.json": { apiVersion: "v1", kind: "List", items },
      "required.json": plain("shared", "hunter2-required"),
      "api.json": plain("api", "hunter2-credential"),
    });
  }

  function withManifest(step) {
    const module = { ...step.input.module, manifestPath: "wasmfn.yaml" };
    return { ...step, input: { ...step.input, module } };
  }

  it.each([RENDER, RUN, `${RUN} --output json`])(
    "are redacted by %s",
    async (args) => {
      const { run, stdoutOf } = await setUp();

      const output = await run(`${args} --fail-on-delete`);
      const stdout = await stdoutOf(`${args} --fail-on-delete`);

      // "aHVudGVy" is the start of each secret in base64.
      expect(output).not.toMatch(/hunter2|aHVudGVy|second line/u);
      expect(output).toContain('plan: keep "login"');
      expect(stdout).toContain("eu-west-1");
      expect(parseAllDocuments(stdout).flatMap(({ errors }) => errors)).toEqual(
        [],
      );
    },
  );

  it.each([
    "render xr.json composition.json --module-dir .",
    "module run a.wasm --xr xr.json",
  ])("are printed without the flag by %s", async (args) => {
    const login = secret("shop-login", { password: btoa("sample-value") });
    const { stdoutOf } = inProcessProject({
      "a.wasm": await returning(composing(login)),
      "xr.json": XR,
      "composition.json": compositionOf("a.wasm"),
      "observed.json": login,
    });

    expect(await stdoutOf(`${args} -o observed.json`)).toContain(
      btoa("sample-value"),
    );
  });

  it.each([
    "render xr.json composition.json --module-dir .",
    "module run a.wasm --xr xr.json",
  ])(
    "do not hide a resource's name in %s, unless it is a password",
    async (args) => {
      const login = secret("shop-login", {
        DB: btoa("payments"),
        PASSWORD: btoa("hunter2-long"),
      });
      const named = (name: string) => ({
        ...CONFIG_MAP,
        metadata: {
          name,
          namespace: "team-a",
          annotations: { "crossplane.io/composition-resource-name": name },
        },
      });
      const items = [login, named("payments"), named("hunter2-long")];
      const { run } = inProcessProject({
        "a.wasm": await returning(composing(login)),
        "xr.json": XR,
        "composition.json": compositionOf("a.wasm"),
        "observed.json": { apiVersion: "v1", kind: "List", items },
      });

      const output = await run(`${args} -o observed.json --fail-on-delete`, 1);

      expect(output).toContain('plan: delete "payments"');
      expect(output).toMatch(/would delete .*team-a\/payments/u);
      expect(output).not.toMatch(/hunter2|aHVudGVy/u);
    },
  );

  it("are redacted in the results of a failed pipeline", async () => {
    const { run } = await setUp("SEVERITY_FATAL");

    const output = await run(`${RENDER} --fail-on-delete`, 1);

    expect(output).toContain("kept (redacted)");
    expect(output).not.toContain("hunter2");
  });
});

describe("module compare", () => {
  async function compare(
    next: object,
    code: number,
    observed = "-o observed.json",
  ) {
    const { run } = inProcessProject({
      "old.wasm": await returning(composing(CONFIG_MAP)),
      "new.wasm": await returning(next),
      "xr.json": XR,
      "observed.json": LOGIN,
      "composition.json": compositionOf("old.wasm"),
    });
    return await run(
      `module compare old.wasm new.wasm --xrs xr.json --composition composition.json --module-dir . ${observed}`,
      code,
    );
  }

  const renamed = composing({ ...CONFIG_MAP, metadata: { name: "new" } });

  it("reports changes that Crossplane ignores only in a note", async () => {
    const connectionDetails = { a: "YQ==" };
    const resource = {
      ...CONFIG_MAP,
      metadata: { name: "new", namespace: "other", labels: {} },
      status: { a: 1 },
    };

    const output = await compare(
      {
        desired: {
          composite: {
            resource: { spec: { size: "large" } },
            connectionDetails,
          },
          resources: { login: { resource, connectionDetails } },
        },
        conditions: [{ type: "Ready", status: "STATUS_CONDITION_TRUE" }],
        output: { a: 1 },
      },
      0,
    );

    expect(output).toMatch(
      /the same\n +note +Crossplane ignores the change of login \(ConfigMap\) metadata.name, /u,
    );
  });

  it("reports the name of a resource that does not exist yet", async () => {
    expect(await compare(renamed, 1, "")).toContain(
      "metadata.name: (none) → new",
    );
  });

  it("notes that a change of kind leaves the resource behind", async () => {
    expect(
      await compare(composing({ ...CONFIG_MAP, kind: "Secret" }), 1),
    ).toContain("login (ConfigMap)    left behind (team-a/shop-login)");
  });
});
