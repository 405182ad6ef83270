/** One ordinary function with common libraries, and the AWS SDK's settings in the same module. */
import { readFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { createServer } from "node:https";

import { fromJson, toBinary } from "@bufbuild/protobuf";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { parse, stringify } from "yaml";

import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../loader/oci/push-registry.js";
import { createServers } from "../../loader/transport/servers.js";
import { codeBlock } from "../../support/code-blocks.js";
import { HOUR_MS, MiB } from "../../support/engine.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";
import { tempDir, useWorkspace } from "../../support/harness/workspace.js";
import {
  recipe,
  RECIPE_FILES,
  recipeComposition,
} from "../../support/migration-recipes.js";
import { copyFixture } from "../../support/typescript-example.js";
import { startSharedEngine } from "../engine.js";

const WASM = "out/function-hello.wasm";
const PASSWORD = "password-in-the-export";
const GRANTS =
  "--function-credentials secrets.yaml --sandbox-policy-file policy.cedar";
const REGION = { AWS_REGION: "eu-west-1" };
const KEYS = {
  AWS_ACCESS_KEY_ID: "AKIDEXAMPLE",
  AWS_SECRET_ACCESS_KEY: "hunter2",
};
const ASSUMED_ROLE =
  "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASSUMED</AccessKeyId><SecretAccessKey>example</SecretAccessKey></Credentials></AssumeRoleResult></AssumeRoleResponse>";
const [BUILD, COMPARE, PUSH] = codeBlock("README.md", "sh", "--replace")
  .replaceAll("\\\n", "")
  .split("\n");

const { at, sh, write } = useWorkspace();
let endpoint = "";

const xrWith = (spec: object) => ({ ...RECIPE_FILES["xr.yaml"], spec });

/** Acts as STS and SSM. A parameter's value describes the request that read it. */
const respondAsAws: RequestListener = ({ headers, socket, url }, response) => {
  if (url === "/reset") {
    socket.destroy();
    return;
  }
  const [, key, region, service] =
    /Credential=(\w+)\/\d+\/([^/]+)\/(\w+)/u.exec(headers.authorization);
  const attempt = String(headers["amz-sdk-request"]).match(/\d+/gu).join("/");
  const token = headers["x-amz-security-token"] ?? "no-token";
  const value = [key, region, token, attempt].join(" ");
  if (url.startsWith("/flaky") && attempt.startsWith("1/")) socket.destroy();
  else if (service === "sts") response.end(ASSUMED_ROLE);
  else response.end(JSON.stringify({ Parameter: { Value: value } }));
};

/** The recipe's variables, with the local endpoint in place of AWS. */
function envFlags(more = {}): string {
  const { env } = parse(recipe("yaml", "AWS_REGION"));
  return [
    ...env.map(({ name, value }) => [name, value]),
    ...Object.entries({ AWS_ENDPOINT_URL: endpoint, ...more }),
  ]
    .map(([name, value]) => `--env ${name}=${value}`)
    .join(" ");
}

async function run(command: string): Promise<string> {
  const env = `HOME=${tempDir()} NODE_EXTRA_CA_CERTS=ca.crt npm_config_update_notifier=false`;
  const { code, stdout, stderr } = await sh(`${env} ${command}`);
  expect(code, stdout + stderr).toBe(0);
  return stdout + stderr;
}

function writeExports(): void {
  const composition = recipeComposition("");
  const secretRef = { namespace: "crossplane-system", name: "aws" };
  composition.spec.pipeline = [
    {
      step: "hello",
      functionRef: { name: "function-hello" },
      credentials: [{ name: "aws", source: "Secret", secretRef }],
    },
  ];
  write("composition.yaml", stringify(composition));
  write("xrs.yaml", xrWith({ password: PASSWORD }));
  write("observed.yaml", { apiVersion: "v1", kind: "List", items: [] });
  // For `module run`, every Secret is a credential that the module must require.
  const { items } = RECIPE_FILES["secrets.yaml"];
  write(
    "secrets.yaml",
    items.find(({ metadata }) => metadata.name === "aws"),
  );
}

beforeAll(async () => {
  const authorities = createCertificateAuthorities();
  write("ca.crt", authorities.authority("aws"));
  const leaf = authorities.leaf({ authority: "aws", altNames: "IP:127.0.0.1" });
  const servers = createServers();
  const port = await servers.add(createServer(leaf, respondAsAws));
  endpoint = `https://127.0.0.1:${port}`;

  const { requires } = parse(recipe("yaml", "AWS_ACCESS_KEY_ID"));
  Object.assign(requires.egress.http[0], { host: "127.0.0.1", port });
  write("wasmfn.yaml", stringify({ abi: 2, requires }));
  write("policy.cedar", RECIPE_FILES["policy.cedar"]);
  writeExports();
  await copyFixture("libraries", at("."));
  await run(BUILD);
  return () => servers.close();
});

describe("a TypeScript function with cdk8s, zod, Handlebars, pino and the AWS SDK", () => {
  it("moves unedited with the README's commands", async () => {
    const registry = await new PushRegistry(new Store(), null).listen();
    onTestFinished(() => registry.close());
    const compare = COMPARE.replace(
      "go run -tags http2legacy .",
      "npm run build && node dist/main.js",
    );
    const push = PUSH.replace(
      "registry.example.org/modules/hello",
      `${registry.host}/${REPOSITORY}`,
    );

    const report = await run(
      `${compare} --allow-egress ${GRANTS} ${envFlags(KEYS)}`,
    );
    await run(`${push} ${envFlags()}`);
    // `render` runs the switched Composition, as Crossplane would after `kubectl apply`.
    const output = await run(
      `function-wasm render xrs.yaml composition.yaml ${GRANTS}`,
    );

    expect(report).toContain("2 of 2 the same");
    expect(report).toContain("--save-request warmup.json");
    expect(output).toContain(
      "name=shop vpc=AKIDEXAMPLE eu-west-1 no-token 1/3 ports=80,443",
    );
    expect(output).toContain("[Redacted]");
    expect(output).not.toContain(PASSWORD);
  });

  it("retries a failed fetch with p-retry", async () => {
    write("xr.yaml", xrWith({ client: "retryFetch" }));

    const output = await run(
      `function-wasm module run ${WASM} --xr xr.yaml ${GRANTS} ${envFlags()}`,
    );

    expect(output).toContain("vpc=attempt 2");
  });

  it("has its template in the module, but not the exports in its folder", () => {
    const wasm = readFileSync(at(WASM));
    const contains = (text: string) =>
      [text, btoa(text)].some(
        (form) => wasm.includes(form) || wasm.includes(form, 0, "utf16le"),
      );
    const containsFile = (name) => contains(readFileSync(at(name), "utf8"));

    expect(containsFile("templates/app.conf.hbs")).toBe(true);
    expect(["xrs.yaml", "secrets.yaml"].filter(containsFile)).toEqual([]);
    expect([PASSWORD, "hunter2"].filter(contains)).toEqual([]);
  });
});

describe("the module's libraries, and AWS clients that top-level code creates", () => {
  let engine;
  let lease;

  beforeAll(async () => {
    engine = await startSharedEngine();
    lease = await engine.load(readFileSync(at(WASM)));
    return async () => {
      lease.release();
      await engine.close();
    };
  });

  /** The function catches the client's error, and puts it in the response. */
  async function callWithoutEgress(client: string, env: object) {
    const observed = { composite: { resource: xrWith({ client }) } };
    const request = fromJson(RunFunctionRequestSchema, { observed });
    const denials = [];
    const response = await engine.run(lease, {
      request: toBinary(RunFunctionRequestSchema, request),
      stepEnv: Object.entries(env).map(([name, value]) => ({ name, value })),
      onDenials: (reported) => denials.push(...reported),
      memoryBytes: 256 * MiB,
      timeoutMs: HOUR_MS,
    });
    return { denials, text: Buffer.from(response).toString() };
  }

  it.each([
    ["fromEnv", {}, "AKIDEXAMPLE eu-west-1 session 2/5"],
    ["role", {}, "ASSUMED eu-west-1 no-token 2/5"],
    ["explicit", { AWS_PROFILE: "dev" }, "EXPLICIT us-west-2 no-token 2/2"],
  ])(
    "prefers options to variables, and retries a dropped connection: %s",
    async (client, env, value) => {
      write("xr.yaml", xrWith({ client }));
      const flags = envFlags({
        AWS_ENDPOINT_URL_SSM: `${endpoint}/flaky`,
        AWS_MAX_ATTEMPTS: "5",
        AWS_SESSION_TOKEN: "session",
        ...env,
      });

      const output = await run(
        `function-wasm module run ${WASM} --xr xr.yaml ${GRANTS} ${flags}`,
      );

      expect(output).toContain(`vpc=${value}`);
    },
  );

  it.each(["iterateBody", "transformBody", "detectBody"])(
    "reads a streamed response as text: %s",
    async (probe) => {
      const { denials, text } = await callWithoutEgress(probe, {});

      expect(text).toContain("vpc=hello");
      expect(denials).toEqual([]);
    },
  );

  it("reports a listener on a streamed response as a denial", async () => {
    const { denials } = await callWithoutEgress("listenToBody", {});

    expect(denials).toMatchObject([
      { reason: expect.stringContaining("transformToString()") },
    ]);
  });

  it.each([
    ["signer", "db.example:5432/?Action"],
    ["dateFns", "1970-02-01T00:00:00Z"],
    ["dayjs", "1970-02-01T00:00:00Z"],
    ["ejsText", "hello, shop"],
    ["etaFile", "hello, shop"],
    ["liquidText", "hello, shop"],
    ["nunjucksText", "hello, shop"],
    ["mistakeForBody", "TypeError"],
  ])("runs %s without a denial", async (probe, result) => {
    const { denials, text } = await callWithoutEgress(probe, KEYS);

    expect(text).toContain(`vpc=${result}`);
    expect(denials).toEqual([]);
  });

  it.each([
    ["signerWithoutOptions", "env"],
    ["ejsFile", "files"],
    ["ejsInclude", "files"],
    ["liquidFile", "files"],
    ["nunjucksFile", "files"],
  ])("reports the caught error of %s as a denial", async (probe, feature) => {
    const { denials } = await callWithoutEgress(probe, { ...REGION, ...KEYS });

    expect(denials).toMatchObject([{ feature }]);
  });

  it.each([
    ["Region is missing", {}],
    ["Could not load credentials from any providers", REGION],
    [
      "FIPS and custom endpoint",
      { ...REGION, ...KEYS, AWS_USE_FIPS_ENDPOINT: "true" },
    ],
  ])("throws Node's error without a denial: %s", async (message, env) => {
    const { denials, text } = await callWithoutEgress("default", {
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_ENDPOINT_URL: endpoint,
      ...env,
    });

    expect(text).toContain(message);
    expect(denials).toEqual([]);
  });

  it.each([
    ["AWS_PROFILE", "default", { ...REGION, ...KEYS, AWS_PROFILE: "dev" }],
    ["AWS_CONFIG_FILE", "fromEnv", { ...KEYS, AWS_CONFIG_FILE: "/config" }],
    [
      "AWS_WEB_IDENTITY_TOKEN_FILE",
      "role",
      { ...REGION, AWS_WEB_IDENTITY_TOKEN_FILE: "/token" },
    ],
    [
      "AWS_CONTAINER_CREDENTIALS_FULL_URI",
      "default",
      { ...REGION, AWS_CONTAINER_CREDENTIALS_FULL_URI: "unused" },
    ],
    ["EC2 instance metadata", "default", REGION],
    ["EC2 instance metadata", "fromEnv", KEYS],
    ["the profile option", "profile", { ...REGION, ...KEYS }],
    ["fromIni()", "fromIni", { ...REGION, ...KEYS }],
  ])(
    "reports %s as a denial for the %s client",
    async (source, client, env) => {
      const { denials } = await callWithoutEgress(client, {
        AWS_ENDPOINT_URL: endpoint,
        AWS_EC2_METADATA_SERVICE_ENDPOINT: endpoint,
        ...env,
      });

      expect(denials).toMatchObject([
        {
          feature: "env",
          isStrict: true,
          reason: expect.stringContaining(`cannot use ${source}`),
        },
      ]);
    },
  );
});
