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

    await run(
      "module run hello.wasm --request request.json --save-request saved.json",
    );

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
