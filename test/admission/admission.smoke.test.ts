import { mkdir, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";

import {
  create,
  fromBinary,
  toBinary,
  type JsonObject,
} from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  startFunction,
  type ServerProcess,
} from "../support/harness/server.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  type RunFunctionResponse,
} from "../../src/gen/run_function_pb.js";
import { moduleWithResponse } from "../support/fixed-response.js";
import { guest } from "../support/guests.js";
import {
  connectFunction,
  type FunctionClient,
} from "../support/harness/client.js";
import { tempDir } from "../support/harness/workspace.js";

const OPERATOR_POLICY = `
permit (principal, action in [Action::"setEnv", Action::"spendCredential"], resource)
when { principal.namespace == "team-a" };

permit (principal, action in [Action::"usePrivateTmp", Action::"grantEgress"], resource);
`;

const MANIFEST = `
abi: 1
name: environ-dump
requires:
  env:
  - name: DATABASE_URL
    fromCredential: {name: db, key: url}
`;

/** End-to-end admission tests, with real policies, modules and a gRPC client. */
describe("admission", () => {
  let dir: string;
  let policyFile: string;
  let server: ServerProcess;
  let client: FunctionClient;
  beforeAll(async () => {
    dir = tempDir();
    const moduleDir = join(dir, "modules");
    policyFile = join(dir, "policy.cedar");
    await mkdir(moduleDir);
    const files: Record<string, string | Uint8Array> = {
      "echo.wasm": await guest("v1/echo"),
      "hello.wasm": await guest("v1/hello"),
      "http.wasm": await guest("v1/http"),
      "env-v1.wasm": await guest("wasi/environ-dump"),
      "env-v2.wasm": await guest("p2/environment-dump"),
      "short-ttl.wasm": await moduleWithResponse(
        create(RunFunctionResponseSchema, {
          meta: { ttl: { nanos: 1_000_000 } },
        }),
      ),
      "v1.yaml": MANIFEST,
      "v2.yaml": MANIFEST.replace("abi: 1", "abi: 2"),
      "tmp.yaml": "{abi: 1, requires: {filesystem: {privateTmp: true}}}",
      "egress.yaml":
        "{abi: 1, fallbacks: [http], requires: {egress: {http: [{host: other.example.com, methods: [GET]}]}}}",
    };
    for (const [name, content] of Object.entries(files))
      await writeFile(join(moduleDir, name), content);
    await writeFile(policyFile, OPERATOR_POLICY);
    server = await startFunction({
      moduleDir,
      cacheDir: join(dir, "cache"),
      flags: ["--sandbox-policy-file", policyFile],
    });
    client = connectFunction(server.address);
  });
  afterAll(async () => {
    client.close();
    await server.stop();
  });

  async function call(
    input: JsonObject,
    composite: JsonObject | null = xr(),
  ): Promise<RunFunctionResponse> {
    const needsDb = JSON.stringify(input["module"]).includes('"env-v');
    const bytes = toBinary(
      RunFunctionRequestSchema,
      create(RunFunctionRequestSchema, {
        meta: { tag: "c0ffee" },
        input: {
          apiVersion: "wasm.fn.crossplane.io/v1",
          kind: "Input",
          ...input,
        },
        ...(composite !== null && {
          observed: { composite: { resource: composite } },
        }),
        desired: { resources: { kept: { ready: 1 } } },
        credentials: needsDb
          ? {
              db: credential({
                url: "postgres://u:hunter2@db",
                password: "hunter2",
              }),
            }
          : {},
      }),
    );
    const response = await client.call(bytes, { deadlineMs: 30_000 });
    return fromBinary(RunFunctionResponseSchema, response);
  }

  const messageOf = async (...args: Parameters<typeof call>) =>
    (await call(...args)).results.map(({ message }) => message).join();

  it.each([
    { abi: "v1", file: "env-v1.wasm", manifestPath: "v1.yaml" },
    { abi: "v2", file: "env-v2.wasm", manifestPath: "v2.yaml" },
  ])(
    "binds a credential key to an environment variable for an ABI $abi guest",
    async (row) => {
      const module = {
        type: "Path",
        path: row.file,
        manifestPath: row.manifestPath,
      };

      expect(await messageOf({ module })).toBe(
        "DATABASE_URL=postgres://u:hunter2@db;",
      );
      expect(
        await messageOf({ module: { type: "Path", path: row.file } }),
      ).toContain('without the step\'s credential "db"');
    },
  );

  it("refuses a grant outside the namespace that the operator policy names", async () => {
    const module = {
      type: "Path",
      path: "env-v1.wasm",
      manifestPath: "v1.yaml",
    };

    expect(await messageOf({ module }, xr({}, "team-b"))).toMatch(
      /env-v1\.wasm .*\[DATABASE_URL\].* operator policy .*\(setEnv\)$/,
    );
  });

  it("lets the compositionPolicy narrow what the operator permits", async () => {
    const module = {
      type: "Path",
      path: "env-v1.wasm",
      manifestPath: "v1.yaml",
    };
    const narrow = (rule: string) =>
      messageOf({ module, compositionPolicy: rule });

    expect(
      await narrow(
        'forbid (principal, action == Action::"spendCredential", resource == Credential::"db");',
      ),
    ).toMatch(
      /DATABASE_URL from credential "db", .* compositionPolicy .*\(spendCredential\)$/,
    );
    expect(await narrow("forbid (principal, action, resource);")).toMatch(
      /^compositionPolicy is invalid: rule "policy0" is a forbid for every action/,
    );
    expect(
      await narrow(
        'permit (principal, action == Action::"setEnv", resource) when { context.keys.contains("DATABASE_URL") };',
      ),
    ).toBe("DATABASE_URL=postgres://u:hunter2@db;");
    expect(
      await narrow(
        'permit (principal, action == Action::"setEnvv", resource);',
      ),
    ).toMatch(/^compositionPolicy is invalid: cannot compile /);
  });

  it("grants a module the /tmp and egress rules that it requires", async () => {
    const module = (path: string, manifestPath: string) => ({
      module: { type: "Path", path, manifestPath },
    });

    expect(await messageOf(module("hello.wasm", "tmp.yaml"))).toBe(
      "hello world",
    );
    // The module calls a host that it was not granted, so no request is sent.
    expect(
      JSON.parse(await messageOf(module("http.wasm", "egress.yaml"))),
    ).toEqual({
      status: 0,
      error: 'sandbox.egress: no rule for host "api.example.com"',
    });
  });

  it("runs the module that the XR chooses, and skips the step if it chooses none", async () => {
    const module = {
      type: "Path",
      from: 'spec.hooks[0]["my.module"]',
      allowEmpty: true,
    };
    const chosen = (name: string) => xr({ hooks: [{ "my.module": name }] });

    expect(await messageOf({ module }, chosen("hello.wasm"))).toBe(
      "hello world",
    );
    expect(await messageOf({ module }, chosen("../policy.cedar"))).toContain(
      "leads out of --module-dir",
    );
    const skipped = await call({ module });
    expect(skipped.results).toEqual([]);
    expect(skipped.meta?.tag).toBe("c0ffee");
    expect(skipped.desired?.resources["kept"]?.ready).toBe(1);
  });

  it("raises a TTL of 1 ms to 10 s only when the XR chose the module", async () => {
    const path = "short-ttl.wasm";

    const chosen = await call(
      { module: { type: "Path", from: "spec.path" } },
      xr({ path }),
    );
    const fixed = await call({ module: { type: "Path", path } });

    expect(chosen.meta?.ttl).toMatchObject({ seconds: 10n, nanos: 0 });
    expect(fixed.meta?.ttl).toMatchObject({ seconds: 0n, nanos: 1_000_000 });
  });

  it("runs a static module for an Operation, and refuses module.from without an XR", async () => {
    const ran = await call(
      { module: { type: "Path", path: "hello.wasm" } },
      null,
    );
    const refused = await call(
      { module: { type: "Path", from: "spec.module", allowEmpty: true } },
      null,
    );

    expect(ran.results.map(({ message }) => message)).toEqual(["hello world"]);
    expect(refused.results.map(({ message }) => message)).toEqual([
      expect.stringMatching(
        /^module\.from: .*spec\.module .* Operation has no XR; use module\.path$/u,
      ),
    ]);
  });

  it("evaluates the policy against the canonical repository of an XR-chosen OCI module", async () => {
    const digest = `sha256:${"a".repeat(64)}`;
    const input = {
      module: { type: "OCI", from: "spec.module" },
      compositionPolicy:
        'permit (principal, action == Action::"pullModule", resource in Repository::"localhost:1/example");',
    };
    const naming = (ref: string) => xr({ module: { ref: `${ref}@${digest}` } });

    expect(
      await messageOf(input, naming("LOCALHOST:1/example/greeter")),
    ).toContain("localhost:1: connection refused");
    expect(
      await messageOf(input, naming("localhost:1/example-evil/greeter")),
    ).toMatch(
      /ref "localhost:1\/example-evil\/greeter", .* compositionPolicy .*\(pullModule\)$/,
    );
    expect(
      await messageOf(
        { module: input.module },
        naming("localhost:1/example/greeter"),
      ),
    ).toMatch(/OCI source, .* has no compositionPolicy/);
  });

  it("keeps serving after a policy that is nested too deeply for Cedar", async () => {
    const module = { type: "Path", path: "hello.wasm" };
    const nested = (depth: number) =>
      `permit (principal, action == Action::"setEnv", resource) when { ${"(".repeat(depth)}true${")".repeat(depth)} };`;

    expect(
      await messageOf({ module, compositionPolicy: nested(10_000) }),
    ).toMatch(/^compositionPolicy is invalid: /);
    expect(await messageOf({ module, compositionPolicy: nested(10) })).toBe(
      "hello world",
    );
  });

  it("keeps serving after SIGHUP, which reloads the policy", async () => {
    const module = { type: "Path", path: "hello.wasm" };

    process.kill(server.pid, "SIGHUP");

    // The signal is handled by the time of the second request.
    expect(await messageOf({ module })).toBe("hello world");
    expect(await messageOf({ module })).toBe("hello world");
  });

  it("reloads the operator policy when its file changes", async () => {
    const module = {
      type: "Path",
      path: "env-v1.wasm",
      manifestPath: "v1.yaml",
    };
    const replace = async (text: string) => {
      await writeFile(`${policyFile}.new`, text);
      await rename(`${policyFile}.new`, policyFile);
    };

    await replace("forbid (principal, action, resource);");
    await expect
      .poll(() => messageOf({ module }))
      .toMatch(/operator policy .* does not permit/);
    await replace("permit (principal");
    await replace(OPERATOR_POLICY);
    await expect
      .poll(() => messageOf({ module }))
      .toBe("DATABASE_URL=postgres://u:hunter2@db;");
  });
});

function xr(spec: JsonObject = {}, namespace = "team-a"): JsonObject {
  return {
    apiVersion: "example.org/v1",
    kind: "XApp",
    metadata: { name: "app", namespace },
    spec,
  };
}

function credential(data: Record<string, string>) {
  return {
    source: {
      case: "credentialData" as const,
      value: {
        data: Object.fromEntries(
          Object.entries(data).map(([key, value]) => [
            key,
            new TextEncoder().encode(value),
          ]),
        ),
      },
    },
  };
}
