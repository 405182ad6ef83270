import {
  chmod,
  mkdir,
  readFile,
  readdir,
  stat,
  symlink,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { addPinCommand } from "../../../src/cli/pin.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { realClock } from "../../function/fixtures.js";
import { runCommander } from "../../support/harness/commander.js";
import { dirOf } from "../../support/harness/workspace.js";

const OLD = `sha256:${"0".repeat(64)}`;

let registry;
let digest;

beforeEach(async () => {
  registry = await startScriptedRegistry();
  digest = publish("greeter", "v1");
});
afterEach(() => registry.stop());

describe("cli/pin", () => {
  it("adds expectedDigest below ref and preserves the rest of the file", async () => {
    const dir = dirOf({ "composition.yaml": composition() });
    const file = join(dir, "composition.yaml");

    const outcome = await pin([file]);

    expect(outcome).toEqual({
      code: 0,
      stderr: "",
      stdout: `${file}:15: step greet: ${registry.authority}/greeter:v1 pinned to ${digest}\n`,
    });
    expect(await readFile(file, "utf8")).toBe(
      composition(`            expectedDigest: ${digest}\n`),
    );
    expect(await pin([file, "--check"])).toEqual({
      code: 0,
      stderr: "",
      stdout: `${file}:15: step greet: ${registry.authority}/greeter:v1 is pinned to ${digest}\n`,
    });
  });

  it("with --check, reports missing and outdated digests and changes no file", async () => {
    const old = composition(`            expectedDigest: ${OLD}\n`);
    const dir = dirOf({ "a.yaml": composition(), "b.yaml": old });

    const { code, stdout } = await pin([dir, "--check"]);

    const ref = `${registry.authority}/greeter:v1`;
    expect({ code, stdout }).toEqual({
      code: 1,
      stdout: `\
${dir}/a.yaml:15: step greet: ${ref} has no digest, resolves to ${digest}
${dir}/b.yaml:15: step greet: ${ref} resolves to ${digest}, is pinned to ${OLD}
`,
    });
    expect(await readFile(join(dir, "a.yaml"), "utf8")).toBe(composition());
    expect(await readFile(join(dir, "b.yaml"), "utf8")).toBe(old);
  });

  it("prints file, line, step and digests as JSON", async () => {
    const old = composition(`            expectedDigest: ${OLD}\n`);
    const dir = dirOf({ "a.yaml": old });

    const { stdout } = await pin([dir, "--output=json"]);

    expect(JSON.parse(stdout)).toStrictEqual({
      file: join(dir, "a.yaml"),
      line: 15,
      step: "greet",
      ref: `${registry.authority}/greeter:v1`,
      oldDigest: OLD,
      newDigest: digest,
    });
  });

  it("lists the skipped steps on stderr", async () => {
    const dir = dirOf({
      "a.yaml": `\
apiVersion: ops.crossplane.io/v1alpha1
kind: Operation
spec:
  mode: Pipeline
  pipeline:
    - step: pinned
      input: { apiVersion: wasm.fn.crossplane.io/v1, module: { type: OCI, oci: { ref: "r.invalid/a@${OLD}" } } }
    - step: chosen
      input: { apiVersion: wasm.fn.crossplane.io/v1, module: { type: OCI, from: spec.module } }
    - step: web
      input: { apiVersion: wasm.fn.crossplane.io/v1, module: { type: HTTP, http: { url: "https://a.invalid" } } }
    - input: { apiVersion: wasm.fn.crossplane.io/v1, module: { type: Path, path: a.wasm } }
    - step: ready
      input: { apiVersion: ready.fn/v1, kind: Input }
---
apiVersion: v1
kind: ConfigMap
`,
    });

    const file = join(dir, "a.yaml");
    expect(await pin([file, "--check"])).toEqual({
      code: 0,
      stdout: "",
      stderr: `\
pin: ${file}:9: step chosen: skipped: the composite resource chooses its module (module.from)
pin: ${file}:11: step web: skipped: its module is of type "HTTP", not "OCI"
pin: ${file}:12: step [3]: skipped: its module is of type "Path", not "OCI"
pin: ${file}:7: step pinned: skipped: it is pinned and has no tag
pin: skipped: steps with an input of ready.fn/v1 Input: 1, documents of v1 ConfigMap: 1
`,
    });
  });

  it("resolves each tag once, with credentials from the Docker config", async () => {
    const login = { username: "robot", password: "hunter2-pull" };
    registry.requireBasic(login);
    const dir = dirOf({
      "a.yaml": composition(),
      "b.yaml": composition(),
    });
    const auths = { [registry.authority]: login };
    const env = {
      DOCKER_CONFIG: dirOf({ "config.json": JSON.stringify({ auths }) }),
    };

    const { code } = await pin([dir, join(dir, "a.yaml")], env);

    expect(code).toBe(0);
    const authenticated = registry.requests.filter(
      ({ headers }) => headers.authorization !== undefined,
    );
    expect(authenticated.map(({ path }) => path)).toEqual([
      "/v2/greeter/manifests/v1",
    ]);
  });

  it("writes no file when one tag cannot be resolved", async () => {
    const dir = dirOf({
      "a.yaml": composition(),
      "b.yaml": composition().replace("greeter:v1", "greeter:v2"),
    });

    const { code, stdout, stderr } = await pin([dir]);

    expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
    expect(stderr).toMatch(
      new RegExp(
        `^pin: ${dir}/b\\.yaml:15: step greet: cannot look up ${registry.authority}/greeter:v2: .*\n$`,
      ),
    );
    expect(await readFile(join(dir, "a.yaml"), "utf8")).toBe(composition());
  });

  it.each([
    {
      of: "invalid YAML",
      text: "a: [",
      problem: /a\.yaml, line 1: Flow sequence /,
    },
    {
      of: "a file without Inputs",
      text: "apiVersion: v1\nkind: ConfigMap\n",
      problem: /: nothing to pin: found no pipeline step .*ConfigMap: 1\n$/,
    },
    {
      of: "an invalid reference",
      text: "apiVersion: wasm.fn.crossplane.io/v1\nmodule: { oci: { ref: 'https://a' } }",
      problem: /a\.yaml:2: Input: module\.oci\.ref: .*"https/,
    },
    {
      of: "a reference without a tag",
      text: "apiVersion: wasm.fn.crossplane.io/v1\nmodule: { oci: { ref: r.io/a } }",
      problem: /"r\.io\/a" has neither tag nor digest: append a tag\n$/,
    },
  ])("refuses $of", async ({ text, problem }) => {
    const dir = dirOf({ "a.yaml": text });

    const { code, stdout, stderr } = await pin([join(dir, "a.yaml")]);

    expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
    expect(stderr).toMatch(problem);
  });

  it("preserves file mode, symlinks and encoding", async () => {
    const text = composition().replaceAll("\n", "\r\n");
    const dir = dirOf();
    await mkdir(join(dir, "real"));
    const file = join(dir, "real", "a.yaml");
    await writeFile(file, Buffer.from(`\uFEFF${text}`, "utf16le"));
    await chmod(file, 0o640);
    await symlink("real/a.yaml", join(dir, "link.yaml"));

    const { code } = await pin([join(dir, "link.yaml")]);

    expect(code).toBe(0);
    const added = `            expectedDigest: ${digest}\n`;
    expect((await readFile(file)).toString("utf16le")).toBe(
      `\uFEFF${composition(added).replaceAll("\n", "\r\n")}`,
    );
    expect((await stat(file)).mode & 0o777).toBe(0o640);
    expect(await readdir(join(dir, "real"))).toEqual(["a.yaml"]);
    expect(await readdir(dir)).toEqual(["link.yaml", "real"]);
  });

  it("keeps a byte order mark", async () => {
    const dir = dirOf({ "a.yaml": `\uFEFF${composition()}` });

    await pin([dir]);

    expect(await readFile(join(dir, "a.yaml"), "utf8")).toBe(
      `\uFEFF${composition(`            expectedDigest: ${digest}\n`)}`,
    );
  });

  it("writes no file when another process modifies one during the lookup", async () => {
    const dir = dirOf({
      "a.yaml": composition(),
      "b.yaml": composition(),
    });
    registry.intercept(async () => {
      await writeFile(join(dir, "b.yaml"), "changed: true\n");
      return "pass";
    });

    const { code, stderr } = await pin([dir]);

    expect({ code, stderr }).toEqual({
      code: 2,
      stderr: `pin: "${dir}/b.yaml" was modified by another process: no file was written, run the command again\n`,
    });
    expect(await readFile(join(dir, "a.yaml"), "utf8")).toBe(composition());
    expect(await readdir(dir)).toEqual(["a.yaml", "b.yaml"]);
  });
});

function publish(repository, tag) {
  const wasm = Buffer.from(`\0asm\x01\0\0\0 ${tag}`);
  return registry.addModule(repository, { wasm, tag }).manifestDigest;
}

function composition(digestLine = "") {
  return `\
# A leading comment.
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: greeting }
spec:
  compositeTypeRef: { apiVersion: "example.org/v1", kind: 'XGreeting' }
  mode: Pipeline
  pipeline:
    - step: greet # the first
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        module:
          oci:
            ref: ${registry.authority}/greeter:v1   # moves
${digestLine}          type: OCI
`;
}

function pin(argv, env = {}) {
  const add = (program) => addPinCommand(program, { env, clock: realClock });
  return runCommander(add, ["pin", ...argv]);
}
