import { generateKeyPairSync } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { addManifestCommand } from "../../../src/cli/manifest.js";
import {
  bytesOf,
  type Fields,
  wiki,
  withdrawn,
} from "../../admission/signed-manifests/documents.js";
import {
  createSigner,
  keysFile,
} from "../../admission/signed-manifests/signing.js";
import { runCommander } from "../../support/harness/commander.js";
import { dirOf } from "../../support/harness/workspace.js";

const signer = createSigner();
const DIGEST =
  "sha256:9e0b18a7e76c057aece936e7f1166b26c72157f1c1b3d4cd7b8d02cac006a71e";
const endpoint = {
  name: "run",
  service: "backend",
  api: "wasm",
  address: "oci://ghcr.io/a/b",
};

/** Runs `manifest` in-process and captures its output and exit code. */
function run(argv: readonly string[], stdin = "", env = {}) {
  const add = (program) => addManifestCommand(program, { env });
  return runCommander(add, ["manifest", ...argv], stdin);
}

async function files(more: Readonly<Record<string, string>> = {}) {
  const dir = dirOf({
    "wiki.yaml": bytesOf(wiki).toString(),
    "wiki.signed": signer.sign(),
    "keys.yaml": keysFile([signer]),
    "release.pem": signer.privatePem,
    ...more,
  });
  const at = (name: string) => join(dir, name);
  return { at, keys: ["--signed-manifest-keys", at("keys.yaml")] };
}

const jsonLines = (text: string) =>
  text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Fields);

describe("cli/manifest", () => {
  it("validates each file independently and reports unreadable ones", async () => {
    const { at } = await files({
      "bad.yaml": bytesOf({ ...wiki, alias: "A" }).toString(),
    });

    expect(await run(["validate", at("wiki.yaml")])).toEqual({
      code: 0,
      stdout: `${at("wiki.yaml")}: valid (acme.local.wiki, generation 7, ${DIGEST})\n`,
      stderr: "",
    });
    expect(
      await run(["validate", at("bad.yaml"), "-"], bytesOf(wiki).toString()),
    ).toEqual({
      code: 1,
      stdout: `${at("bad.yaml")}: refused [invalid]: alias: expected lower-case letters and digits, with single '.', '_' or '-' between them, got "A"
<stdin>: valid (acme.local.wiki, generation 7, ${DIGEST})\n`,
      stderr: "",
    });
    const both = await run(["validate", at("missing"), at("bad.yaml")]);
    expect(both.code).toBe(2);
    expect(both.stdout).toContain("refused [invalid]");
    expect(both.stderr).toMatch(
      /^manifest validate: cannot read ".*missing": ENOENT[^\n]*\n$/,
    );
    expect((await run(["validate", "-", "-"])).code).toBe(2);
  });

  it("validates standalone frontend files with --frontend", async () => {
    const frontend = {
      title: "Wiki",
      order: 10,
      exposed_module: "./Page",
      host_contract: 1,
    };

    const { code, stdout } = await run(
      ["validate", "--frontend", "-"],
      JSON.stringify(frontend),
    );

    expect({ code, stdout }).toEqual({ code: 0, stdout: "<stdin>: valid\n" });
  });

  it("prints canonical bytes and their digest, and nothing for a refused manifest", async () => {
    const { at } = await files();

    const { stdout } = await run(["canonical", at("wiki.yaml")]);
    expect(stdout).toHaveLength(289);
    expect(await run(["digest", at("wiki.yaml")])).toEqual({
      code: 0,
      stdout: `${DIGEST}\n`,
      stderr: "",
    });
    expect(await run(["digest", "-"], "schema: x")).toEqual({
      code: 1,
      stdout: "",
      stderr:
        'manifest digest: the schema is "x", expected "codefly/module-manifest/v1"\n',
    });
  });

  it("signs a manifest with an Ed25519 or P-256 key", async () => {
    const { at } = await files();
    const ec = generateKeyPairSync("ec", { namedCurve: "P-256" });
    writeFileSync(
      at("ec.pem"),
      ec.privateKey.export({ type: "sec1", format: "pem" }),
    );

    const sign = (key: string) =>
      run(["sign", at("wiki.yaml"), "--key", at(key), "--key-id", "release"]);

    expect((await sign("release.pem")).stdout).toBe(signer.sign());
    expect((await sign("ec.pem")).code).toBe(0);
  });

  it("produces the same output for UTF-16 input files", async () => {
    const { at, keys } = await files();
    for (const name of ["wiki.yaml", "wiki.signed", "keys.yaml", "release.pem"])
      writeFileSync(
        at(name),
        `\uFEFF${readFileSync(at(name), "utf8")}\r\n`,
        "utf16le",
      );

    const signing = [at("wiki.yaml"), "--key", at("release.pem")];
    const { stdout } = await run(["sign", ...signing, "--key-id", "release"]);
    expect(stdout).toBe(signer.sign());
    expect((await run(["digest", at("wiki.yaml")])).stdout).toBe(`${DIGEST}\n`);
    expect((await run(["verify", at("wiki.signed"), ...keys])).code).toBe(0);
  });

  it.each([
    [
      "a file that is not a key",
      "wiki.yaml",
      "release",
      "got an unreadable key",
    ],
    ["an RSA key", "rsa.pem", "release", "got a key of type rsa"],
    [
      "a key ID with leading whitespace",
      "release.pem",
      " a",
      "--key-id: expected one line",
    ],
  ])(
    "refuses to sign with %s, and prints only a one-line error",
    async (_name, key, id, want) => {
      const rsa = generateKeyPairSync("rsa", {
        modulusLength: 2048,
      }).privateKey;
      const pem = rsa.export({ type: "pkcs8", format: "pem" }).toString();
      const { at } = await files({ "rsa.pem": pem });

      const { code, stderr, stdout } = await run([
        "sign",
        at("wiki.yaml"),
        "--key",
        at(key),
        "--key-id",
        id,
      ]);

      expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
      expect(stderr).toMatch(/^manifest sign: [^\n]*\n$/);
      expect(stderr).toContain(want);
    },
  );

  it("verifies signed manifests, with text and JSON output", async () => {
    const { at, keys } = await files();

    expect(await run(["verify", at("wiki.signed"), ...keys])).toEqual({
      code: 0,
      stdout: `${at("wiki.signed")}: valid (acme.local.wiki, generation 7, ${DIGEST}, key release)\n`,
      stderr: "",
    });
    const { code, stdout } = await run([
      "verify",
      at("wiki.signed"),
      at("wiki.yaml"),
      ...keys,
      "--output",
      "json",
    ]);
    expect(code).toBe(1);
    expect(jsonLines(stdout)).toEqual([
      {
        file: at("wiki.signed"),
        verdict: "valid",
        code: null,
        message: null,
        binding: "acme.local.wiki",
        generation: "7",
        digest: DIGEST,
        keyId: "release",
      },
      {
        file: at("wiki.yaml"),
        verdict: "refused",
        code: "unsigned",
        message: expect.any(String) as string,
        binding: null,
        generation: null,
        digest: null,
        keyId: null,
      },
    ]);
  });

  it("admit evaluates manifests in order and detects replays, rewrites and collisions", async () => {
    const { at, keys } = await files({
      "new.signed": signer.sign({ ...wiki, generation: 8 }),
      "rewritten.signed": signer.sign({ ...wiki, kind: "solution" }),
      "reserved.signed": signer.sign({
        ...wiki,
        binding: "b2",
        alias: "codefly.x",
      }),
    });
    const host = [...keys, "--host-coordinate", "obin/local/dev"];
    const verdicts = async (...names: string[]) => {
      const argv = [
        "admit",
        ...names.map(at),
        ...host,
        "--reserved-alias",
        "codefly",
      ];
      const { code, stdout } = await run([...argv, "--output", "json"]);
      return [
        code,
        ...jsonLines(stdout).map(({ code, verdict }) => code ?? verdict),
      ];
    };

    expect(await verdicts("wiki.signed", "new.signed", "new.signed")).toEqual([
      0,
      "accept",
      "accept",
      "replay",
    ]);
    expect(await verdicts("wiki.signed", "rewritten.signed")).toEqual([
      1,
      "accept",
      "rewritten-generation",
    ]);
    expect(await verdicts("reserved.signed")).toEqual([1, "collision"]);
    const elsewhere = await run(["admit", at("wiki.signed"), ...keys], "", {
      HOST_COORDINATE: "obin/prod",
    });
    expect(elsewhere.stdout).toContain("refused [wrong-host]");
    expect((await run(["admit", at("wiki.signed"), ...keys])).stderr).toBe(
      "manifest admit: --host-coordinate is required\n",
    );
  });

  it("admit records accepted manifests, and show lists them", async () => {
    const { at, keys } = await files({
      "greeter.signed": signer.sign({
        ...wiki,
        binding: "acme.local.greeter",
        alias: "greeter",
        endpoints: [endpoint],
      }),
      "gone.signed": signer.sign(withdrawn),
    });
    const state = ["--signed-manifest-state-dir", at("state")];
    const host = [...keys, ...state, "--host-coordinate", "obin/local/dev"];
    await run(["admit", at("greeter.signed"), at("wiki.signed"), ...host]);
    expect((await run(["admit", at("gone.signed"), ...host])).code).toBe(0);
    writeFileSync(at("state/torn@3.signed"), "torn");

    const { code, stdout } = await run(["show", ...keys, ...state]);
    expect(code).toBe(0);
    expect(stdout).toMatch(
      /^acme\.local\.greeter: live \(generation 7, alias greeter, sha256:\w+, key release\)\n {2}oci:\/\/ghcr\.io\/a\/b\nacme\.local\.wiki: withdrawn \(generation 8, .*\)\ntorn: unusable \(generation 3\): torn@3\.signed: .*\n$/,
    );
    const json = await run(["show", ...keys, ...state, "--output", "json"]);
    expect(jsonLines(json.stdout)[0]).toEqual({
      binding: "acme.local.greeter",
      generation: "7",
      alias: "greeter",
      digest: expect.stringMatching(/^sha256:/) as string,
      keyId: "release",
      sources: ["oci://ghcr.io/a/b"],
      message: null,
      state: "live",
    });
    expect(readdirSync(at("state"))).toHaveLength(4);
    expect(readFileSync(at("state/acme.local.wiki@7.signed"), "utf8")).toBe(
      signer.sign(),
    );

    const unusable = await run(
      ["admit", "-", ...host],
      signer.sign({ ...wiki, binding: "torn", alias: "t" }),
    );
    expect(unusable.code).toBe(2);
    expect(unusable.stdout).toContain("<stdin>: refused [applied-unusable]");
  });
});
