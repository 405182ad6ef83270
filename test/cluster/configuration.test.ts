/** The recipe for shipping a module in a Configuration, with the Function installed by digest. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { parse, stringify } from "yaml";

import { textOf } from "../support/committed-files.js";
import { cannedModule, desiring } from "../support/canned-module.js";
import { codeBlock } from "../support/code-blocks.js";
import { run } from "./command.js";
import { pushPackage } from "./packages.js";
import { API_VERSION } from "./definitions.js";
import { create, createNamespace, kubectl, list, waitFor } from "./kubectl.js";
import { runOptions } from "./options.js";
import { inWorkspace } from "./workspace.js";

const NAME = "function-wasm-test-configuration";
const { insecureHost, registry } = runOptions();
const MODULE = `${registry}/shipped:v1.0.0`;
const at = (file: string) => inWorkspace("configuration", file);
const example = (file: string) =>
  textOf(`examples/package/${file}`)
    .replaceAll("Greeting", "Shipment")
    .replaceAll("greeting", "shipment");
const xr = {
  apiVersion: API_VERSION,
  kind: "Shipment",
  metadata: { name: "a", namespace: NAME },
  spec: {},
};

function cli(...args: string[]): void {
  const insecure = insecureHost ? ["--insecure-registry", insecureHost] : [];
  run(process.execPath, ["dist/main.js", ...args, ...insecure], {
    env: { ...process.env, XDG_CACHE_HOME: inWorkspace("cache") },
  });
}

async function pushModule(size: string, ...flags: string[]): Promise<void> {
  writeFileSync(at("m.wasm"), await cannedModule(desiring({ size })));
  cli("module", "push", at("m.wasm"), MODULE, "--overwrite", ...flags);
}

/** Pushes and pins the module, and returns the reference of its Configuration's package. */
async function release(size: string, version: string): Promise<string> {
  await pushModule(size, "--pin", at("composition.yaml"));
  cli("pin", "--check", at("."));
  return pushPackage(`configuration:${version}`, [
    codeBlock("docs/publishing.md", "yaml", "kind: Configuration"),
    example("xrd.yaml"),
    readFileSync(at("composition.yaml"), "utf8"),
  ]);
}

const sizes = () =>
  list("configmaps", "-n", NAME, "-l", "crossplane.io/composite").map(
    ({ data }) => data.size,
  );
const eventually = (check: () => void) =>
  vi.waitFor(check, { timeout: 240_000, interval: 2_000 });

describe("a module in a Configuration", { timeout: 600_000 }, () => {
  const remove = () => {
    kubectl(["delete", "namespace", NAME, "--ignore-not-found"]);
    kubectl(["delete", "configuration.pkg", NAME, "--ignore-not-found"]);
  };
  beforeAll(() => {
    remove();
    const composition = parse(example("composition.yaml"));
    const [{ functionRef, input, step }] = composition.spec.pipeline;
    const module = { type: "OCI", oci: { ref: MODULE } };
    composition.spec.pipeline = [
      {
        step,
        functionRef,
        input: { apiVersion: input.apiVersion, kind: "Input", module },
      },
    ];
    mkdirSync(at("."));
    writeFileSync(at("composition.yaml"), stringify(composition));
    createNamespace(NAME);
  });
  afterAll(remove);

  it("installs, and reconciles an XR", async () => {
    const configuration = {
      apiVersion: "pkg.crossplane.io/v1",
      kind: "Configuration",
      metadata: { name: NAME },
      spec: { package: await release("small", "v1.0.0") },
    };

    create(configuration);
    waitFor("Healthy", configuration);
    waitFor("Established", parse(example("xrd.yaml")));
    create(xr);

    await eventually(() => expect(sizes()).toEqual(["small"]));
  });

  it("refuses a republished tag, until the next release pins it", async () => {
    await pushModule("large");

    await eventually(() => {
      const [{ status }] = list("shipments", "-n", NAME);
      expect(status.conditions).toContainEqual(
        expect.objectContaining({
          type: "Synced",
          status: "False",
          message: expect.stringContaining("expectedDigest"),
        }),
      );
    });
    expect(sizes()).toEqual(["small"]);

    const patch = JSON.stringify({
      spec: { package: await release("large", "v1.0.1") },
    });
    kubectl(["patch", "configuration.pkg", NAME, "--type=merge", "-p", patch]);
    await eventually(() => expect(sizes()).toEqual(["large"]));
  });
});
