/** Each template logs its XR's name, so a name that is made of secrets makes it log them. */
import { copyFile } from "node:fs/promises";

import { create, toBinary } from "@bufbuild/protobuf";
import { expect, it, onTestFinished } from "vitest";

import { RunFunctionRequestSchema } from "../../src/gen/run_function_pb.js";
import { inputOf, xr } from "../support/buckets.js";
import { buildExample } from "../support/examples.js";
import { connectFunction } from "../support/harness/client.js";
import { CLI, shell } from "../support/harness/command.js";
import { startFunction } from "../support/harness/server.js";
import { useWorkspace } from "../support/harness/workspace.js";
import { missingTool } from "../support/tools.js";

const { at, write } = useWorkspace();
/** They lack the planted word, because the runtime's own field `xr` has the name too. */
const SECRETS = [
  "granted-credential",
  "granted-variable",
  "secret-value",
  "connection-detail",
];
const [CREDENTIAL, VARIABLE, VALUE, DETAIL] = SECRETS.map((one) =>
  Buffer.from(one),
);

async function build(language) {
  if (language !== "rust") return await buildExample(language, at("."));
  const { code, output } = await shell(
    `${CLI} module init greeter --lang rust && greeter/build`,
    at("."),
    {
      CARGO_TARGET_DIR: at("greeter/target"),
      CARGO_PROFILE_RELEASE_LTO: "off",
      CARGO_PROFILE_RELEASE_OPT_LEVEL: "0",
    },
  );
  expect(code, output).toBe(0);
  await copyFile(at("greeter/out/greeter.wasm"), at("modules/rust.wasm"));
}

for (const { abi, language, tool } of [
  { language: "go", abi: 1, tool: "go" },
  { language: "python", abi: 2, tool: "componentize-py" },
  { language: "rust", abi: 1, tool: "rustc" },
  { language: "typescript", abi: 2 },
])
  it.skipIf(tool && missingTool(tool))(
    `the server logs no secret that a ${language} module logs`,
    async () => {
      write(
        "policy.cedar",
        'permit (principal, action in [Action::"setEnv", Action::"spendCredential"], resource);',
      );
      write("modules/wasmfn.yaml", {
        abi,
        requires: {
          credentials: ["api"],
          env: [
            { name: "TOKEN", fromCredential: { name: "env", key: "token" } },
          ],
        },
      });
      await build(language);
      const log = [];
      const server = await startFunction({
        moduleDir: at("modules"),
        cacheDir: at(`${language}-cache`),
        flags: [
          "--fast-first-compile",
          "--sandbox-policy-file",
          at("policy.cedar"),
        ],
        onLine: (line) => log.push(JSON.parse(line)),
      });
      const client = connectFunction(server.address);
      onTestFinished(async () => {
        client.close();
        await server.stop("SIGKILL");
      });
      const credential = (token) => ({
        source: { case: "credentialData", value: { data: { token } } },
      });
      const secret = {
        apiVersion: "v1",
        kind: "Secret",
        data: { key: VALUE.toString("base64") },
      };
      const request = create(RunFunctionRequestSchema, {
        observed: {
          composite: { resource: xr(`a/${SECRETS.join(".")}`) },
          resources: {
            db: { connectionDetails: { password: DETAIL } },
            login: { resource: secret },
          },
        },
        credentials: { api: credential(CREDENTIAL), env: credential(VARIABLE) },
        input: inputOf({
          module: {
            type: "Path",
            path: `${language}.wasm`,
            manifestPath: "wasmfn.yaml",
          },
        }),
      });

      const response = await client.call(
        toBinary(RunFunctionRequestSchema, request),
        { deadlineMs: 600_000 },
      );

      expect(String(response)).toContain(`hello, ${SECRETS.join(".")}`);
      expect(await server.logged("guest log")).toMatchObject({
        guest: "greeted",
        kv: { composite: SECRETS.map(() => "(redacted)").join(".") },
      });
      const rest = JSON.stringify(log.map((line) => ({ ...line, xr: null })));
      for (const one of SECRETS) expect(rest).not.toContain(one);
    },
    900_000,
  );
