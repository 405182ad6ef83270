import { chmod, readFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../../loader/oci/push-registry.js";
import { dirOf, runModule, sha256 } from "../run-module.js";

const OLD = `sha256:${"0".repeat(64)}`;

let store;
let registry;

beforeEach(async () => {
  store = new Store();
  registry = await new PushRegistry(store, null).listen();
});
afterEach(() => registry.close());

describe("cli/module/push --pin", () => {
  it("pins only the steps that use the reference", async () => {
    const others = `---\n${input("v2")}---\n${input(`v0@${OLD}`)}`;
    const dir = await dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": input("v1") + others,
      "b.yaml": input(`v1@${OLD}`),
    });

    const { code, stdout, stderr } = await push(dir, "a.yaml", "b.yaml");

    const digest = sha256(store.manifests.get("v1").bytes);
    expect(code).toBe(0);
    expect(stdout).toContain(`:v1@${digest}\n`);
    expect(stderr.split("\n").slice(-3)).toEqual([
      `module push: ${dir}/a.yaml:5: Input/greeter: pinned to ${digest}`,
      `module push: ${dir}/b.yaml:5: Input/greeter: pinned to ${digest}`,
      "",
    ]);
    expect(await readFile(join(dir, "a.yaml"), "utf8")).toBe(
      `${input("v1")}    expectedDigest: ${digest}\n${others}`,
    );
    expect(await readFile(join(dir, "b.yaml"), "utf8")).toBe(
      input(`v1@${digest}`),
    );
  });

  it("publishes nothing when no step uses the reference", async () => {
    const dir = await dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": input("v0"),
    });

    const { code, stdout, stderr } = await push(dir, "a.yaml");

    const repository = `${registry.host}/${REPOSITORY}`;
    expect({ code, stdout, stderr }).toEqual({
      ...{ code: 2, stdout: "" },
      stderr: `module push: --pin: no step names ${repository}:v1, and nothing was published; ${dir}/a.yaml:5: Input/greeter has "${repository}:v0": write the tag v1 there first\n`,
    });
    expect(store.manifests.size).toBe(0);
  });

  it("publishes nothing when a file cannot be read", async () => {
    const dir = await dirOf({
      "greeter.wasm": "\0asm\x01\0\0\0",
      "a.yaml": input("v1"),
    });

    const { code, stderr } = await push(dir, "a.yaml", "missing.yaml");

    expect(code).toBe(2);
    expect(stderr).toMatch(
      /^module push: --pin: cannot read ".*missing\.yaml": ENOENT.*\n$/,
    );
    expect(store.manifests.size).toBe(0);
  });

  it.skipIf(process.getuid?.() === 0)(
    "publishes nothing when a file cannot be written",
    async () => {
      const dir = await dirOf({
        "greeter.wasm": "\0asm\x01\0\0\0",
        "a.yaml": input("v1"),
      });
      await chmod(dir, 0o555);

      const { code, stderr } = await push(dir, "a.yaml");
      await chmod(dir, 0o755);

      expect(code).toBe(2);
      expect(stderr).toContain("cannot be written to");
      expect(store.manifests.size).toBe(0);
    },
  );
});

function input(tag) {
  return `\
apiVersion: wasm.fn.crossplane.io/v1
metadata: { name: greeter }
module:
  oci:
    ref: ${registry.host}/${REPOSITORY}:${tag}
`;
}

function push(dir, ...files) {
  return runModule([
    ...["push", join(dir, "greeter.wasm")],
    `${registry.host}/${REPOSITORY}:v1`,
    ...files.map((file) => `--pin=${join(dir, file)}`),
  ]);
}
