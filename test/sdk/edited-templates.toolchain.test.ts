/**
 * A real module of each language under `serve`: the server's log after it has logged secrets, and the
 * confinement's verdict on the XR that it returns. Both use one module, because a build takes minutes.
 */
import { appendFileSync, cpSync, readFileSync } from "node:fs";

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
} from "../../src/gen/run_function_pb.js";
import { requestBytes } from "../function/fixtures.js";
import { inputOf, xr } from "../support/buckets.js";
import { root } from "../support/committed-files.js";
import { connectFunction } from "../support/harness/client.js";
import { CLI, shell } from "../support/harness/command.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { startFunction } from "../support/harness/server.js";
import { useWorkspace } from "../support/harness/workspace.js";
import { findPlantedSecrets } from "../support/output/planted-secret.js";
import {
  missingPythonTools,
  PYTHON_EXTENSIONS,
} from "../support/python-project.js";
import { missingTool } from "../support/tools.js";
import { linkInstalled } from "../support/typescript-example.js";
import {
  CHANGES_CLAIM,
  claimedXr,
  RETURNING_XR,
  RETURNS_XR,
} from "./returned-xr.js";
import { LANGUAGES } from "./ways-of-logging.js";

const { at, write } = useWorkspace();

/** They lack the planted word, because the runtime's own field `xr` has the name too. */
const IN_NAME = {
  credential: "granted-credential",
  variable: "granted-variable",
  value: "secret-value",
  password: "connection-detail",
};
const PLANTED = {
  credential: "hunter2-credential-é-hunter2",
  variable: "hunter2-variable-hunter2",
  value: "hunter2-value-hunter2",
  password: "hunter2-pä$$'word-hunter2",
};
/** Printers abbreviate a list of this length. */
const LONG_KEY = Array.from({ length: 15 }, (_, at) => `hunter2-${at}`).join(
  "/",
);

const IS_MISSING = {
  go: () => missingTool("go"),
  python: missingPythonTools,
  rust: () => missingTool("rustc"),
  typescript: () => false,
};

async function build(language, { edit, file, ways }) {
  async function run(command) {
    const { code, output } = await shell(command, at("."), {
      CARGO_TARGET_DIR: at("target"),
      CARGO_PROFILE_RELEASE_LTO: "off",
      CARGO_PROFILE_RELEASE_OPT_LEVEL: "0",
      FUNCTION_WASM_PYTHON_EXTENSIONS: PYTHON_EXTENSIONS,
    });
    expect(code, output).toBe(0);
  }
  const dir = `${language}/greeter`;
  await run(`${CLI} module init ${dir} --lang ${language}`);
  if (language === "typescript") {
    await linkInstalled(at(dir));
    cpSync(`${root}/node_modules/yaml/browser`, at(`${dir}/src/yaml`), {
      recursive: true,
    });
  }
  if (language === "python")
    appendFileSync(at(`${dir}/requirements.txt`), "PyYAML==6.0.3\n");
  const source = readFileSync(at(`${dir}/${file}`), "utf8");
  write(`${dir}/${file}`, edit(RETURNING_XR[language](source), ways));
  await run(
    `${dir}/build && cp ${dir}/out/greeter.wasm modules/${language}.wasm`,
  );
}

function requestOf(language, name, { credential, password, value, variable }) {
  const credentialOf = (token) => ({
    source: {
      case: "credentialData",
      value: { data: { token: Buffer.from(token) } },
    },
  });
  const db = {
    resource: { apiVersion: "example.org/v1", kind: "Database" },
    connectionDetails: {
      password: Buffer.from(password),
      key: Buffer.from(LONG_KEY),
    },
  };
  const login = {
    apiVersion: "v1",
    kind: "Secret",
    data: { key: btoa(value) },
  };
  const request = create(RunFunctionRequestSchema, {
    observed: {
      composite: { resource: xr(`a/${name}`) },
      resources: { db, login: { resource: login } },
    },
    credentials: { api: credentialOf(credential), env: credentialOf(variable) },
    input: inputOf({
      module: {
        type: "Path",
        path: `${language}.wasm`,
        manifestPath: `${language}.yaml`,
      },
    }),
  });
  return toBinary(RunFunctionRequestSchema, request);
}

for (const [language, template] of Object.entries(LANGUAGES))
  describe.skipIf(IS_MISSING[language]())(`a ${language} module`, () => {
    const log = [];
    let registry;
    let server;
    let client;

    beforeAll(async () => {
      write(
        "policy.cedar",
        'permit (principal, action in [Action::"setEnv", Action::"spendCredential"], resource);',
      );
      write(`modules/${language}.yaml`, {
        abi: template.abi,
        requires: {
          credentials: ["api"],
          env: [
            { name: "TOKEN", fromCredential: { name: "env", key: "token" } },
          ],
        },
      });
      await build(language, template);
      registry = await startScriptedRegistry();
      server = await startFunction({
        moduleDir: at("modules"),
        cacheDir: at(`${language}-cache`),
        flags: [
          "--fast-first-compile",
          `--insecure-registry=${registry.authority}`,
          "--sandbox-policy-file",
          at("policy.cedar"),
        ],
        onLine: (line) => log.push(JSON.parse(line)),
      });
      client = connectFunction(server.address);
    }, 900_000);
    afterAll(async () => {
      client?.close();
      await server?.stop("SIGKILL");
      await registry?.stop();
    });

    /** Returns the lines that a call logs. A second call marks their end. */
    async function linesOf(name, secrets) {
      const options = { deadlineMs: 600_000 };
      await client.call(requestOf(language, name, secrets), options);
      await client.call(requestOf(language, `${name}-end`, secrets), options);
      const of = (one) => log.filter((line) => line.xr === `XBucket/a/${one}`);
      await expect.poll(() => of(`${name}-end`)).not.toEqual([]);
      return of(name).map((line) => ({ ...line, xr: null }));
    }

    it("logs no credential, variable, Secret value or connection detail as text", async () => {
      const secrets = Object.values(IN_NAME);

      const lines = await linesOf(secrets.join("."), IN_NAME);

      expect(lines.find(({ guest }) => guest === "greeted")).toMatchObject({
        kv: { composite: secrets.map(() => "(redacted)").join(".") },
      });
      for (const one of secrets)
        expect(JSON.stringify(lines)).not.toContain(one);
    }, 900_000);

    it.each(template.ways.map((way, index) => [way, index]))(
      "logs no secret after %s",
      async (_way, index) => {
        const lines = await linesOf(`way-${index}`, PLANTED);

        // A list may have one byte on each line, or in each item of YAML.
        const text = lines
          .flatMap(({ guest, kv = {}, ...rest }) =>
            guest === undefined
              ? JSON.stringify(rest)
              : [guest, ...Object.values(kv)],
          )
          .join("\n");
        const asList = text.replace(/(?<=\d)(?:[\s,-]|\\n)+(?=\d)/gu, ",");
        expect(text).toContain("(redacted)");
        expect(
          findPlantedSecrets(
            `${text} ${asList} ${text.replaceAll(", 0x", "")}`,
          ),
          text,
        ).toEqual([]);
      },
      900_000,
    );

    describe("that a claim chooses", () => {
      let module;
      beforeAll(() => {
        const wasm = readFileSync(at(`modules/${language}.wasm`));
        const { manifestDigest } = registry.addModule("team-a/hook", { wasm });
        module = { ref: `${registry.authority}/team-a/hook@${manifestDigest}` };
      });

      async function responseFor(resource) {
        const request = requestBytes({
          observed: { composite: { resource } },
          input: inputOf({
            module: { type: "OCI", from: "spec.module" },
            compositionPolicy:
              'permit (principal, action == Action::"pullModule", resource);',
          }),
        });
        const response = await client.call(request, { deadlineMs: 600_000 });
        return fromBinary(RunFunctionResponseSchema, response);
      }

      it("may return the observed XR with a new status", async () => {
        const observed = claimedXr(RETURNS_XR, module);

        const { desired, results } = await responseFor(observed);

        expect(results).toEqual([]);
        expect(desired.composite.resource).toEqual({
          ...observed,
          status: { phase: "Ready" },
        });
      }, 900_000);

      it("is refused if it also changes the spec", async () => {
        const { results } = await responseFor(claimedXr(CHANGES_CLAIM, module));

        expect(results).toContainEqual(
          expect.objectContaining({
            severity: Severity.FATAL,
            message: expect.stringContaining(
              "changed the spec of the composite resource",
            ),
          }),
        );
      }, 900_000);
    });
  });
