/** `--native` with a scripted gRPC server. The templates' tests run their real servers. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../../src/gen/run_function_pb.js";
import { cannedModule } from "../../../support/canned-module.js";
import { root } from "../../../support/committed-files.js";
import { CLI, PROGRAM } from "../../../support/harness/command.js";
import { project } from "../../../support/harness/workspace.js";

/** Saves what it receives, and then does what its first argument says. */
const SERVER = `
const { readFileSync, writeFileSync } = require("node:fs");
const grpc = require(${JSON.stringify(join(root, "node_modules/@grpc/grpc-js"))});
const [mode, insecure, flag, address] = process.argv.slice(2);
if (insecure !== "--insecure" || flag !== "--address") process.exit(9);
const same = (bytes) => bytes;
const server = new grpc.Server();
const path = "/apiextensions.fn.proto.v1.FunctionRunnerService/RunFunction";
server.register(path, (call, respond) => {
  writeFileSync("request.bin", call.request);
  writeFileSync("pid", String(process.pid));
  console.log("URL is " + process.env.URL);
  if (mode === "error") respond({ code: grpc.status.UNKNOWN, details: "no region" });
  if (mode === "crash") process.exit(1);
  if (mode === "respond") respond(null, readFileSync("response.bin"));
}, same, same, "unary");
server.bindAsync(address, grpc.ServerCredentials.createInsecure(), () => {});
process.on("SIGINT", () => console.log("ignoring SIGINT"));
`;
const RUN = `XDG_CACHE_HOME="$PWD/cache" ${CLI} module run`;
/** The server is a grandchild, as under `go run`. */
const native = (mode: string) => `--native 'sh start.sh ${mode}'`;

function setUp(files: Record<string, unknown> = {}) {
  const resource = { apiVersion: "v1", kind: "ConfigMap" };
  const response = fromJson(RunFunctionResponseSchema, {
    desired: { resources: { settings: { resource } } },
  });
  const { dir, run } = project({
    "server.cjs": SERVER,
    "start.sh": 'node server.cjs "$@"; true',
    "response.bin": toBinary(RunFunctionResponseSchema, response),
    ...files,
  });
  const read = (file: string) => readFileSync(join(dir, file));
  const isServerRunning = () => {
    const ps = spawnSync("ps", ["-o", "stat=", "-p", String(read("pid"))]);
    if (ps.error) throw ps.error;
    const state = String(ps.stdout).trim();
    return state !== "" && !state.startsWith("Z");
  };
  return {
    dir,
    run,
    isServerRunning,
    request: () => fromBinary(RunFunctionRequestSchema, read("request.bin")),
  };
}

describe("module run --native", () => {
  it("sends the config as the input, says that it is not the sandbox, and stops the server", async () => {
    const { isServerRunning, request, run } = setUp();

    const output = await run(`${RUN} ${native("respond")} --config '{a: 1}'`);

    expect(output).toContain("module run: --native is not the sandbox");
    expect(output).toContain("composition-resource-name: settings");
    expect(output).not.toContain("SIGINT");
    expect(request().input).toEqual({ a: 1 });
    expect(request().observed.composite.resource.kind).toBe("XExample");
    await expect.poll(isServerRunning).toBe(false);
  });

  it("redacts the server's log under --fail-on-delete", async () => {
    const xr = {
      apiVersion: "example.org/v1",
      kind: "XApp",
      metadata: { name: "a" },
      spec: { crossplane: { resourceRefs: [] } },
    };
    const { run } = setUp({
      "xr.json": xr,
      "none.json": { apiVersion: "v1", kind: "List", items: [] },
    });

    const output = await run(
      `${RUN} ${native("respond")} --xr xr.json -o none.json --fail-on-delete --env URL=redis://:hunter2@cache`,
    );

    expect(output).toContain("URL is (redacted)");
  });

  it("validates the config against the manifest before it starts the server", async () => {
    const schema = { properties: { a: { type: "string" } } };
    const { run } = setUp({ "wasmfn.yaml": { abi: 2, config: { schema } } });

    expect(await run(`${RUN} --native false --config '{a: 1}'`, 1)).toContain(
      "config does not match the module's schema",
    );
  });

  it("passes granted credentials and variables, and refuses any other credential", async () => {
    const secret = (name: string) => ({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name },
      stringData: { url: `${name}.example.org` },
    });
    const { request, run } = setUp({
      "secrets.yaml": {
        apiVersion: "v1",
        kind: "List",
        items: ["db", "api"].map(secret),
      },
      "other.yaml": secret("other"),
      "policy.cedar": "permit (principal, action, resource);",
      "wasmfn.yaml": {
        abi: 2,
        requires: {
          credentials: ["api"],
          env: [{ name: "URL", fromCredential: { name: "db", key: "url" } }],
        },
      },
    });
    const command = `${RUN} ${native("respond")} --function-credentials secrets.yaml`;

    await run(command, 1);
    const output = await run(`${command} --sandbox-policy-file policy.cedar`);

    expect(output).toContain("URL is db.example.org");
    expect(request().credentials).toHaveProperty("api");
    expect(
      await run(
        `${command} --function-credentials other.yaml --sandbox-policy-file policy.cedar`,
        1,
      ),
    ).toContain('without the step\'s credential "other"');
  });

  it("passes the variables of --env, without a policy", async () => {
    const command = `${RUN} ${native("respond")} --env URL=example.org`;

    expect(await setUp().run(command)).toContain("URL is example.org");
  });

  it("checks the response against the step's policy", async () => {
    const { run } = setUp();

    expect(
      await run(`${RUN} ${native("respond")} --profile restricted`, 1),
    ).toMatch(/module \(native\).*"settings"/u);
  });

  it.each([
    ["error", "module (native) failed: UNKNOWN: no region"],
    ["crash", "module (native) failed: UNAVAILABLE"],
  ])("turns the server's %s into a fatal result", async (mode, message) => {
    expect(await setUp().run(`${RUN} ${native(mode)}`, 1)).toContain(message);
  });

  it("exits with 2 and shows the compiler's output if the command ends first", async () => {
    const output = await setUp().run(
      `${RUN} --native 'echo "fn.go:3: syntax error" >&2; false'`,
      2,
    );

    expect(output).toMatch(
      /syntax error\nmodule run: --native: .* exited with 1\n$/u,
    );
  });

  it("names the address that it waits for, and does not blame a slow command's flags", async () => {
    const { dir } = setUp();
    const args = ["module", "run", "--native", "sleep 600; true"];
    const child = spawn(process.execPath, [PROGRAM, ...args], {
      cwd: dir,
      env: { ...process.env, XDG_CACHE_HOME: join(dir, "cache") },
      stdio: ["ignore", "ignore", "pipe"],
    });
    const closed = once(child, "close");
    let stderr = "";
    child.stderr.on("data", (chunk) => (stderr += chunk));

    try {
      await expect
        .poll(() => stderr)
        .toMatch(
          /to listen on 127\.0\.0\.1:\d+; a first compile can take minutes\n/u,
        );
    } finally {
      child.kill("SIGINT");
      await closed;
    }
  });

  it("stops the server when it is interrupted", async () => {
    const { dir, isServerRunning } = setUp();
    const args = ["module", "run", "--native", "sh start.sh hang"];
    const child = spawn(process.execPath, [PROGRAM, ...args], {
      cwd: dir,
      env: { ...process.env, XDG_CACHE_HOME: join(dir, "cache") },
      stdio: "ignore",
    });
    const closed = once(child, "close");
    await expect.poll(() => existsSync(join(dir, "pid"))).toBe(true);
    await expect.poll(isServerRunning).toBe(true);

    child.kill("SIGINT");

    expect(await closed).toEqual([null, "SIGINT"]);
    await expect.poll(isServerRunning).toBe(false);
  });

  it.each([
    ["", "got neither"],
    ["--native ' '", "got neither"],
    ["a.wasm --native true", "got both"],
    ["--native true --watch", "cannot be used with"],
  ])("refuses the arguments %j", async (args, message) => {
    expect(await setUp().run(`${RUN} ${args}`, 2)).toContain(message);
  });
});

describe("module compare --native", () => {
  it("redacts secrets in the server's startup log", async () => {
    const { run } = setUp({
      "fn.wasm": await cannedModule({}),
      "secret.yaml": {
        apiVersion: "v1",
        kind: "Secret",
        metadata: { name: "db" },
        stringData: { password: "hunter2-of-a-file" },
      },
      "slow.sh":
        'echo "token=$API_TOKEN" >&2; printf "db=hunter2-of"; sleep 0.2; printf %s -a-file',
    });

    const output = await run(
      `${RUN.replace(/run$/u, "compare")} --native 'sh slow.sh' fn.wasm --requests unread.json --env API_TOKEN=hunter2-token --function-credentials secret.yaml`,
      2,
    );

    expect(output).toContain("token=(redacted)\n");
    expect(output).toContain("db=(redacted)\n");
  });

  it("passes the variables, restarts the server after a crash, and stops it", async () => {
    const { isServerRunning, run } = setUp({
      "fn.wasm": await cannedModule({}),
      "response.bin": "",
      "requests.jsonl": '{"observed": {}}\n'.repeat(2),
      "once.sh": 'test -e pid || MODE=crash; sh start.sh "$MODE" "$@"',
    });
    const compare = `${RUN.replace(/run$/u, "compare")} --native 'sh once.sh' fn.wasm --requests requests.jsonl`;

    const output = await run(`${compare} --env MODE=respond`, 2);

    expect(output).toMatch(/probably crashed.*\n.*the same\n/u);
    expect(output).not.toContain("URL is");
    await expect.poll(isServerRunning).toBe(false);
    expect(await run(`${compare} fn.wasm`, 2)).toContain(
      "only <new> with --native",
    );
  });
});
