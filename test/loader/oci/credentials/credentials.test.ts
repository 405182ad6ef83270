import {
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import type {
  Credential,
  StepCredential,
} from "../../../../src/loader/oci/credentials/credential.js";
import {
  createCredentials,
  type Credentials,
} from "../../../../src/loader/oci/credentials/credentials.js";
import type { LogFields, Logger } from "../../../../src/common/ports.js";
import { createRequestScope } from "../../../../src/common/request-scope.js";
import { recordingLogger } from "../../../support/output/recorded-log.js";
import { tempDir } from "../../../support/harness/workspace.js";

const U_P_AUTH = btoa("u:hunter2");
const X_Y_AUTH = btoa("x:hunter2-y");
const U_P: Credential = { kind: "basic", username: "u", password: "hunter2" };
const X_Y: Credential = { kind: "basic", username: "x", password: "hunter2-y" };
const CONFIG = "the runtime's Docker config (DOCKER_CONFIG)";

let dir: string;
let nowMs: number;
let warnings: [LogFields, string][];

describe("loader/oci/credentials/credentials", () => {
  beforeEach(() => {
    dir = tempDir();
    nowMs = 5_000;
    warnings = [];
  });

  describe("runtime credentials", () => {
    it("pulls anonymously without a Docker config", async () => {
      expect(await create(null)("ghcr.io/x")).toBeNull();
      expect(await create()("ghcr.io/x")).toBeNull();
    });

    it("uses only the entry that matches the repository", async () => {
      writeConfig({
        auths: {
          "ghcr.io/org-a": { auth: U_P_AUTH },
          "https://index.docker.io/v1/": { auth: X_Y_AUTH },
        },
      });
      const credentialFor = create();

      expect(await credentialFor("ghcr.io/org-a/x")).toEqual(U_P);
      expect(await credentialFor("ghcr.io/org-b/x")).toBeNull();
      expect(await credentialFor("index.docker.io/library/nginx")).toEqual(X_Y);
      expect(await credentialFor("a.io/x")).toBeNull();
      expect(warnings).toEqual([]);
    });

    it("treats port 80 as the default for a host in --insecure-registry", async () => {
      writeConfig({ auths: { "plain.io:80": { auth: U_P_AUTH } } });

      expect(await create()("plain.io/x")).toEqual(U_P);
    });

    it("warns once about an entry without a secret, and still uses other entries", async () => {
      writeConfig({ auths: { "a.io": {}, "ghcr.io": { auth: U_P_AUTH } } });
      const credentialFor = create();

      expect(await credentialFor("a.io/x")).toBeNull();
      expect(await credentialFor("a.io/x")).toBeNull();
      expect(await credentialFor("ghcr.io/x")).toEqual(U_P);
      expect(warnings).toEqual([
        [
          { key: "a.io" },
          "a Docker config entry has no secret, pulling anonymously",
        ],
      ]);
    });

    it("fails only for the host of an invalid entry", async () => {
      writeConfig({
        auths: { "a.io": { auth: "hunter2!" }, "ghcr.io": { auth: U_P_AUTH } },
      });
      const credentialFor = create();

      await expect(credentialFor("a.io/x")).rejects.toMatchObject({
        code: "pull-credential-invalid",
        message: `a.io: ${CONFIG}: the entry for a.io cannot be used: auth is not base64`,
      });
      expect(await credentialFor("ghcr.io/x")).toEqual(U_P);
    });

    it("fails while the config is invalid, and recovers once it is fixed", async () => {
      writeConfig("hunter2");
      const credentialFor = create();

      await expect(credentialFor("ghcr.io/x")).rejects.toMatchObject({
        code: "pull-credential-invalid",
        message: `ghcr.io: ${CONFIG}: it is not JSON`,
      });
      writeConfig({ auths: { "ghcr.io": { auth: U_P_AUTH } } });
      nowMs += 1_000;
      expect(await credentialFor("ghcr.io/x")).toEqual(U_P);
    });

    it("prefers the registry's helper over auths and credsStore", async () => {
      writeHelper("own", "u", "hunter2");
      writeHelper("store", "store", "hunter2-s");
      writeConfig({
        auths: { "a.io": { auth: X_Y_AUTH } },
        credHelpers: { "https://a.io/v1/": "own" },
        credsStore: "store",
      });

      expect(await create()("a.io/x")).toEqual({ ...U_P, helper: "own" });
      expect(helperInputs("own")).toEqual(["a.io"]);
      expect(existsSync(path.join(dir, "store.input"))).toBe(false);
    });

    it("prefers credsStore over auths, and passes Docker Hub's legacy URL", async () => {
      writeHelper("store", "u", "hunter2");
      writeConfig({
        auths: { "docker.io": { auth: X_Y_AUTH }, "a.io": {} },
        credsStore: "store",
      });
      const credentialFor = create();

      expect(await credentialFor("index.docker.io/library/x")).toEqual(U_P);
      expect(await credentialFor("a.io/x")).toEqual(U_P);
      expect(helperInputs("store")).toEqual([
        "https://index.docker.io/v1/",
        "a.io",
      ]);
      expect(warnings).toEqual([]);
    });

    it.each([
      {
        name: "the registry's helper has no credential",
        config: { credHelpers: { "a.io": "none" } },
      },
      { name: "credsStore has no credential", config: { credsStore: "none" } },
      {
        name: "credHelpers disables helpers for the registry",
        config: { credHelpers: { "a.io": "" }, credsStore: "broken" },
      },
      {
        name: "credsStore is not installed",
        config: { credsStore: "desktop" },
      },
    ])("falls back to auths when $name", async ({ config }) => {
      writeHelper("none");
      writeConfig({ auths: { "a.io": { auth: U_P_AUTH } }, ...config });

      expect(await create()("a.io/x")).toEqual(U_P);
    });

    it("pulls anonymously when no source has a credential", async () => {
      writeHelper("none");
      writeConfig({ credHelpers: { "a.io": "none" }, credsStore: "none" });

      expect(await create()("a.io/x")).toBeNull();
      expect(await create()("b.io/x")).toBeNull();
    });

    it("fails only for the registry whose helper is missing", async () => {
      writeConfig({
        auths: { "a.io": { auth: U_P_AUTH }, "ghcr.io": { auth: U_P_AUTH } },
        credHelpers: { "a.io": "nope" },
        credsStore: "desktop",
      });
      const credentialFor = create();

      await expect(credentialFor("a.io/x")).rejects.toMatchObject({
        code: "pull-credential-invalid",
        message: `a.io: ${CONFIG}: the credential helper docker-credential-nope is not in the PATH`,
      });
      expect(await credentialFor("ghcr.io/x")).toEqual(U_P);
      expect(await credentialFor("b.io/x")).toBeNull();
      expect(warnings).toEqual([
        [{ helper: "desktop" }, "the Docker config's credsStore is missing"],
      ]);
    });

    it("fails when credsStore is not installed and an empty auths entry shows that the secret is stored there", async () => {
      writeConfig({ auths: { "a.io": {} }, credsStore: "desktop" });

      await expect(create()("a.io/x")).rejects.toMatchObject({
        code: "pull-credential-invalid",
        message: `a.io: ${CONFIG}: the credential helper docker-credential-desktop is not in the PATH`,
      });
    });

    it.each([
      {
        name: "credsStore fails",
        config: { credsStore: "broken" },
        message: `a.io: ${CONFIG}: the credential helper docker-credential-broken failed (1)`,
        detail: '"locked"',
      },
      {
        name: "the registry's helper fails",
        config: { credHelpers: { "a.io": "broken" } },
        message: `a.io: ${CONFIG}: the credential helper docker-credential-broken failed (1)`,
        detail: '"locked"',
      },
      {
        name: "the helper's name is a path",
        config: { credHelpers: { "a.io": "../broken" } },
        message: expect.stringContaining(
          `a.io: ${CONFIG}: the credential helper's name "../broken" is not`,
        ) as string,
      },
      {
        name: "the helper's name is a number",
        config: { credHelpers: { "a.io": 5 } },
        message: `a.io: ${CONFIG}: the helper for a.io is not a string`,
      },
    ])(
      "fails despite a valid auths entry when $name",
      async ({ config, message, detail }) => {
        writeExecutable("broken", "echo '{hunter2'; echo locked >&2; exit 1");
        writeConfig({ auths: { "a.io": { auth: U_P_AUTH } }, ...config });

        await expect(create()("a.io/x")).rejects.toMatchObject({
          code: "pull-credential-invalid",
          message,
          detail,
        });
      },
    );

    it("runs a helper once for many pulls", async () => {
      writeHelper("store", "u", "hunter2");
      writeConfig({ credsStore: "store" });
      const credentialFor = create();

      await Promise.all([credentialFor("a.io/x"), credentialFor("a.io/y")]);
      await credentialFor("a.io/z");

      expect(helperInputs("store")).toEqual(["a.io"]);
    });
  });

  describe("podman's auth.json", () => {
    it.each([
      { name: "REGISTRY_AUTH_FILE", at: "named", of: (at: string) => at },
      {
        name: "XDG_RUNTIME_DIR",
        at: "containers/auth.json",
        of: () => dir,
      },
      {
        name: "XDG_CONFIG_HOME",
        at: "containers/auth.json",
        of: () => dir,
      },
      { name: "HOME", at: ".config/containers/auth.json", of: () => dir },
    ])("is located through $name", async ({ name, at, of }) => {
      const file = writeAuthFile(at, { auths: { "a.io": { auth: U_P_AUTH } } });
      const credentialFor = create(undefined, { [name]: of(file) });

      expect(await credentialFor("a.io/x")).toEqual(U_P);
      expect(await credentialFor("b.io/x")).toBeNull();
      expect(await create()("a.io/x")).toBeNull();
    });

    it("is read only from REGISTRY_AUTH_FILE if that is set", async () => {
      writeAuthFile("containers/auth.json", {
        auths: { "a.io": { auth: U_P_AUTH } },
      });
      const credentialFor = create(undefined, {
        REGISTRY_AUTH_FILE: path.join(dir, "other.json"),
        XDG_RUNTIME_DIR: dir,
      });

      expect(await credentialFor("a.io/x")).toBeNull();
    });

    it("is used when the Docker config has no secret for the registry", async () => {
      writeHelper("none");
      writeConfig({
        auths: { "a.io": { auth: U_P_AUTH }, "b.io": {} },
        credHelpers: { "c.io": "none" },
      });
      writeAuthFile("containers/auth.json", {
        auths: Object.fromEntries(
          ["a.io", "b.io", "c.io", "d.io"].map((host) => [
            host,
            { auth: X_Y_AUTH },
          ]),
        ),
      });
      const credentialFor = create(undefined, { XDG_RUNTIME_DIR: dir });

      expect(await credentialFor("a.io/x")).toEqual(U_P);
      for (const host of ["b.io", "c.io", "d.io"])
        expect(await credentialFor(`${host}/x`)).toEqual(X_Y);
      expect(warnings).toEqual([]);
    });

    it("is skipped with a warning if it is invalid", async () => {
      const file = writeAuthFile("containers/auth.json", "hunter2");
      const credentialFor = create(undefined, { XDG_RUNTIME_DIR: dir });

      expect(await credentialFor("a.io/x")).toBeNull();
      expect(await credentialFor("b.io/x")).toBeNull();
      expect(warnings).toEqual([
        [
          { file, reason: "it is not JSON" },
          "skipping an unreadable credential file",
        ],
      ]);
    });

    it("fails the pull if the matching entry is invalid", async () => {
      writeAuthFile("containers/auth.json", {
        auths: { "a.io": { auth: "hunter2!" } },
      });

      await expect(
        create(undefined, { XDG_RUNTIME_DIR: dir })("a.io/x"),
      ).rejects.toMatchObject({
        code: "pull-credential-invalid",
        message:
          "a.io: the runtime's auth.json (REGISTRY_AUTH_FILE): the entry for a.io cannot be used: auth is not base64",
      });
    });
  });

  describe("step credentials", () => {
    it("never falls back to the runtime's credentials", async () => {
      writeConfig({
        auths: { "ghcr.io": { auth: X_Y_AUTH }, "b.io": { auth: X_Y_AUTH } },
      });
      const credentialFor = create();
      const regcred = step({ auths: { "ghcr.io": { auth: U_P_AUTH } } });

      expect(await credentialFor("ghcr.io/x", regcred)).toEqual(U_P);
      await expect(credentialFor("b.io/x", regcred)).rejects.toMatchObject({
        code: "pull-credential-invalid",
        message:
          'the step credential "regcred" has no entry for b.io (it has: ghcr.io)',
      });
    });

    it("works when the runtime's Docker config is invalid", async () => {
      writeConfig("hunter2");
      const regcred = step({ auths: { "ghcr.io": { auth: U_P_AUTH } } });

      expect(await create()("ghcr.io/x", regcred)).toEqual(U_P);
    });

    it("never runs a credential helper", async () => {
      writeHelper("own", "u", "hunter2");
      const regcred = step({ credHelpers: { "ghcr.io": "own" } });

      await expect(create()("ghcr.io/x", regcred)).rejects.toMatchObject({
        code: "pull-credential-invalid",
      });
      expect(existsSync(path.join(dir, "own.input"))).toBe(false);
    });

    it("warns once about an entry without a secret", async () => {
      const credentialFor = create();
      const regcred = step({ auths: { "ghcr.io": {} } });

      expect(await credentialFor("ghcr.io/x", regcred)).toBeNull();
      expect(await credentialFor("ghcr.io/y", regcred)).toBeNull();
      expect(warnings).toEqual([
        [
          { registry: "ghcr.io", credential: "regcred" },
          "a step credential has no secret for its registry, pulling anonymously",
        ],
      ]);
    });

    it("caches the result for the same bytes and repository", async () => {
      const credentialFor = create();
      const auths = { "ghcr.io": { auth: U_P_AUTH } };

      const first = await credentialFor("ghcr.io/x", step({ auths }));
      const second = await credentialFor("ghcr.io/x", step({ auths }));

      expect(first).toEqual(U_P);
      expect(second).toBe(first);
    });

    it("does not reuse the result when the name, data or repository differs", async () => {
      const credentialFor = create();
      const auths = {
        "ghcr.io/x": { auth: U_P_AUTH },
        "ghcr.io/y": { auth: X_Y_AUTH },
      };
      const pair = (username: string, password: string): StepCredential => ({
        name: "regcred",
        data: new Map([
          ["username", Buffer.from(username)],
          ["password", Buffer.from(password)],
        ]),
      });

      expect(await credentialFor("ghcr.io/x", step({ auths }))).toEqual(U_P);
      expect(await credentialFor("ghcr.io/y", step({ auths }))).toEqual(X_Y);
      await expect(
        credentialFor("a.io/x", step({ auths }, "other")),
      ).rejects.toThrow('the step credential "other" has no entry for a.io');
      await expect(credentialFor("a.io/x", step({ auths }))).rejects.toThrow(
        'the step credential "regcred" has no entry for a.io',
      );
      expect(await credentialFor("ghcr.io/x", pair("u", "hunter2"))).toEqual(
        U_P,
      );
      expect(await credentialFor("ghcr.io/x", pair("x", "hunter2-y"))).toEqual(
        X_Y,
      );
    });
  });
});

/**
 * @param file defaults to config.json in the test's directory
 * @param extraEnv environment variables in addition to PATH
 */
function create(
  file: string | null = path.join(dir, "config.json"),
  extraEnv: Readonly<Record<string, string>> = {},
) {
  const credentials: Credentials = createCredentials({
    dockerConfigFile: file,
    env: { PATH: `${dir}:/usr/bin:/bin`, ...extraEnv },
    insecureHosts: ["plain.io"],
    registryCas: new Map(),
    clock: { nowMs: () => nowMs, monotonicMs: () => nowMs },
    logger: createLogger(),
  });
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  return (location: string, from: StepCredential | null = null) => {
    const slash = location.indexOf("/");
    return credentials.credentialFor(
      location.slice(0, slash),
      location.slice(slash + 1),
      from,
      scope,
    );
  };
}

function createLogger(): Logger {
  const unexpected = (_: LogFields, message: string): never => {
    throw new Error(`unexpected log line: ${message}`);
  };
  const searched = recordingLogger().logger;
  const logger: Logger = {
    debug: unexpected,
    info: unexpected,
    warn(fields, message) {
      searched.warn(fields, message);
      warnings.push([fields, message]);
    },
    error: unexpected,
    child: () => logger,
  };
  return logger;
}

function step(config: object, name = "regcred"): StepCredential {
  const bytes = Buffer.from(JSON.stringify(config));
  return { name, data: new Map([[".dockerconfigjson", bytes]]) };
}

function writeConfig(config: unknown): void {
  const text = typeof config === "string" ? config : JSON.stringify(config);
  writeFileSync(path.join(dir, "next.json"), text);
  renameSync(path.join(dir, "next.json"), path.join(dir, "config.json"));
}

/** @returns the file's path */
function writeAuthFile(at: string, config: unknown): string {
  const file = path.join(dir, at);
  mkdirSync(path.dirname(file), { recursive: true });
  const text = typeof config === "string" ? config : JSON.stringify(config);
  writeFileSync(file, text);
  return file;
}

/**
 * Writes a helper that logs its input. Without `username`, it reports that it has no credential.
 */
function writeHelper(name: string, username?: string, secret?: string): void {
  const script =
    username === undefined
      ? "echo credentials not found in native keychain; exit 1"
      : `echo '${JSON.stringify({ Username: username, Secret: secret })}'`;
  writeExecutable(name, `echo "$(cat)" >> "${dir}/${name}.input"\n${script}`);
}

function writeExecutable(name: string, script: string): void {
  const file = path.join(dir, `docker-credential-${name}`);
  writeFileSync(file, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

function helperInputs(name: string): string[] {
  const input = readFileSync(path.join(dir, `${name}.input`), "utf8");
  return input.trimEnd().split("\n");
}
