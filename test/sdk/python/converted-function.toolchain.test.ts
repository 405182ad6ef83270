import {
  cp,
  mkdir,
  readFile,
  stat,
  symlink,
  writeFile,
} from "node:fs/promises";
import type { RequestListener } from "node:http";
import { createServer } from "node:https";
import { join } from "node:path";
import { createSecureContext } from "node:tls";

import {
  create,
  fromBinary,
  type JsonObject,
  toBinary,
} from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { type NativeServer, startNative } from "../../../bench/templates.js";
import { createFunctionClient } from "../../../src/cli/pipeline/function-client.js";
import type { Denial } from "../../../src/common/denials.js";
import type { ModuleLease } from "../../../src/engine/index.js";
import {
  RunFunctionRequestSchema,
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { root } from "../../support/committed-files.js";
import { describeBackgroundWork } from "../../support/background-work.js";
import {
  artifactPaths,
  type CallOptions,
  createLogCollector,
  HOUR_MS,
  MiB,
  refusal,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";
import {
  type EgressServers,
  startEgressServers,
} from "../../support/egress-server.js";
import { missingPythonTools } from "../../support/python-project.js";
import { CLI, shell } from "../../support/harness/command.js";
import { openLoopback, rule, useRigs } from "../../egress/rig.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";
import { PYTHON_CASES } from "../background-cases.js";
import { DENIED_CASES, ORDINARY_CASES } from "./denial-cases.js";
import { tempDir } from "../../support/harness/workspace.js";
import { startSharedEngine } from "../engine.js";

const TIMEOUT_MS = 900_000;
const SOURCE = join(root, "test/guests/python-sdk");

/** One module serves all tests: its input selects a function of function/probes.py. */
describe.skipIf(missingPythonTools())("sdk/python/converted-function", () => {
  const rigs = useRigs();
  let dir: string;
  let project: string;
  let buildOutput: string;
  let engine: TestEngine;
  let module: ModuleLease;
  let native: NativeServer;

  beforeAll(async () => {
    dir = tempDir("python function ");
    project = join(dir, "function-buckets");
    await cp(SOURCE, project, { recursive: true });
    await writeFile(join(project, "function/.env"), "TOKEN=hunter2");
    // Python treats this folder as a part of the SDK's namespace package.
    await mkdir(join(project, "crossplane"));
    await writeFile(join(project, "crossplane/secret.yaml"), "hunter2");
    await writeFile(join(project, "warmup.json"), "{}");
    await succeed(`${CLI} module init . --lang python`);
    buildOutput = await succeed("./build", await onlyTheReleasePackage());
    engine = await startSharedEngine();
    module = await engine.load(
      await readFile(join(project, "out/function-buckets.wasm")),
    );
    native = await startNative("python", project, {
      HOME: "/home/nonroot",
      TLS_SERVER_CERTS_DIR: "/tls/server",
    });
  }, TIMEOUT_MS);
  afterAll(async () => {
    await native.stop();
    await engine.close();
  });

  async function succeed(
    command: string,
    env?: NodeJS.ProcessEnv,
  ): Promise<string> {
    const { code, output } = await shell(command, project, env);
    expect(code, output).toBe(0);
    return output;
  }

  /**
   * Simulates a machine with an empty cache, no compilers, and the command as npm installs it.
   */
  async function onlyTheReleasePackage(): Promise<NodeJS.ProcessEnv> {
    const dist = join(dir, "lib/dist");
    const bin = join(dir, "bin");
    await succeed(
      `python3 -B -m wasmfn.builder extensions "${dist}/python-extensions"`,
    );
    await mkdir(bin);
    for (const file of [
      join(dist, "main.js"),
      join(bin, "cargo"),
      join(bin, "clang"),
    ])
      await writeFile(file, "#!/bin/sh\nexit 127\n", { mode: 0o755 });
    await symlink(join(dist, "main.js"), join(bin, "function-wasm"));
    return {
      PATH: `${bin}:${process.env["PATH"]}`,
      FUNCTION_WASM_PYTHON_EXTENSIONS: join(dir, "empty"),
    };
  }

  async function callModule(
    config: JsonObject,
    options?: CallOptions,
  ): Promise<RunFunctionResponse> {
    const input = { apiVersion: "wasm.fn.crossplane.io/v1beta1", config };
    const call = {
      request: requestWith(input),
      memoryBytes: 128 * MiB,
      ...options,
    };
    return fromBinary(
      RunFunctionResponseSchema,
      await engine.run(module, call),
    );
  }

  async function callNative(input: JsonObject): Promise<RunFunctionResponse> {
    const targets = new Map([["native", native.address]]);
    const client = createFunctionClient(
      targets,
      () => new Date(Date.now() + HOUR_MS),
      "1h",
    );
    try {
      return await client.call("native", requestWith(input));
    } finally {
      await client.close();
    }
  }

  async function probe(
    name: string,
    args: JsonObject = {},
    options?: CallOptions,
  ) {
    return (await callModule({ probe: name, ...args }, options)).context?.[
      "result"
    ];
  }

  async function callWithDenials(config: JsonObject, options?: CallOptions) {
    const denials: Denial[] = [];
    const { context } = await callModule(config, {
      ...options,
      onDenials: (found) => denials.push(...found),
    });
    return { result: context?.["result"], denials };
  }

  it("points to module.py if the project has a warmup.json", () => {
    expect(buildOutput).toMatch(/^note: .*warmup\.json.* in module\.py/mu);
  });

  it("edits no file, and names the SDK's older protobuf version", async () => {
    const { output } = await shell(
      `diff -r -x __pycache__ -x .env -x crossplane -x warmup.json "${SOURCE}" .`,
      project,
      { LC_ALL: "C" },
    );

    expect(output.trim().split("\n")).toEqual(
      [
        ".gitattributes",
        ".venv-module",
        "build",
        "module.py",
        "out",
        "wasmfn",
        "wasmfn.yaml",
      ].map((name) => `Only in .: ${name}`),
    );
    expect(buildOutput).toMatch(
      /^note: the module uses protobuf 7\.37\.1.* selected 7\.36\.2$/mu,
    );
  });

  it("orders a Struct's keys as adapter 15 does", async () => {
    const keys = "abcdefghijklmnopqrstuvwxyz";

    expect(await probe("key_order", { keys })).toBe(
      "lopqunhmwxzjdkbcyfrtsaeigv",
    );
  });

  it("converts Structs in the runtime, with protobuf's own values and order of keys", async () => {
    const result = await probe("struct_to_dict", { seed: 163, count: 300 });

    expect(result).toEqual({
      found: [],
      converted: expect.toSatisfy((count: number) => count > 550),
    });
  });

  // The linker silently skips a component of another shape, which costs about 3 ms per call.
  it(
    "is linked statically when it is optimized",
    async () => {
      const optimizing = await startEngine();
      try {
        const wasm = await readFile(join(project, "out/function-buckets.wasm"));
        (await optimizing.load(wasm)).release();

        const paths = await artifactPaths(optimizing.cacheDir);
        const artifact = paths.find((path) => /-[\da-f]{64}$/u.test(path));
        const code = await readFile(artifact, "latin1");
        // The symbol table has the number of each function's core module.
        expect(new Set(code.match(/wasm\[\d+\](?=::function)/gu)).size).toBe(1);
      } finally {
        await optimizing.close();
      }
    },
    TIMEOUT_MS,
  );

  it("returns the same response as the function's native gRPC server", async () => {
    const config = { buckets: ["logs", "bücher"] };

    const response = await callModule(config);

    expect(response).toEqual(await callNative(config));
    expect(Object.keys(response.desired?.resources ?? {}).sort()).toEqual([
      "bücher",
      "earlier",
      "logs",
    ]);
    expect(response.results).toMatchObject([
      { message: "logs: ready at 2026-01-05 10:11:12+00:00" },
    ]);
  });

  describeBackgroundWork(PYTHON_CASES, {
    callModule: async (config) => (await callModule(config)).results,
    nativeCommand: (address) => ({
      cwd: project,
      argv: [".venv-module/bin/python", "-m", "function.main", address],
    }),
  });

  it.each([
    ["failed_task", "Task exception was never retrieved"],
    ["unfinished_tasks", "returned before 3 of its tasks finished"],
  ])("logs the lost work of %s", async (background, want) => {
    const { lines, logger } = createLogCollector();

    await callModule({ background }, { logger });

    expect(JSON.stringify(lines)).toContain(want);
  });

  it.each([
    ["strptime", "2026-01-05T00:00:00+01:00", "strptime"],
    ["encodings", ["e400", "fffee400", "e4"], "text encodings"],
    [
      "late_imports",
      ["0.3", "imported in a run", "&lt;"],
      "imports at run time",
    ],
    ["event_loop", [2, 4, "timeout"], "an event loop"],
    ["protobuf", ["upb", [2, 1], 0], "protobuf"],
    ["optional_extension", { a: [1, "ü"] }, "an optional extension"],
    [
      "addresses",
      ["::1.2.3.4", "::ffff:1.2.3.4", "::1", "::304", "1::102:304"],
      "IPv6 addresses",
    ],
    [
      "time_zones",
      ["2026-07-01T08:00:00-04:00", "2026-07-01T21:00:00+09:00"],
      "time zones",
    ],
    [
      "templates",
      ["grüezi, world", "greeting.j2", "grüezi, world", "greeting.j2"],
      "templates",
    ],
    [
      "data_files",
      ["grüezi, {{ name }}\n", "grüezi, {{ name }}\n", ["greeting.j2"]],
      "data files",
    ],
    [
      "validation",
      [
        '{"size":3,"name":"a","url":"https://example.com/","born":"2001-02-03T04:05:00Z"}',
        "greater_than",
        "string_pattern_mismatch",
        "url_parsing",
        "datetime_past",
      ],
      "model validation",
    ],
  ])("behaves like CPython for code that uses $2", async (name, want) => {
    expect(await callWithDenials({ probe: name })).toEqual({
      result: want,
      denials: [],
    });
    expect((await callNative({ probe: name })).context?.["result"]).toEqual(
      want,
    );
  });

  it.each(DENIED_CASES)(
    "reports a denial for %s, although the function catches the error",
    async (attempt, feature, reason) => {
      const { denials } = await callWithDenials({ attempt });

      expect(denials).toMatchObject([
        { feature, reason: expect.stringContaining(reason), isStrict: true },
      ]);
    },
  );

  it.each(ORDINARY_CASES)(
    "reports no denial for %s",
    async (attempt, result) => {
      expect(await callWithDenials({ attempt })).toEqual({
        result,
        denials: [],
      });
      expect((await callNative({ attempt })).context?.["result"]).toBe(result);
    },
  );

  it("fails for a stack overflow, although the function catches errors", async () => {
    await expect(callModule({ attempt: "a stack overflow" })).rejects.toThrow(
      "call stack exhausted",
    );
  });

  it("loads no .env in a call, and reports no denial for it", async () => {
    expect(await callWithDenials({ attempt: "load_dotenv" })).toEqual({
      result: "False",
      denials: [],
    });
  });

  it("reports a denial for a private /tmp only when it is full", async () => {
    const options = { privateTmp: true };

    expect(
      await callWithDenials({ attempt: "a temporary file" }, options),
    ).toEqual({ result: String(MiB), denials: [] });
    expect(
      await callWithDenials({ attempt: "a large temporary file" }, options),
    ).toMatchObject({
      result: "OSError",
      denials: [{ feature: "files", isStrict: true }],
    });
  });

  it("notes the position of a file that the module lacks", () => {
    expect(buildOutput).toMatch(
      /note: function\/denials\.py:\d+: the function refers to the file settings\.txt/u,
    );
  });

  it.each([
    ["TZ", "Asia/Tokyo"],
    ["PYTHONOPTIMIZE", "1"],
    ["PYTHONHASHSEED", "0"],
    ["PYTHONINTMAXSTRDIGITS", "0"],
    ["PYTHONWARNINGS", "ignore,error::DeprecationWarning"],
  ])("refuses %s=%s by name", async (name, value) => {
    const { denials } = await callWithDenials(
      {},
      { stepEnv: [{ name, value }] },
    );

    expect(denials).toMatchObject([
      { feature: "env", reason: expect.stringContaining(`apply ${name}`) },
    ]);
  });

  it("accepts a pod's harmless variables", async () => {
    const stepEnv = variables({
      DEBUG: "true",
      GRPC_VERBOSITY: "debug",
      HOME: "/home/nonroot",
      LANG: "en_US.UTF-8",
      PYTHONPATH: "/app",
      PYTHONUNBUFFERED: "1",
      PYTHONWARNINGS: "ignore",
      TMPDIR: "/scratch",
      TZ: "Etc/UTC",
    });

    expect(
      await callWithDenials(
        { attempt: "a temporary file" },
        { stepEnv, privateTmp: true },
      ),
    ).toEqual({ result: String(MiB), denials: [] });
  });

  it("has the step's variables in os.environ during a call", async () => {
    const stepEnv = [{ name: "REGION", value: "eu" }];

    expect(await probe("region", {}, { stepEnv })).toBe("eu");
  });

  it("embeds data files read-only, and no hidden files", async () => {
    expect(await probe("unavailable_files")).toEqual([
      "Read-only file system",
      "No such file or directory",
    ]);
  });

  it("lists the project's data files, and skips a folder that only shares a package's name", () => {
    expect(buildOutput).toContain(
      "note: the module contains these data files: function/templates/greeting.j2\n",
    );
  });

  it("prints no warning for optional extensions, and needs no second build", async () => {
    const sizeOf = async () =>
      (await stat(join(project, "out/function-buckets.wasm"))).size;
    const first = await sizeOf();

    await succeed("./build");

    expect(buildOutput).not.toContain("warning");
    expect(first / (await sizeOf())).toBeCloseTo(1, 1);
  });

  it("generates different random values in each run", async () => {
    const values = [
      await probe("randomness"),
      await probe("randomness"),
    ].flat();

    expect(new Set(values).size).toBe(22);
  });

  it("starts each run with the sequence of a constant seed", async () => {
    const { context } = await callNative({ probe: "constant_seeds" });

    expect(context?.["result"]).toHaveLength(3);
    expect(await probe("constant_seeds")).toEqual(context?.["result"]);
    expect(await probe("constant_seeds")).toEqual(context?.["result"]);
  });

  it("formats times with glibc's directives, flags and widths", async () => {
    const formatted = await probe("strftime");

    expect(formatted).toMatchObject({
      "<%k>": expect.arrayContaining(["< 0>", "<21>"]),
      "<%P>": expect.arrayContaining(["<am>", "<pm>"]),
      "<%^b>": expect.arrayContaining(["<JAN>"]),
    });
    // The C library of macOS has other extensions.
    if (process.platform === "linux")
      expect(formatted).toEqual(
        (await callNative({ probe: "strftime" })).context?.["result"],
      );
  });

  it("prints after top-level code has printed, and has neither the build's folders nor the native server", async () => {
    expect(await probe("output")).toEqual([false, null]);
  });

  it("forwards the function's log, without the debug lines of libraries", async () => {
    const { logger, lines } = createLogCollector();

    await probe("log", {}, { logger });

    expect(lines).toMatchObject([
      {
        level: "info",
        fields: { guest: "Running function", kv: { tag: "tag" } },
      },
      {
        level: "debug",
        fields: { guest: "from structlog", kv: { size: "3" } },
      },
      {
        level: "debug",
        fields: { guest: "from logging", kv: { size: "4" } },
      },
      { level: "info", fields: { guest: "from the root logger" } },
      { level: "info", fields: { guest: "from a custom name" } },
      { level: "warn", fields: { guest: "from a library" } },
    ]);
  });

  it.each([
    "basicConfig",
    "a handler's filter",
    "a named logger's handler",
    "dictConfig",
    "a logger's filter and the root's level",
    "the root's level and its function",
  ])("logs only the masked warning after %s", async (setup) => {
    const { logger, lines } = createLogCollector();

    await probe("log_after", { setup }, { logger });

    expect(JSON.stringify(lines).match(/\w+ (?:hunter2|\*{3})/gu)).toEqual([
      "password ***",
    ]);
    expect(lines).toContainEqual(
      expect.objectContaining({
        level: "debug",
        fields: expect.objectContaining({
          guest: "from structlog",
          kv: { size: "3" },
        }),
      }),
    );
  });

  it("does not log the URL of an httpx request", async () => {
    const rig = await rigs.http(echo);
    const { logger, lines } = createLogCollector();
    const args = { client: "httpx", url: "http://api.example.com/?t=hunter2" };

    const result = await probe("fetch", args, { egress: rig.open(), logger });

    expect(result).toMatchObject({ status: 200 });
    expect(JSON.stringify(lines)).not.toContain("hunter2");
  });

  it.each([
    ["fail", "ValueError: no such region", "a ValueError"],
    [
      "malformed_message",
      "protobuf: a message is malformed",
      "a malformed protobuf message",
    ],
  ])("reports the cause when a run fails with $2", async (name, want) => {
    expect((await refusal(probe(name))).message).toContain(want);
  });

  it("raises OSError when a library opens a socket", async () => {
    expect(await probe("open_socket")).toBe(
      "a module has no sockets; use urllib or requests for HTTP",
    );
  });

  it("explains why importing ssl fails at run time", async () => {
    expect(await probe("import_ssl")).toContain("a module has no sockets");
  });

  it("sends a request with httpx.AsyncClient", async () => {
    const rig = await rigs.http(echo);
    const args = { url: "http://api.example.com/" };

    expect(await probe("fetch_async", args, { egress: rig.open() })).toBe(
      "async",
    );
  });

  describe("a response", () => {
    let servers: EgressServers;

    beforeAll(async () => {
      servers = await startEgressServers();
      return () => servers.close();
    });

    it("is polled less often while it takes longer", async () => {
      const egress = openLoopback(rigs, servers.http);

      expect(
        await probe("poll_intervals", { url: servers.http }, { egress }),
      ).toEqual([0.002, 0.05]);
    });

    /** Returns the result of a probe, which must be that of the native server. */
    async function compare(path: string, args: JsonObject) {
      const config = {
        probe: "read_response",
        url: servers.http + path,
        ...args,
      };
      const [inModule, { context }] = await Promise.all([
        callWithDenials(config, { egress: openLoopback(rigs, servers.http) }),
        callNative(config),
      ]);
      expect(inModule).toEqual({ result: context?.["result"], denials: [] });
      return inModule.result;
    }

    describe.each(["http.client", "urllib", "urllib3", "requests", "httpx"])(
      "in %s",
      (client) => {
        it.each<[string, JsonObject]>([
          ["/redirect", {}],
          ["/redirect?to=/echo", { method: "HEAD" }],
          ["/redirect?to=/echo", { method: "PUT" }],
          ["/redirect?to=/echo&status=307", { method: "POST" }],
          ["/gzip", {}],
          ["/deflate", {}],
          ["/br", {}],
          ["/corrupt", {}],
          ["/negotiate", {}],
          ["/negotiate", { headers: { "Accept-Encoding": "gzip" } }],
          ["/text/e480?charset=windows-1252", {}],
          ["/text/93fa967b?charset=shift_jis", {}],
          ["/text/fffee400?charset=utf-16", {}],
          ["/text/efbbbf61ff?charset=utf-8", {}],
          ["/text/61?charset=unknown", {}],
          [
            `/text/${Buffer.from("Grüße aus Köln und Zürich", "latin1").toString("hex")}`,
            {},
          ],
          ["/hang", { timeout: 0.05 }],
        ])("is the native one for %s with %j", async (path, args) => {
          await compare(path, { client, ...args });
        });
      },
    );

    it.each([
      ["httpx", {}, 302],
      ["httpx", { follow_redirects: true }, 200],
      ["requests", { allow_redirects: false }, 302],
    ])(
      "to a redirect in %s with %j has the status %i",
      async (client, options, status) => {
        expect(await compare("/redirect", { client, ...options })).toContain(
          status,
        );
      },
    );

    it("may take longer than the timeout of each read", async () => {
      expect(
        await compare("/drip", { client: "requests", timeout: 0.9 }),
      ).toContain("xxxxxx");
    });

    it("does not block other tasks, or asyncio.wait_for", async () => {
      expect(await compare("", { probe: "wait_for_requests" })).toEqual([
        200,
        "timeout",
        200,
      ]);
    });

    it("in to_thread does not count the time of other jobs against a timeout", async () => {
      expect(await probe("wait_for_threads", {})).toBe(25);
    });

    it("that an unfinished task waits for is still requested", async () => {
      const url = `${servers.http}/json?background`;
      const egress = openLoopback(rigs, servers.http);

      await probe("notify_in_background", { url }, { egress });

      expect(servers.requests.at(-1)?.url).toBe("/json?background");
    });

    it("that redirects from https to http is a denial", async () => {
      const authorities = createCertificateAuthorities();
      const ca = authorities.authority("api");
      const leaf = authorities.leaf({
        authority: "api",
        altNames: "DNS:api.example.com",
      });
      const server = createServer(leaf, (_, response) =>
        response.writeHead(302, { Location: "HTTP://api.example.com/" }).end(),
      );
      const rig = rigs.add(await rigs.servers.add(server), {
        rules: [rule({ scheme: "https" }), rule()],
        secureContext: createSecureContext({ ca }),
      });

      const { denials } = await callWithDenials(
        {
          probe: "read_response",
          client: "requests",
          url: "https://api.example.com/",
        },
        { egress: rig.open() },
      );

      expect(denials).toMatchObject([
        { reason: expect.stringContaining("from https to http") },
      ]);
      expect(rig.outcomes).toEqual(["ok"]);
    });
  });

  describe.each(["urllib", "requests", "httpx"])("HTTP with %s", (client) => {
    const url = "http://api.example.com/v1?a=b";
    const fetch = (args: JsonObject, options?: CallOptions) =>
      probe("fetch", { client, url, ...args }, options);

    it.each([
      { method: "GET", body: null, chunked: false },
      { method: "POST", body: "ü".repeat(100_000), chunked: false },
      { method: "PUT", body: "in chunks", chunked: true },
    ])("sends a $method request", async (args) => {
      const rig = await rigs.http(echo);

      expect(await fetch(args, { egress: rig.open() })).toEqual({
        status: 200,
        echo: `${args.method} api.example.com/v1?a=b ${client}`,
        body: args.body ?? "",
      });
    });

    it("returns an error status with its body", async () => {
      const rig = await rigs.http((_, response) =>
        response.writeHead(404).end("no such zone"),
      );

      expect(await fetch({}, { egress: rig.open() })).toMatchObject({
        status: 404,
        body: "no such zone",
      });
    });

    it("sends a request over https, and ignores proxy and CA variables", async () => {
      const authorities = createCertificateAuthorities();
      const ca = authorities.authority("api");
      const leaf = authorities.leaf({
        authority: "api",
        altNames: "DNS:api.example.com",
      });
      const rig = rigs.add(await rigs.servers.add(createServer(leaf, echo)), {
        rules: [rule({ scheme: "https" })],
        secureContext: createSecureContext({ ca }),
      });

      const stepEnv = variables({
        ALL_PROXY: "socks5://proxy.example.com",
        HOME: "/home/nonroot",
        HTTPS_PROXY: "http://proxy.example.com",
        NO_PROXY: ".svc",
        REQUESTS_CA_BUNDLE: "/certs/bundle.pem",
        SSL_CERT_FILE: "/certs/ca.pem",
      });

      const { result, denials } = await callWithDenials(
        { probe: "fetch", client, url: "https://api.example.com/" },
        { egress: rig.open(), stepEnv },
      );

      expect(denials).toEqual([]);
      expect(result).toMatchObject({
        status: 200,
        echo: `GET api.example.com/ ${client}`,
      });
    });

    it("raises a catchable error with the host's reason", async () => {
      const rig = await rigs.http(echo);
      const error = {
        urllib: "URLError",
        requests: "ConnectionError",
        httpx: "ConnectError",
      }[client];
      const denied = {
        url: "http://other.example.com/",
        method: "POST",
        body: "x".repeat(100_000),
      };

      expect(await fetch(denied, { egress: rig.open() })).toEqual({
        error,
        message: expect.stringContaining(
          'sandbox.egress: no rule for host "other.example.com"',
        ),
      });
      expect(await fetch({})).toEqual({
        error,
        message: expect.stringContaining("sandbox.egress: "),
      });
    });

    it("applies the caller's timeout", async () => {
      const rig = await rigs.http(() => undefined);

      expect(
        await fetch({ timeout: 0.05 }, { egress: rig.open() }),
      ).toMatchObject({
        error: client === "urllib" ? "TimeoutError" : "ReadTimeout",
      });
    });
  });

  it.each([
    [
      { verify: "ca.pem" },
      "a module cannot use a client certificate or its own CA",
      "a custom CA",
    ],
    [
      { client: "httpx", verify: false },
      "httpx's `verify` option",
      "httpx without verification",
    ],
    [
      { client: "httpx", proxy: "http://proxy.example.com" },
      "httpx's `proxy` option",
      "a proxy for httpx",
    ],
    [
      { cert: "client.pem" },
      "a module cannot use a client certificate or its own CA",
      "a client certificate",
    ],
    [
      { proxies: { https: "http://proxy.example.com" } },
      "a module cannot use an HTTP proxy",
      "a proxy",
    ],
  ])(
    "refuses a request with $2, which the host would ignore",
    async (settings, want) => {
      const rig = await rigs.http(echo);
      const args = {
        client: "requests",
        url: "https://api.example.com/",
        ...settings,
      };

      expect(
        await callWithDenials(
          { probe: "fetch", ...args },
          { egress: rig.open() },
        ),
      ).toMatchObject({
        result: { message: expect.stringContaining(want) },
        denials: [{ feature: "http", reason: expect.stringContaining(want) }],
      });
      expect(rig.outcomes).toEqual([]);
    },
  );
});

const echo: RequestListener = (request, response) => {
  const { headers, method, url } = request;
  response.setHeader(
    "x-echo",
    `${method} ${headers.host}${url} ${String(headers["x-client"])}`,
  );
  request.pipe(response);
};

function variables(values: Record<string, string>) {
  return Object.entries(values).map(([name, value]) => ({ name, value }));
}

function requestWith(input: JsonObject): Uint8Array {
  const conditions = [
    {
      type: "Ready",
      status: "True",
      lastTransitionTime: "2026-01-05T10:11:12Z",
    },
  ];
  return toBinary(
    RunFunctionRequestSchema,
    create(RunFunctionRequestSchema, {
      meta: { tag: "tag" },
      input,
      observed: {
        composite: { resource: { spec: { region: "eu-west-1" } } },
        resources: { logs: { resource: { status: { conditions } } } },
      },
      desired: {
        resources: {
          earlier: { resource: { kind: "Queue", list: [1.5, null, {}, ""] } },
        },
      },
      context: { from: "früher 🪣" },
    }),
  );
}
