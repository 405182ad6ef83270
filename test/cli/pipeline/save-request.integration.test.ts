import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import { inProcessProject } from "../../support/harness/in-process.js";

const base64 = (text: string) => Buffer.from(text).toString("base64");
const secret = (name: string) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name, namespace: "default" },
  data: { password: base64(`${name}-classified`) },
});
const xr = {
  apiVersion: "example.org/v1",
  kind: "XApp",
  metadata: { name: "app" },
  spec: { size: "large" },
};

async function setUp(files: Record<string, unknown> = {}) {
  const { dir, run } = inProcessProject({
    "hello.wasm": await guest("v1/hello"),
    "abort.wasm": await guest("v1/abort"),
    "xr.json": xr,
    ...files,
  });
  const read = (file: string) => readFileSync(join(dir, file), "utf8");
  return { dir, run, read };
}

describe("module run --save-request", () => {
  it("replaces the file with a request that --request replays", async () => {
    const { run, read } = await setUp({ "warmup.json": {} });

    const output = await run(
      "module run hello.wasm --xr xr.json --config '{a: b}' --save-request warmup.json",
    );

    expect(output).toContain("saved the request to warmup.json");
    const saved = JSON.parse(read("warmup.json"));
    expect(saved.observed.composite.resource).toMatchObject(xr);
    expect(saved.input).toEqual({
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      config: { a: "b" },
    });
    expect(saved).not.toHaveProperty("meta");
    expect(await run("module run hello.wasm --request warmup.json")).toContain(
      "hello world",
    );
  });

  it("omits credentials and Secrets, and redacts nested Secrets, connection details and copies", async () => {
    const kept = { resource: { ...xr, spec: { manifest: secret("nested") } } };
    const resources = (name: string) => ({
      kept,
      secret: { resource: secret(name) },
    });
    const connectionDetails = { password: base64("detail-classified") };
    const { run, read } = await setUp({
      "request.json": {
        input: { module: { type: "Path", from: "spec.module" } },
        observed: {
          composite: { resource: xr, connectionDetails },
          resources: resources("observed"),
        },
        desired: { resources: resources("desired") },
        requiredResources: {
          a: { items: Object.values(resources("required")) },
        },
        extraResources: { a: { items: Object.values(resources("extra")) } },
        credentials: { db: { credentialData: { data: secret("db").data } } },
        context: { copies: ["db-classified", "observed-classified"] },
      },
    });

    const output = await run(
      "module run hello.wasm --request request.json --save-request saved.json",
    );

    const listedAs = (verb: string) =>
      new RegExp(`${verb} \\w+ the saved request: (.*)`, "u")
        .exec(output)[1]
        .split(", ");
    expect(listedAs("removed")).toEqual([
      "input.module",
      "credentials",
      "observed.resources.secret",
      "desired.resources.secret",
      "requiredResources.a.items[1]",
      "extraResources.a.items[1]",
    ]);
    expect(listedAs("redacted")).toContain("context.copies[0]");
    expect(listedAs("redacted").join()).not.toContain("credentials");
    expect(output).not.toContain("looks like a secret");

    const text = read("saved.json");
    expect(text).not.toContain("classified");
    for (const name of ["nested", "detail", "db"])
      expect(text).not.toContain(base64(`${name}-classified`));
    const saved = JSON.parse(text);
    expect(saved).not.toHaveProperty("credentials");
    for (const state of [saved.observed, saved.desired])
      expect(Object.keys(state.resources)).toEqual(["kept"]);
    for (const { a } of [saved.requiredResources, saved.extraResources])
      expect(a.items).toMatchObject([{ resource: { kind: "XApp" } }]);
  });

  it("redacts and lists the fields that look secret, but no reference to a secret", async () => {
    const spec = {
      env: [
        { name: "API_TOKEN", value: "hunter2" },
        { name: "DATABASE_URL", value: "postgres://shop:hunter2@db/shop" },
        { name: "REGION", value: "eu" },
      ],
      auth: { password: "hunter2", "api-key": "hunter2", secretName: "db" },
      clientSecret: { value: "hunter2" },
      secrets: { db: "hunter2" },
      imagePullSecrets: [{ name: "pull" }],
      tokens: ["hunter2"],
      passwordSecretRef: { name: "db", key: "password" },
      tolerations: [{ key: "spot", operator: "Exists" }],
      automountServiceAccountToken: true,
      credentials: [{ name: "db", value: "hunter2" }],
      pinPassword: 24681357,
      passwordLength: 32,
      adminPassword: "hunter2-admin",
      command: "login admin hunter2-admin",
      secretStore: "production",
      stage: "production",
    };
    const { read, run } = await setUp({ "xr.json": { ...xr, spec } });

    const output = await run(
      "module run hello.wasm --xr xr.json --config '{apiToken: hunter2}' --save-request saved.json",
    );

    const [, paths] = /redacted in the saved request: (.*)/u.exec(output);
    expect(
      paths
        .replaceAll("observed.composite.resource.spec.", "")
        .split(", ")
        .sort(),
    ).toEqual([
      "adminPassword",
      "auth.api-key",
      "auth.password",
      "clientSecret.value",
      "command",
      "credentials[0].value (db)",
      "env[0].value (API_TOKEN)",
      "env[1].value (DATABASE_URL)",
      "input.config.apiToken",
      "pinPassword",
      "secretStore",
      "secrets.db",
      "tokens[0]",
    ]);
    const text = read("saved.json");
    expect(output + text).not.toContain("hunter2");
    expect(JSON.parse(text).observed.composite.resource.spec).toMatchObject({
      auth: { password: "(left out)", secretName: "db" },
      passwordSecretRef: spec.passwordSecretRef,
      pinPassword: 0,
      passwordLength: 32,
      stage: "production",
    });
    await run("module run hello.wasm --request saved.json");
  });

  it("redacts copies of listed passwords, and keeps the XR's name and ordinary fields", async () => {
    const name = "shop-production";
    const kept = {
      tolerations: [{ key: "spot", effect: "NoSchedule" }],
      tokenExpiry: "1h",
      environment: "development",
      region: "eu-central-1",
      credentials: { source: "IRSA" },
    };
    const spec = {
      ...kept,
      clientSecret: name,
      passwords: { alice: "hunter2-alice" },
      copy: "hunter2-alice",
      tokens: [
        {
          name: "deploy",
          environment: kept.environment,
          value: "hunter2-deploy",
        },
      ],
      otherCopy: "hunter2-deploy",
      accessTokens: { region: kept.region },
    };
    const { read, run } = await setUp({
      "xr.json": { ...xr, metadata: { ...xr.metadata, name }, spec },
    });

    await run("module run hello.wasm --xr xr.json --save-request saved.json");

    const text = read("saved.json");
    expect(text).not.toContain("hunter2");
    expect(JSON.parse(text).observed.composite.resource).toMatchObject({
      metadata: { name },
      spec: kept,
    });
  });

  it("saves a valid request if a resource's name looks secret", async () => {
    const resources = { credentials: { resource: xr, ready: "READY_TRUE" } };
    const { read, run } = await setUp({
      "request.json": { desired: { resources } },
    });

    await run(
      "module run hello.wasm --request request.json --save-request saved.json",
    );

    expect(JSON.parse(read("saved.json")).desired).toEqual({ resources });
  });

  it("saves nothing after a fatal result", async () => {
    const { dir, run } = await setUp();

    await run("module run abort.wasm --save-request saved.json", 1);

    expect(existsSync(join(dir, "saved.json"))).toBe(false);
  });

  it.each([
    ["./xr.json", "expected a file that this command does not read"],
    ["hello.wasm", "expected a file that this command does not read"],
    [".", "got a directory"],
    ["missing/saved.json", "--save-request"],
  ])("refuses the path %s", async (path, message) => {
    const { run, read } = await setUp();

    expect(
      await run(`module run hello.wasm --xr xr.json --save-request ${path}`, 2),
    ).toContain(message);
    expect(JSON.parse(read("xr.json"))).toEqual(xr);
  });
});
