import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import { codeBlock } from "../../support/code-blocks.js";
import { textOf } from "../../support/committed-files.js";
import { createSigner, keysFile } from "./signing.js";
import { usePrograms } from "../../support/harness/programs.js";
import { PROGRAM } from "../../support/harness/command.js";

const programs = usePrograms("test");
const signer = createSigner();

/** A manifest as a delivery pipeline writes it. */
const greeter = (generation: number, rest: string) => `\
schema: codefly/module-manifest/v1
binding: example-org.prod.greeter
alias: greeter
kind: module
generation: ${generation}
host: {coordinate: example-org/prod, domain: example-org}
release: {publisher: example-org, name: greeter, version: 1.0.0}
${rest}`;
const live = `\
workloads:
  - {service: greeter, container: greeter}
endpoints:
  - {name: run, service: greeter, api: wasm, address: "path:greeter.wasm"}
`;

const at = (name: string) => join(programs.dir(), name);

/** Signs a manifest with `manifest sign`, and writes it to the watched directory. */
function deliver(manifest: string): void {
  writeFileSync(at("greeter.yaml"), manifest);
  const argv = ["manifest", "sign", at("greeter.yaml")];
  const key = ["--key", at("release.pem"), "--key-id", "release"];
  const { status, stderr, stdout } = spawnSync(
    process.execPath,
    [PROGRAM, ...argv, ...key],
    { encoding: "utf8", env: { PATH: process.env["PATH"] } },
  );
  expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
  writeFileSync(at("inbox/greeter.signed.codefly.yaml"), stdout);
}

const step = (name: string) => ({ module: { type: "Path", path: name } });

describe("admission/signed-manifests", () => {
  let flags: string[];
  beforeEach(async () => {
    for (const name of ["modules", "inbox"]) mkdirSync(at(name));
    for (const name of ["greeter", "other"])
      writeFileSync(at(`modules/${name}.wasm`), await guest("v1/hello"));
    writeFileSync(at("release.pem"), signer.privatePem);
    writeFileSync(at("keys.yaml"), keysFile([signer], ["example-org"]));
    flags = [
      "--module-dir",
      at("modules"),
      "--host-coordinate",
      "example-org/prod",
      "--signed-manifest-keys",
      at("keys.yaml"),
      "--signed-manifest-dir",
      at("inbox"),
      "--signed-manifest-state-dir",
      at("state"),
    ];
  });

  it("runs only declared modules, and stops running one after its removal", async () => {
    deliver(greeter(1, live));
    const program = await programs.start([
      ...flags,
      "--signed-manifests=enforce",
    ]);

    expect((await program.call(step("greeter.wasm"))).messages).toEqual([
      "hello world",
    ]);
    const { messages, response } = await program.call(step("other.wasm"));
    expect(messages).toEqual([
      'FATAL: module Path other.wasm is not present on host "example-org/prod": no signed module manifest declares path:other.wasm',
    ]);
    expect(response.meta?.ttl?.seconds ?? 0n).toBe(0n);

    deliver(greeter(2, "removed: true\n"));
    process.kill(program.pid, "SIGHUP");
    await expect
      .poll(async () => (await program.call(step("greeter.wasm"))).messages[0])
      .toContain("is not present");
    await program.stop();
  });

  it("runs undeclared modules in audit mode, and logs what it would refuse", async () => {
    const program = await programs.start([
      ...flags,
      "--signed-manifests=audit",
    ]);

    expect((await program.call(step("other.wasm"))).messages).toEqual([
      "hello world",
    ]);

    const line = await program.logged(
      "--signed-manifests=enforce would refuse this module",
    );
    expect(line["code"]).toBe("module-absent");
  });

  it.each([
    {
      name: "signed-manifest flags but no --signed-manifests",
      more: [],
      want: "--host-coordinate is set and --signed-manifests (SIGNED_MANIFESTS) is not",
    },
    {
      name: "no keys",
      more: ["--signed-manifests=enforce", "--signed-manifest-keys", ""],
      want: "--signed-manifest-keys",
    },
    {
      name: "an unreadable keys file",
      more: [
        "--signed-manifests=enforce",
        "--signed-manifest-keys",
        "/nowhere",
      ],
      want: "--signed-manifest-keys /nowhere: ENOENT",
    },
  ])("does not start with $name", async ({ more, want }) => {
    const { code, stderr } = await programs.startExpectingExit([
      ...flags,
      ...more,
    ]);

    expect(code).toBeGreaterThan(0);
    expect(stderr).toMatch(/^function-wasm: [^\n]*\n$/);
    expect(stderr).toContain(want);
  });

  it("signs a manifest with the manual's commands, including with an external signer", async () => {
    const scripts = [
      codeBlock("docs/signed-module-manifests.md", "sh", "manifest sign"),
      textOf("examples/signed-manifests/sign-with-kms.sh"),
    ];
    writeFileSync(
      at("greeter.yaml"),
      textOf("examples/signed-manifests/greeter.yaml"),
    );
    const keys = [
      "--signed-manifest-keys",
      at("keys.yaml"),
      "--output",
      "json",
    ];
    const shim = `function-wasm() { "$NODE" "$PROGRAM" "$@"; }\n`;

    for (const text of scripts) {
      const { status, stdout, stderr } = spawnSync(
        "bash",
        [
          "--norc",
          "-ec",
          `${shim}${text}\nfunction-wasm manifest verify greeter.signed.codefly.yaml "$@"`,
          "bash",
          ...keys,
        ],
        {
          cwd: programs.dir(),
          encoding: "utf8",
          env: { PATH: process.env["PATH"], NODE: process.execPath, PROGRAM },
        },
      );

      expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
      expect(JSON.parse(stdout)).toMatchObject({
        verdict: "valid",
        binding: "example-org.prod.greeter",
      });
    }
  });

  it("validate refuses an undeclared module with the server's message", async () => {
    deliver(greeter(1, live));
    const input = (name: string) =>
      JSON.stringify({
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        ...step(name),
      });
    writeFileSync(
      at("inputs.yaml"),
      `${input("greeter.wasm")}\n---\n${input("other.wasm")}\n`,
    );

    const validate = (mode: string) =>
      spawnSync(
        process.execPath,
        [
          PROGRAM,
          "validate",
          at("inputs.yaml"),
          ...flags,
          `--signed-manifests=${mode}`,
        ],
        { encoding: "utf8", env: { PATH: process.env["PATH"] } },
      );

    const enforced = validate("enforce");
    expect(enforced.stderr).toBe("");
    expect(enforced.stdout).toContain("document[0]: OK");
    expect(enforced.stdout).toContain(
      "document[1]: refused [module-absent]: module Path other.wasm is not present",
    );
    expect(enforced.status).toBe(1);
    const audited = validate("audit");
    expect(audited.stdout).toContain(
      "warning: --signed-manifests=enforce would refuse it: module Path other.wasm",
    );
    expect(audited.status).toBe(0);
  });
});
