import { describe, expect, it, onTestFinished } from "vitest";

import { sha256 } from "../../support/digest.js";
import { registryError } from "../../support/harness/registry/registry-auth.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { dirOf, tempDir } from "../../support/harness/workspace.js";
import { compositionOf, inputOf, jsonLines, validate } from "./fixtures.js";

const MANIFEST = '{"abi":1}';
const WASM = Buffer.from("module");
const MANIFEST_DIGEST = sha256(Buffer.from(MANIFEST));
const WASM_DIGEST = sha256(WASM);

/** Validates two steps with the same module once, which fills the cache. */
async function setUp(form: string) {
  const registry = await startScriptedRegistry();
  onTestFinished(() => registry.stop());
  const { manifestDigest } = registry.addModule("a/b", {
    wasm: WASM,
    manifest: MANIFEST,
    tag: "v1",
  });
  const repository = `${registry.authority}/a/b`;
  const ref = `${repository}@${manifestDigest}`;
  const blobs = `${registry.url}/v2/a/b/blobs`;
  const module = {
    digest: { type: "OCI", oci: { ref } },
    private: { type: "OCI", oci: { ref, credentials: "pull" } },
    tag: {
      type: "OCI",
      oci: { ref: `${repository}:v1`, expectedDigest: manifestDigest },
    },
    mirror: {
      type: "OCI",
      oci: { ref: `upstream.invalid/a/b@${manifestDigest}` },
    },
    url: {
      type: "HTTP",
      http: {
        url: `${blobs}/${WASM_DIGEST}`,
        digest: WASM_DIGEST,
        manifestURL: `${blobs}/${MANIFEST_DIGEST}`,
        manifestDigest: MANIFEST_DIGEST,
      },
    },
  }[form];
  const credential = {
    name: "pull",
    source: "Secret",
    secretRef: { namespace: "a", name: "b" },
  };
  const step = {
    input: inputOf({ module }),
    credentials: form === "private" ? [credential] : [],
  };
  const cacheDir = tempDir();
  const args = [
    dirOf({ "a.yaml": JSON.stringify(compositionOf([step, step])) }),
    "--resolve",
    `--registry-mirror=upstream.invalid=${registry.authority}`,
    "--registry-mirror-only",
  ];
  const run = (output = "json", cache = cacheDir) =>
    validate([...args, `--output=${output}`, `--cache-dir=${cache}`]);
  expect((await run("text")).stdout).toContain(
    "2 admitted, 0 refused, 0 warnings",
  );
  return { registry, run };
}

describe("validate --resolve with a cached module", () => {
  it.each([
    ["digest", "/manifests/"],
    ["digest", WASM_DIGEST],
    ["digest", MANIFEST_DIGEST],
    ["tag", WASM_DIGEST],
    ["mirror", "/manifests/"],
    ["url", WASM_DIGEST],
    ["url", MANIFEST_DIGEST],
  ])("refuses a module by %s after the deletion of %s", async (form, part) => {
    const { registry, run } = await setUp(form);
    registry.intercept(({ path }) =>
      path.includes(part) ? registryError(404, "NAME_UNKNOWN") : "pass",
    );

    const { code, stdout } = await run();

    const refusal = { code: "module-not-found" };
    expect(jsonLines(stdout)).toMatchObject([refusal, refusal]);
    expect(code).toBe(1);
  });

  it.each(["digest", "url"])(
    "downloads a module by %s once in each run",
    async (form) => {
      const { registry, run } = await setUp(form);

      await run();

      expect(
        registry.requests.filter(({ path }) => path.endsWith(WASM_DIGEST)),
      ).toHaveLength(2);
    },
  );

  it.each(["digest", "tag", "url"])(
    "admits a module by %s during an outage, and reports what it did not check",
    async (form) => {
      const { registry, run } = await setUp(form);
      await registry.stop();

      const { code, stdout } = await run("text");

      expect(stdout).toContain("warning: only the cached module was checked");
      expect(stdout).toContain("not checked: whether each cached module");
      expect(stdout).not.toContain("permission to pull");
      expect(code).toBe(0);
    },
  );

  it("waits only once for an unreachable server if the cache is empty", async () => {
    const { registry, run } = await setUp("url");
    await registry.stop();

    const { code, stderr } = await run("text", tempDir());

    expect(stderr.split("\n")[0]).toContain("circuit breaker open");
    expect(code).toBe(2);
  });

  it("fails if the registry now requires a credential that the step lacks", async () => {
    const { registry, run } = await setUp("digest");
    registry.requireBasic({ username: "u", password: "hunter2" });

    expect(await run()).toMatchObject({ code: 2 });
  });

  it("warns if only the cluster has the pull credential", async () => {
    const { registry, run } = await setUp("private");
    registry.requireBasic({ username: "u", password: "hunter2" });

    expect(jsonLines((await run()).stdout)[0]).toMatchObject({
      verdict: "admitted",
      warnings: [{ code: "not-pulled" }],
    });
  });
});
