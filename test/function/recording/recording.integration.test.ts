import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { create, toBinary } from "@bufbuild/protobuf";
import {
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import { startFunction } from "../../support/harness/server.js";
import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import type { RecordedRequest } from "../../../src/function/recording/format.js";
import { assembleText, guest } from "../../support/guests.js";
import { findPlantedSecrets } from "../../support/output/planted-secret.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../support/harness/client.js";
import { PROGRAM } from "../../support/harness/command.js";

const PASSWORD = "hunter2-of-the-database";
const SECRET = {
  kind: "Secret",
  data: { password: Buffer.from(PASSWORD).toString("base64") },
};
const details = { password: Buffer.from(PASSWORD) };
/** A request with the password in every field that normally holds secrets, and in a few others. */
const WITH_SECRETS = {
  observed: {
    composite: {
      connectionDetails: details,
      resource: {
        apiVersion: "example.org/v1",
        kind: "XApp",
        metadata: {
          name: "b",
          namespace: "team-a",
          annotations: {
            "kubectl.kubernetes.io/last-applied-configuration":
              JSON.stringify(SECRET),
          },
        },
        spec: {
          url: `https://${PASSWORD}@db`,
          module: "hello.wasm",
          config: { size: 3 },
        },
      },
    },
    resources: {
      secret: { resource: SECRET },
      object: {
        resource: {
          kind: "Object",
          spec: { forProvider: { manifest: SECRET } },
          status: { atProvider: { manifest: SECRET } },
        },
        connectionDetails: details,
      },
    },
  },
  desired: { resources: { secret: { resource: SECRET } } },
  requiredResources: {
    all: { items: [{ resource: { kind: "List", items: [SECRET] } }] },
  },
  context: { made: { kind: "Secret", stringData: { [PASSWORD]: PASSWORD } } },
  credentials: {
    db: { source: { case: "credentialData", value: { data: details } } },
  },
} as const;

/** Recordings are written asynchronously, and the machine may be busy. */
const POLL_OPTIONS = { timeout: 60_000, interval: 100 };

/** A minimal module that returns a fatal result. */
const FATAL = `(module
  (memory (export "memory") 2)
  (data (i32.const 16) "\\1a\\06\\08\\01\\12\\02no")
  (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (i64.const 0x10_0000_0008)))`;

/** Tests the built program with `--record-dir`. */
describe("function/recording", () => {
  let dir = "";
  let recordDir = "";
  beforeAll(async () => {
    dir = tempDir();
    mkdirSync(join(dir, "modules"));
    const write = (name: string, module: Uint8Array) => {
      writeFileSync(join(dir, "modules", `${name}.wasm`), module);
    };
    write("hello", await guest("v1/hello"));
    write("abort", await guest("v1/abort"));
    write("fatal", await assembleText(FATAL));
  });
  beforeEach(() => {
    recordDir = join(mkdtempSync(join(dir, "case-")), "recorded");
  });

  async function start(...flags: readonly string[]) {
    const server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, "cache"),
      flags: ["--record-dir", recordDir, ...flags],
    });
    const client = connectFunction(server.address);
    onTestFinished(async () => {
      client.close();
      await server.stop();
    });
    return { server, client };
  }

  /** Calls a module for the XR `name`. */
  async function call(
    client: FunctionClient,
    name: string,
    { module = "hello", spec = {}, request = {}, input = {} } = {},
  ): Promise<void> {
    const composite = {
      resource: {
        apiVersion: "example.org/v1",
        kind: "XApp",
        spec,
        metadata: { name, namespace: "team-a" },
      },
    };
    const message = create(RunFunctionRequestSchema, {
      observed: { composite },
      ...request,
      input: {
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        module: { type: "Path", path: `${module}.wasm` },
        ...input,
      },
    });
    await client.call(toBinary(RunFunctionRequestSchema, message));
  }

  const files = () =>
    readdirSync(recordDir).filter((name) => name.endsWith(".json"));
  const recorded = () =>
    files().map((name) => {
      const text = readFileSync(join(recordDir, name), "utf8");
      return JSON.parse(text) as RecordedRequest;
    });
  const names = () =>
    recorded()
      .map(({ resource }) => resource)
      .sort();

  it("stores the newest request of each XR, redacted and readable only by the owner", async () => {
    const { client } = await start();
    await call(client, "a", { spec: { round: 1 } });
    await call(client, "b", {
      input: {
        module: { type: "Path", from: "spec.module" },
        configFrom: "spec.config",
      },
      request: WITH_SECRETS,
    });
    await call(client, "a", { spec: { round: 2 } });
    await expect
      .poll(
        () => recorded().map(({ request }) => JSON.stringify(request)),
        POLL_OPTIONS,
      )
      .toEqual(
        expect.arrayContaining([
          expect.stringContaining('"round":2'),
          expect.stringContaining('"size":3'),
        ]),
      );

    expect(names()).toEqual(["XApp/team-a/a", "XApp/team-a/b"]);
    const b = recorded().find(({ resource }) => resource === "XApp/team-a/b");
    expect(b).toMatchObject({
      kind: "RecordedRequest",
      version: 1,
      outcome: "ok",
      module: {
        location: "hello.wasm",
        type: "Path",
        artifact: null,
        digest: expect.stringMatching(/^sha256:[0-9a-f]{64}$/) as string,
      },
      request: {
        input: { configFrom: "spec.config", config: { size: 3 } },
        observed: {
          composite: { resource: { spec: { url: "https://(left out)@db" } } },
        },
      },
    });
    expect(b?.leftOut.toSorted()).toEqual([
      "context.made.stringData",
      "credentials.db",
      "desired.resources.secret.resource.data",
      "observed.composite.connectionDetails",
      'observed.composite.resource.metadata.annotations["kubectl.kubernetes.io/last-applied-configuration"]',
      "observed.composite.resource.spec.url",
      "observed.resources.object.connectionDetails",
      "observed.resources.object.resource.spec.forProvider.manifest.data",
      "observed.resources.object.resource.status.atProvider.manifest.data",
      "observed.resources.secret.resource.data",
      "requiredResources.all.items[0].resource.items[0].data",
    ]);
    expect(findPlantedSecrets(JSON.stringify(recorded()))).toEqual([]);
    const modes = [recordDir, ...files().map((name) => join(recordDir, name))]
      .map((path) => statSync(path).mode & 0o777)
      .map((mode) => mode.toString(8));
    expect(modes).toEqual(["700", "600", "600"]);
  });

  it("records each run's outcome, and counts the written files", async () => {
    const { client, server } = await start();
    for (const module of ["hello", "fatal", "abort"])
      await call(client, "a", { module });
    await expect
      .poll(
        () =>
          Object.fromEntries(
            recorded().map(({ module, outcome }) => [module.location, outcome]),
          ),
        POLL_OPTIONS,
      )
      .toEqual({
        "hello.wasm": "ok",
        "fatal.wasm": "fatal",
        "abort.wasm": "failed",
      });

    const { metricsAddress } = await server.logged("listening");
    const page = await fetch(`http://${String(metricsAddress)}/metrics`);
    expect(await page.text()).toContain(
      'function_wasm_recorded_requests_total{outcome="written"} 3',
    );
  });

  it("evicts a module's oldest files above --record-max, including those of earlier processes", async () => {
    mkdirSync(recordDir);
    writeFileSync(join(recordDir, "notes.txt"), "not a recording");
    writeFileSync(join(recordDir, ".tmp-torn"), "{");
    utimesSync(join(recordDir, ".tmp-torn"), 1, 1);
    const first = await start();
    await call(first.client, "old");
    await expect.poll(names, POLL_OPTIONS).toEqual(["XApp/team-a/old"]);
    await call(first.client, "older", { module: "fatal" });
    await expect.poll(names, POLL_OPTIONS).toHaveLength(2);

    const { client } = await start("--record-max", "2");
    for (const name of ["b", "c"]) await call(client, name);

    await expect
      .poll(names, POLL_OPTIONS)
      .toEqual(["XApp/team-a/b", "XApp/team-a/c", "XApp/team-a/older"]);
    expect(readdirSync(recordDir)).toContain("notes.txt");
    expect(readdirSync(recordDir)).not.toContain(".tmp-torn");
  });

  const MIB = 1024 * 1024;
  const tree = (levels: number) =>
    levels === 1 ? {} : { 0: tree(levels - 1) };
  it.each([
    {
      name: "fills the heap",
      spec: () => ({
        trees: Array.from({ length: 7_000 }, () => tree(20)),
        text: `\u0100${"\x01".repeat(2.6 * MIB)}`,
      }),
      reason: /ran out of memory/u,
    },
    {
      name: "needs memory outside the heap",
      spec: () => ({ kind: "Secret", stringData: { a: "[".repeat(15 * MIB) } }),
      reason: /ran out of memory.*SIGKILL/u,
    },
    {
      name: "exceeds the size of a recording",
      spec: () => ({ text: "x".repeat(16 * MIB) }),
      reason: /more than 16777216 bytes$/u,
    },
  ])(
    "refuses a request that $name, and records the next one",
    async ({ spec, reason }) => {
      const { client, server } = await start(
        "--debug",
        "--max-recv-message-size=64",
      );

      await call(client, "large", { spec: spec() });
      await call(client, "ordinary");

      await expect.poll(names, POLL_OPTIONS).toEqual(["XApp/team-a/ordinary"]);
      const refusal = await server.logged("cannot record a request");
      expect(refusal["reason"]).toMatch(reason);
    },
  );

  it("warns and keeps serving while the directory is unwritable, then resumes recording", async () => {
    const { client, server } = await start();
    rmSync(recordDir, { recursive: true });
    writeFileSync(recordDir, "in its way");
    await call(client, "a");
    expect(
      await server.logged(
        "cannot write to --record-dir: requests are not recorded",
      ),
    ).toMatchObject({ level: "warn", dir: recordDir, reason: "EACCES" });
    rmSync(recordDir);

    await call(client, "b");
    await expect.poll(names, POLL_OPTIONS).toEqual(["XApp/team-a/b"]);
    await server.logged("requests are recorded again");
  });

  it.skipIf(missingTool("unshare"))(
    "keeps serving on a full disk, and leaves no partial file",
    async () => {
      const disk = mkdtempSync(join(dir, "disk-"));
      const child = spawn("unshare", [
        "--mount",
        "sh",
        "-c",
        `mount -t tmpfs -o size=64k none ${disk} && exec "$@"`,
        "sh",
        process.execPath,
        PROGRAM,
        "serve",
        "--insecure",
        "--no-debug",
        "--metrics-address=",
        "--health-address=",
        "--address",
        "127.0.0.1:0",
        "--cache-dir",
        join(dir, "cache"),
        "--module-dir",
        join(dir, "modules"),
        "--record-dir",
        disk,
      ]);
      onTestFinished(async () => {
        child.kill("SIGKILL");
        await once(child, "close");
      });
      let log = "";
      child.stderr.setEncoding("utf8").on("data", (text: string) => {
        log += text;
      });
      const address = () => /"address":"([^"]+)"/u.exec(log)?.[1];
      await expect.poll(address, POLL_OPTIONS).toBeDefined();
      const client = connectFunction(address() ?? "");
      onTestFinished(() => client.close());

      // The recording of this request is larger than the tmpfs.
      await call(client, "a", { spec: { text: "x".repeat(100_000) } });
      await expect.poll(() => log, POLL_OPTIONS).toContain('"reason":"ENOSPC"');
      await call(client, "a");

      await expect
        .poll(() => readdirSync(`/proc/${child.pid}/root${disk}`))
        .toEqual([expect.stringMatching(/^gaps-/u)]);
    },
  );

  it("refuses to start when --record-dir cannot be created", async () => {
    const child = spawn(
      process.execPath,
      [PROGRAM, "serve", "--insecure", "--record-dir", "/proc/recorded"],
      {
        env: { CACHE_DIR: join(dir, "cache") },
        stdio: ["ignore", "pipe", "pipe"],
      },
    );
    let stderr = "";
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      stderr += text;
    });
    expect(await once(child, "close")).toEqual([1, null]);
    expect(stderr).toContain(
      'function-wasm: --record-dir "/proc/recorded" cannot be used, expected a directory in which files can be written: ENOENT',
    );
  });
});
