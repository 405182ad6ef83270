import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import {
  cp,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  symlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join, relative } from "node:path";

import { fromBinary, fromJson, toBinary, toJson } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { realisticStates } from "../../../bench/realistic-state.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  StateSchema,
} from "../../../src/gen/run_function_pb.js";
import { openLoopback, useRigs } from "../../egress/rig.js";
import { root } from "../../support/committed-files.js";
import { describeBackgroundWork } from "../../support/background-work.js";
import {
  type EgressServers,
  startEgressServers,
} from "../../support/egress-server.js";
import {
  type CallOptions,
  createLogCollector,
  HOUR_MS,
  MiB,
  refusal,
  type TestEngine,
} from "../../support/engine.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { describeFailures, describeLogging } from "./failure-suites.js";
import { TYPESCRIPT_CASES } from "../background-cases.js";
import { tempDir } from "../../support/harness/workspace.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../support/harness/client.js";
import {
  PROGRAM,
  moduleRun,
  runCommand,
} from "../../support/harness/command.js";
import { startSharedEngine } from "../engine.js";

const SDK = "@crossplane-org/function-sdk-typescript";
const FIXTURE = join(root, "test/guests/typescript/function");
const SECRET = Buffer.from("hunter2").toString("base64");
const CREDENTIALS = { api: { credentialData: { data: { token: SECRET } } } };
const POD_VARIABLES = {
  HOME: "/home/nonroot",
  PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
  TLS_SERVER_CERTS_DIR: "/tls/server",
};

let dir = "";

beforeAll(async () => {
  dir = tempDir();
  await mkdir(join(dir, "node_modules"));
  // ipaddr.js has only a `main` field. A dependency of ajv has Unicode properties in a literal.
  for (const name of ["node_modules/ipaddr.js", "node_modules/ajv"])
    await symlink(join(root, name), join(dir, name));
  await cp(join(FIXTURE, "../portable"), join(dir, "node_modules/portable"), {
    recursive: true,
  });
});

describe("sdk/typescript/conversion: a function on the official SDK", () => {
  let project = "";
  let before: Record<string, string>;
  let after: Record<string, string>;
  let buildOutput = "";
  let wasm = "";
  let engine: TestEngine;
  let lease: Awaited<ReturnType<TestEngine["load"]>>;
  let native: ChildProcess;
  let client: FunctionClient;

  beforeAll(async () => {
    project = join(dir, "function");
    await cp(FIXTURE, project, { recursive: true });
    // The fixture's server is not plain.
    await writeFile(
      join(project, "module.mjs"),
      'import { Function } from "./src/function.ts";\nexport default new Function();\n',
    );
    before = await contents(project);
    expect(await init(project)).toMatchObject({ code: 0 });
    await linkInstalled(project);
    const built = await run(project, "./build");
    buildOutput = built.stderr;
    expect(built.code, buildOutput).toBe(0);
    after = await contents(project);
    wasm = join(project, "out/function-app.wasm");
    engine = await startSharedEngine();
    lease = await engine.load(await readFile(wasm));

    // The project's own build must still work.
    expect(await run(project, "npm", "run", "build")).toMatchObject({
      code: 0,
    });
    native = spawn(process.execPath, ["dist/main.js"], { cwd: project });
    const [port] = await once(native.stdout, "data");
    client = connectFunction(`127.0.0.1:${Number(port)}`);
  });
  afterAll(async () => {
    client?.close();
    native?.kill();
    lease?.release();
    await engine?.close();
  });

  async function callModule(request, options?: CallOptions) {
    return decode(await runModule(request, options));
  }

  function runModule({ input, ...request }, options?: CallOptions) {
    return engine.run(lease, {
      request: encode({ ...request, input: { config: input } }),
      memoryBytes: 128 * MiB,
      timeoutMs: HOUR_MS,
      ...options,
    });
  }

  async function callNative(request: object) {
    return decode(await client.call(encode(request)));
  }

  async function probe(name: string, request = {}, options?: CallOptions) {
    const input = { probe: name };
    const response = await callModule({ ...request, input }, options);
    return response.desired.resources.probe.resource.value;
  }

  it("adds files and edits none", () => {
    const added = Object.keys(after).filter((file) => !(file in before));

    expect(after).toMatchObject(before);
    expect(new Set(added.map((file) => file.split("/")[0]))).toEqual(
      new Set([".gitattributes", "build", "out", "wasmfn", "wasmfn.yaml"]),
    );
    expect(after["wasmfn.yaml"]).toBe(
      'abi: 2\nname: "function-app"\nversion: 0.1.0\n',
    );
  });

  it.each([0, 1, 50])(
    "returns the same response as its native gRPC server when the resource count is %i",
    async (count) => {
      const request = realisticRequest(count);

      const response = await callModule(request);

      expect(response).toEqual(await callNative(request));
      expect(response.desired.composite.resource.status.ready).toBe(count);
      expect(response.desired.resources.service.resource.spec.clusterIP).toBe(
        "10.0.0.255",
      );
    },
  );

  it("reports an exception with the same message as its native gRPC server", async () => {
    const request = { ...realisticRequest(1), observed: {} };
    const [{ message }] = (await callNative(request)).results;

    expect(message).toBe("the XR has no name");
    await expect(callModule(request)).rejects.toThrow(
      `run returned an error: ${message}`,
    );
  });

  it("withholds an exception's message when the request has secrets", async () => {
    const request = { ...realisticRequest(1), observed: {} };

    await expect(callModule(request, { hasSecrets: true })).rejects.toThrow(
      /run returned an error; [^:]* log$/u,
    );
  });

  describeBackgroundWork(TYPESCRIPT_CASES, {
    callModule: async (input) =>
      fromBinary(RunFunctionResponseSchema, await runModule({ input })).results,
    nativeCommand: (address) => ({
      cwd: project,
      argv: [process.execPath, "dist/main.js", address],
    }),
  });

  it.each(["asyncFunction", "listener"])(
    "logs the source position of the uncaught error in %s",
    async (background) => {
      const { lines, logger } = createLogCollector();

      await refusal(callModule({ input: { background } }, { logger }));

      expect(JSON.stringify(lines)).toContain("@src/background.ts:5");
    },
  );

  it("omits undefined, and writes a Date as text", async () => {
    expect(await probe("optionalValues")).toEqual({
      at: "1970-01-01T00:00:00.000Z",
      none: null,
    });
  });

  it("fails the run when a desired resource contains a Map", async () => {
    await expect(probe("map")).rejects.toThrow(
      'cannot encode desired resource "probe": value.items[0]: expected a JSON value, got Map',
    );
  });

  it.each([
    "sort",
    "sortEdgeCases",
    "localeCompare",
    "propertyLiterals",
    "propertyConstructor",
    "ajv",
    "dates",
    "text",
    "codeInText",
    "webMembers",
    "hmac",
    "digests",
    "tags",
    "signals",
    "bodies",
    "globals",
    "names",
  ])("returns the same result as Node.js for the probe %s", async (name) => {
    const { desired } = await callNative({ input: { probe: name } });

    expect(await probe(name)).toEqual(desired.resources.probe.resource.value);
  });

  it("names a Unicode property that the module does not include", async () => {
    const input = { probe: "unknownProperty", pattern: "^\\p{Script=Thai}" };

    await expect(callModule({ input })).rejects.toThrow(
      /unsupported Unicode property .*Script=Thai.*source code mentions/u,
    );
  });

  it("passes credentials and connection details as Buffers", async () => {
    const observed = { composite: { connectionDetails: { password: SECRET } } };

    expect(
      await probe("bytes", { observed, credentials: CREDENTIALS }),
    ).toEqual([true, true]);
  });

  it("generates different random numbers in each run", async () => {
    const [first, second] = [await probe("random"), await probe("random")];

    expect(first[0]).not.toBe(second[0]);
    expect(first[1]).not.toBe(second[1]);
  });

  it("has timers, Web Crypto and structuredClone", async () => {
    expect(await probe("webGlobals")).toEqual(["ca978112"]);
  });

  it("has the Web Crypto operations that the manual lists", async () => {
    const manual = await readFile(join(root, "docs/typescript.md"), "utf8");
    const [, listed] = /`crypto\.subtle` has only ([^.]*)/u.exec(manual);

    const names = Array.from(listed.matchAll(/`(\w+)`/gu), ([, name]) => name);

    expect(await probe("subtle")).toEqual([...names, "constructor"].sort());
  });

  it("encodes and decodes base64url", async () => {
    expect(await probe("base64url")).toEqual([
      "-_8",
      "fbff",
      "base64url",
      2,
      true,
    ]);
  });

  it("throws instead of ignoring a locale or a time zone", async () => {
    const refused = expect.stringContaining("no locale or time zone data");

    expect(await probe("locale")).toEqual([...Array(6).fill(refused), "A", -1]);
  });

  it("has the granted variables in process.env, but not in top-level code", async () => {
    const withVariable = (name: string) =>
      probe("env", {}, { env: [{ name, value: "eu" }] });

    expect(await withVariable("REGION")).toEqual({
      ...POD_VARIABLES,
      REGION: "eu",
      MODE: "strict",
    });
    await expect(withVariable("NODE_ENV")).rejects.toThrow(
      'replaced process.env.NODE_ENV with "production"',
    );
    await expect(withVariable("READ_AT_TOP_LEVEL")).rejects.toThrow(
      "top-level code read process.env.READ_AT_TOP_LEVEL during the build, when it was not set (src/probes.ts:19)",
    );
  });

  it("has the step's variables in process.env", async () => {
    const stepEnv = [
      { name: "REGION", value: "eu" },
      { name: "HOME", value: "/tmp" },
    ];

    expect(await probe("env", {}, { stepEnv })).toEqual({
      ...POD_VARIABLES,
      HOME: "/tmp",
      REGION: "eu",
      MODE: "strict",
    });
  });

  it("gives top-level code a pod's variables, and fails if the step changes one that it read", async () => {
    const withValue = (value: string) =>
      probe(
        "certs",
        {},
        { stepEnv: [{ name: "TLS_SERVER_CERTS_DIR", value }] },
      );

    expect(await probe("certs")).toBe("/tls/server");
    expect(await withValue("/tls/server")).toBe("/tls/server");
    await expect(withValue("/certs")).rejects.toThrow(
      "TLS_SERVER_CERTS_DIR during the build, when it was /tls/server",
    );
  });

  it("prefers a top-level assignment or deletion to the step's value", async () => {
    const stepEnv = ["MODE", "DELETED"].map((name) => ({ name, value: "lax" }));

    expect(await probe("env", {}, { stepEnv })).toEqual({
      ...POD_VARIABLES,
      MODE: "strict",
    });
    expect(await probe("topLevel", {}, { stepEnv })).toEqual([null, "strict"]);
  });

  it("prints the position of each difference that the build can see", () => {
    expect(buildOutput.trim().split("\n")).toEqual(
      [
        /^note: node_modules\/portable\/index\.js:11: portable uses "node:os"/u,
        /^note: .* strict mode .*portable/u,
        /^note: .*Resource \(was _Resource\)/u,
        /^note: src\/denials\.ts:\d+: Intl is undefined/u,
        /^note: src\/denials\.ts:\d+: a pod gets this variable/u,
        /^warning: src\/probes\.ts:25: the gRPC server reads TIER/u,
        /^warning: src\/probes\.ts:19: .*READ_AT_TOP_LEVEL/u,
      ].map((line) => expect.stringMatching(line)),
    );
  });

  describe("denials", () => {
    /** Returns the probe's value, and the denials that fail a call without a fallback. */
    async function observe(input: object, options?: CallOptions) {
      const all = [];
      const onDenials = (reported) => all.push(...reported);
      const response = await callModule({ input }, { ...options, onDenials });
      const denials = all.filter(({ isStrict }) => isStrict);
      return { value: valueOf(response), denials, all };
    }

    it.each([
      ["largeBuffer", "memory", "memory"],
      ["manyBuffers", "memory", "memory"],
      ["oversizedBuffer", "memory", "memory"],
      ["nesting", "stack", "nested too deeply"],
      ["boundRecursion", "stack", /^src\/denials\.ts:\d+: .*too deeply/u],
      ["getterRecursion", "stack", "nested too deeply"],
      ["plainRecursion", "stack", "nested too deeply"],
      ["intl", "apis", /^src\/denials\.ts:\d+: a module has no Intl/u],
      ["intlOfGlobal", "apis", "Intl"],
      ["intlInLibrary", "apis", "Intl"],
      ["toLocaleString", "apis", "Number.toLocaleString"],
      ["normalize", "apis", "normalize"],
      ["unicodeProperty", "apis", "Unicode property"],
      ["generateKey", "apis", "generateKey"],
      ["aesKey", "apis", "Web Crypto"],
      ["aesCbcKey", "apis", "AES-CBC"],
      ["ed25519Key", "apis", "Ed25519"],
      ["ecdsaKey", "apis", "ECDSA"],
      ["formFile", "apis", "formData"],
      ["hrtime", "apis", "process.hrtime"],
      ["importedProcess", "apis", "uptime"],
      ["processInLibrary", "apis", "process.cwd"],
      ["browserLoader", "files", "browser version"],
      ["isUtf8", "apis", "isUtf8"],
      ["textStream", "apis", "TextDecoderStream"],
      ["unref", "apis", "unref"],
      ["dataUrl", "apis", "data: URL"],
      ["integrity", "apis", "integrity"],
      ["iterableRequest", "apis", "async iterable"],
      ["iterableResponse", "apis", "async iterable"],
      ["sharedMemory", "threads", "SharedArrayBuffer"],
      ["importMeta", "files", "import.meta"],
      ["fs", "files", "node:fs"],
      ["net", "sockets", "node:net"],
      ["childProcess", "processes", "node:child_process"],
      ["workerThreads", "threads", "node:worker_threads"],
      ["cluster", "kubernetes", "KUBERNETES_SERVICE_HOST"],
      ["assignTimeZone", "env", "TZ"],
    ])(
      "reports %s, which works in Node.js, as %s",
      async (operation, feature, reason) => {
        const input = { probe: "caught", operation };

        const { denials } = await observe(input);

        expect(valueOf(await callNative({ input }))).toBe(true);
        expect(denials).toMatchObject([
          { feature, reason: expect.stringMatching(reason) },
        ]);
      },
    );

    it.each(["destructuring", "finally", "catch", "any", "allSettled"])(
      "reports an error that the handler %s swallows",
      async (handler) => {
        const input = { probe: "caught", operation: "largeBuffer", handler };

        expect(await observe(input)).toMatchObject({
          value: false,
          denials: [{ feature: "memory" }],
        });
      },
    );

    it.each([
      "libraryProbes",
      "featureDetection",
      "ordinaryField",
      "ordinaryVariable",
      "ordinaryDigest",
      "ordinaryLength",
      "ordinaryNull",
    ])("reports nothing for %s", async (operation) => {
      const input = { probe: "caught", operation };
      const value = valueOf(await callNative({ input }));

      expect(await observe(input)).toMatchObject({ value, all: [] });
    });

    it("fails a call that ran out of memory, unless the manifest has the fallback", async () => {
      const config =
        "{probe: caught, operation: largeBuffer, handler: allSettled}";
      const manifest = join(dir, "fallback.yaml");
      await writeFile(manifest, "abi: 2\nfallbacks: [memory]\n");
      const args = [wasm, "--config", config];

      const failed = await moduleRun(args, SHARED_CACHE);
      const tolerated = await moduleRun(
        [...args, "--manifest", manifest],
        SHARED_CACHE,
      );

      expect(failed.code).toBe(1);
      expect(failed.stderr).toMatch(/out of memory.*add memory to fallbacks/u);
      expect(tolerated.code, tolerated.stderr).toBe(0);
    });

    it.each([
      ["TZ", "Asia/Tokyo"],
      ["LANG", "da_DK.UTF-8"],
      ["LC_ALL", "tr_TR"],
      ["NODE_OPTIONS", "--no-warnings --require ./setup.js"],
      ["NODE_TLS_REJECT_UNAUTHORIZED", "0"],
      ["TIER", "prod"],
    ])("refuses %s=%s by name", async (name, value) => {
      const stepEnv = [{ name, value }];

      const { denials } = await observe({ probe: "env" }, { stepEnv });

      expect(denials).toMatchObject([
        { feature: "env", reason: expect.stringContaining(name) },
      ]);
      expect(denials[0].reason).not.toContain(value);
    });

    it("accepts a pod's harmless variables", async () => {
      const variables = {
        TZ: "Etc/UTC",
        LANG: "en_US.UTF-8",
        LC_ALL: "C.UTF-8",
        NODE_ENV: "production",
        NODE_OPTIONS: "--max_old_space_size=256 --enable-source-maps",
        NODE_EXTRA_CA_CERTS: "/certs/ca.crt",
        LOG_LEVEL: "debug",
        TMPDIR: "/scratch",
      };
      const stepEnv = Object.entries(variables).map(([name, value]) => ({
        name,
        value,
      }));

      expect(await observe({ probe: "env" }, { stepEnv })).toMatchObject({
        value: variables,
        all: [],
      });
    });
  });

  it("writes pino's log calls to the runtime's log", async () => {
    const { lines, logger } = createLogCollector();

    await probe("log", {}, { logger });

    const text = JSON.stringify(lines);
    expect(text).toContain("found 1 of two");
    expect(text).toMatch(/step.*1.*zones.*a/u);
    expect(text).not.toContain("none");
  });

  it("logs only the assertions that fail", async () => {
    const { lines, logger } = createLogCollector();

    await callModule({ input: { probe: "assertions" } }, { logger });

    expect(JSON.stringify(lines).match(/Assertion failed[\w ]*/gu)).toEqual([
      "Assertion failed false",
    ]);
  });

  it("continues after a debug line that it cannot format, but not after another", async () => {
    expect(await probes.inModule({ probe: "logUnformattable" })).toEqual([
      "debug",
    ]);
  });

  const probes = {
    inModule: (input: object, options?: CallOptions) =>
      callModule({ input }, options).then(valueOf),
    inNode: (input: object) => callNative({ input }).then(valueOf),
  };
  describeLogging(probes);
  describeFailures(probes);

  describe("fetch", () => {
    const rigs = useRigs();
    let servers: EgressServers;

    beforeAll(async () => {
      servers = await startEgressServers();
    });
    afterAll(async () => {
      await servers.close();
    });

    async function runProbe(probe: string, url: string, isGranted = true) {
      const config = JSON.stringify({ probe, url });
      const grant = ["--manifest", servers.manifestFile(2), ...servers.flags];
      return await moduleRun(
        [wasm, "--config", config, ...(isGranted ? grant : [])],
        { ...servers.env, ...SHARED_CACHE },
      );
    }

    it.each(["http", "https"] as const)(
      "fetch sends a request over %s",
      async (scheme) => {
        const { code, stdout } = await runProbe(
          "fetch",
          `${servers[scheme]}/echo`,
        );

        expect(code).toBe(0);
        expect(stdout).toContain("value: 200 grüezi");
      },
    );

    it.each([
      [true, "no egress rule matches the request"],
      [false, "no egress is granted"],
    ])("fails the call despite a caught error when $1", async (isGranted) => {
      servers.requests.length = 0;

      const result = await runProbe("caughtFetch", servers.denied, isGranted);

      expect(result.code).toBe(1);
      expect(result.stderr).toContain("add http to fallbacks");
      expect(servers.requests).toEqual([]);
    });

    it.each([
      ["/redirect", {}],
      ["/redirect", { redirect: "manual" }],
      ["/redirect", { redirect: "error" }],
      ["/echo", { redirect: "error", method: "POST", body: "grüezi" }],
      ["/redirect?to=/echo&status=307", { method: "POST", body: "grüezi" }],
      ["/gzip", {}],
      ["/gzip", { method: "HEAD" }],
      ["/deflate", { redirect: "manual" }],
      ["/br", { method: "HEAD" }],
      ["/text/efbbbf61ff?charset=utf-8", {}],
      ["/text/e4?charset=iso-8859-1", {}],
      ["/text/e4", { charset: "latin1" }],
      ["/text/93fa967b", { charset: "shift_jis" }],
      ["/text/fffee400", { charset: "utf-16le" }],
      ["/hang", { timeoutMs: 50, redirect: "manual" }],
      ["/stall", { timeoutMs: 200 }],
      ["/text/efbbbf22e422", { probe: "readJson" }],
      ["/gzip", { probe: "readJson" }],
      ["/gzip", { probe: "cancelBody" }],
      ["/gzip", { probe: "readClone" }],
      ["/text/61?charset=utf-8", { probe: "readClone" }],
    ])("reads %s with %j as Node.js does", async (path, options) => {
      const input = {
        probe: "readResponse",
        url: servers.http + path,
        ...options,
      };
      const egress = openLoopback(rigs, servers.http);

      expect(await probes.inModule(input, { egress })).toEqual(
        await probes.inNode(input),
      );
    });

    it("gives a form a boundary that needs no quotes", async () => {
      const input = { probe: "postForms", url: `${servers.http}/echo` };
      const egress = openLoopback(rigs, servers.http);
      servers.requests.length = 0;

      const boundaries = await probes.inModule(input, { egress });

      expect(
        servers.requests.flatMap(({ headers }) => headers["content-type"]),
      ).toEqual(
        boundaries.map((each) => `multipart/form-data; boundary=${each}`),
      );
      expect(boundaries).toHaveLength(3);
      expect(boundaries.join("")).not.toMatch(/[/=]/u);
    });

    it("fails a request whose body stream fails", async () => {
      const input = { probe: "postStreams", url: `${servers.http}/echo` };
      const egress = openLoopback(rigs, servers.http);

      expect(await probes.inModule(input, { egress })).toEqual([
        ...Array(3).fill("ab"),
        ...Array(3).fill("TypeError: fetch failed"),
      ]);
    });

    it("sends the new body with reused headers, as Node.js does", async () => {
      const input = { probe: "replaceBodies", url: `${servers.http}/echo` };
      const egress = openLoopback(rigs, servers.http);

      const received = await probes.inModule(input, { egress });

      expect(received).toEqual(await probes.inNode(input));
      expect([...new Set(received)]).toEqual([
        "uvwxyz",
        "ab",
        "longer text",
        "",
      ]);
    });

    it("leaves a response compressed for the AWS SDK", async () => {
      const input = { probe: "readAsAwsSdk", url: `${servers.http}/gzip` };
      const egress = openLoopback(rigs, servers.http);

      expect(await probes.inModule(input, { egress })).toBe("1f8b");
    });

    it.each(["/br", "/corrupt"])(
      "reports a denial for %s, which it cannot decompress",
      async (path) => {
        const result = await runProbe("caughtFetch", servers.http + path);

        expect(result.code).toBe(1);
        expect(result.stderr).toContain("cannot decompress this");
      },
    );

    it("responds after a request has timed out", async () => {
      const result = await runProbe("timedOutFetch", `${servers.http}/hang`);

      expect(result.code, result.stderr).toBe(0);
      expect(result.stdout).toContain("value: TimeoutError");
    });

    it("includes the runtime's reason in the fatal result when nothing catches the error", async () => {
      const { code, stdout } = await runProbe("fetch", servers.denied);

      expect(code).toBe(1);
      expect(stdout).toMatch(/fetch\s+failed[^]*no\s+rule\s+for\s+host/u);
    });
  });
});

describe("sdk/typescript/conversion: build errors", () => {
  it("names every unsupported import", async () => {
    const project = await writeProject({
      "function.ts": `import { execSync } from "node:child_process";
        import net from "net";
        import addon from "./hash.node";
        import "./lib/index.js";
export const compose: ComposeFunction = () => [execSync, net, addon];`,
      "hash.node": "",
      "lib/index.js": 'import "unbuilt";',
      "lib/node_modules/unbuilt/package.json": '{"exports": "./dist/index.js"}',
    });

    const { code, stderr } = await convertAndBuild(project);

    expect(code).toBe(1);
    expect(stderr.trim().split("\n")).toEqual([
      'function.ts:1: unsupported import "node:child_process": a module lacks this Node.js built-in module; use only the APIs in docs/typescript.md#built-in-modules',
      'function.ts:2: unsupported import "net": a module lacks this Node.js built-in module; use fetch',
      'function.ts:3: unsupported import "hash.node": a module cannot load native addons',
      'lib/index.js:1: Could not resolve "unbuilt": its file ./dist/index.js is missing; if it is a workspace package, build it first',
    ]);
  });

  it("collapses similar errors, and still names each missing package", async () => {
    const imports = (prefix: string) =>
      Array.from({ length: 101 }, (_, n) => `import "${prefix}/${n}.js";\n`);
    const project = await writeProject({
      "function.ts": `import "./lib/index.js";
export const compose: ComposeFunction = () => {};`,
      "lib/index.js": [
        'import "models";',
        ...imports("@a/b"),
        'import "c";',
      ].join(""),
      "lib/node_modules/models/index.js": imports("./schemas").join(""),
    });

    const { stderr } = await convertAndBuild(project);

    expect(stderr.trim().split("\n")).toHaveLength(13);
    expect(stderr.match(/and 96 more like this/gu)).toHaveLength(2);
    expect(stderr).toContain("node_modules/models/index.js:1: Could not");
    expect(stderr).toContain('Could not resolve "c"');
  });

  it("names the package and file of a syntax error that only the engine finds", async () => {
    const project = await writeProject({
      "function.ts": `import "./lib/index.js";
export const compose: ComposeFunction = () => {};`,
      "lib/index.js": 'import "@a/b";',
      "lib/node_modules/@a/b/index.js": String.raw`console.log(/\p{L}/u);

        console.log(/(?<a>.)\k<b>/);`,
    });

    const { code, stderr } = await convertAndBuild(project);

    expect(code).toBe(1);
    expect(stderr).toMatch(/^node_modules\/@a\/b\/index\.js:3 SyntaxError/mu);
  });

  it("names an unsupported import inside try", async () => {
    const project = await writeProject({
      "function.ts": `export const compose: ComposeFunction = async () => {
          try { await import("node:os"); } catch {}
        };`,
    });

    const { code, stderr } = await convertAndBuild(project);

    expect(code).toBe(1);
    expect(stderr).toContain('function.ts:2: unsupported import "node:os"');
  });

  it.each([
    ["Math.random()", "Math.random() cannot be called in top-level code"],
    ["serve(compose)", "a module cannot start the SDK's gRPC server"],
  ])("explains why top-level code cannot call %s", async (call, message) => {
    const project = await writeProject({
      "function.ts": [
        `import { serve } from "${SDK}";`,
        "export const compose: ComposeFunction = (_, response) => response;",
        `console.log(${call});`,
      ].join("\n"),
      "module.mjs": 'export { compose as default } from "./function.ts";',
    });

    const { code, stderr } = await convertAndBuild(project);

    expect(code).toBe(1);
    expect(stderr).toContain(message);
  });

  it("fails on a stack overflow that top-level code catches at each level", async () => {
    const project = await writeProject({
      "function.ts": `export const compose: ComposeFunction = () => {};
        function walk() { try { Reflect.apply(walk, null, []); } catch {} }
        walk();`,
    });

    const { code, stderr } = await convertAndBuild(project);

    expect(code).toBe(1);
    expect(stderr).toMatch(/^function\.ts:2: .*nested too deeply/mu);
  });

  it("fails on an unhandled rejection in top-level code", async () => {
    const project = await writeProject({
      "function.ts": `export const compose: ComposeFunction = () => {};
        async function load() { throw new Error("no region"); }
        load();`,
    });

    const { code, stderr } = await convertAndBuild(project);

    expect(code).toBe(1);
    expect(stderr).toMatch(/no region\nStack:\n *load@function\.ts:2\n/u);
    expect(stderr).not.toContain("wizer");
  });

  async function convertAndBuild(project: string) {
    expect(await init(project)).toMatchObject({ code: 0 });
    await linkInstalled(project);
    return await run(project, "./build");
  }
});

describe("sdk/typescript/conversion: finding the function", () => {
  const handler = (head: string, members = "") =>
    `${head} {\n${members}  async RunFunction(req) {\n  }\n}\n`;

  it.each([
    {
      name: "an exported class, ignoring helpers, tests and compiled copies",
      files: {
        "fn.ts": `export class Helper {\n}\n${handler("export class Network")}`,
        "fn.js": handler("export class Network"),
        "fn.test.ts": handler("export class Fake"),
      },
      entry: ['import { Network } from "./fn.ts";', "component(new Network())"],
    },
    {
      name: "a default-exported class",
      files: { "src/a/fn.ts": handler("export default class Fn") },
      entry: ['import Fn from "./src/a/fn.ts";', "component(new Fn())"],
    },
    {
      name: "an exported ComposeFunction constant",
      files: { "src/fn.ts": "export const run: ComposeFunction = () => {};" },
      entry: ['{ run as handler } from "./src/fn.ts";', "component(handler)"],
    },
    {
      name: "an exported compose function",
      files: {
        "src/fn.ts":
          "export async function compose(\n  req: RunFunctionRequest,\n  rsp: ComposeResponse,\n) {}",
      },
      entry: ['{ compose } from "./src/fn.ts";', "component(compose)"],
    },
  ])("generates a module.mjs for $name", async ({ files, entry }) => {
    const project = await writeProject(files);

    expect(await init(project)).toMatchObject({ code: 0 });

    const text = await readFile(join(project, "module.mjs"), "utf8");
    for (const part of entry) expect(text).toContain(part);
  });

  it("prints a hint for a constructor with arguments, and adds no files on a second run", async () => {
    const project = await writeProject({
      "fn.ts": handler("export class Fn", "  constructor(region: string) {}\n"),
    });

    expect((await init(project)).stderr).toContain(
      "pass the arguments of new Fn() in module.mjs",
    );
    expect((await init(project)).stderr).toContain("already exist");
  });

  it("follows links, and skips what it cannot read", async () => {
    const project = await writeProject({
      "lib/fn.ts": handler("export class Fn"),
      "src/chart.js/video.ts": Buffer.from([0xff, 0, 0xc0]),
    });
    const links = { lib: "../lib", loop: "..", "dangling.ts": "missing" };
    for (const [name, target] of Object.entries(links))
      await symlink(target, join(project, "src", name));

    expect(await init(project)).toMatchObject({ code: 0 });
  });

  it("keeps a module.mjs that the author wrote, whatever the server does", async () => {
    const project = await writeProject({
      "module.mjs": "// mine",
      "main.ts": "serve(wrap(fn));",
    });

    expect(await init(project)).toMatchObject({ code: 0 });
    expect(await contents(project)).toMatchObject({ "module.mjs": "// mine" });
  });

  it.each([
    {
      name: "the server is not plain",
      files: { "a.ts": handler("export class A"), "b.ts": "serve(new A(1));" },
      error: "does more than serve the function:\n  b.ts:1: serve(new A(1));\n",
    },
    { name: "the project has no function", files: {}, error: "found none" },
    {
      name: "the project has two functions",
      files: {
        "a.ts": handler("export class A"),
        "b.ts": handler("export class B"),
      },
      error: "found A in a.ts, B in b.ts",
    },
    {
      name: "package.json does not list the SDK",
      files: { "package.json": "{}" },
      error: `expected ${SDK} among`,
    },
    {
      name: "package.json is not valid JSON",
      files: { "package.json": "{" },
      error: "is not valid JSON",
    },
    {
      name: "a build directory exists",
      files: { "a.ts": handler("export class A"), "build/a.js": "" },
      error: "is not the module's build script",
    },
  ])(
    "module init fails and writes nothing when $name",
    async ({ files, error }) => {
      const project = await writeProject(files);

      const { code, stderr } = await init(project);

      expect(code).toBe(2);
      expect(stderr).toContain(error);
      expect(existsSync(join(project, "wasmfn"))).toBe(false);
    },
  );
});

function realisticRequest(count: number) {
  const states = realisticStates(count);
  const [observed, desired] = [states.observed, states.desired].map((bytes) =>
    toJson(StateSchema, fromBinary(StateSchema, bytes)),
  );
  return {
    meta: { tag: "tag" },
    observed,
    desired,
    input: { cidr: "10.0.0.0/24" },
    context: {
      "": "",
      "ü😀": ["\ufeff\0", -1.5e300, null, {}, "x".repeat(70_000)],
    },
    credentials: CREDENTIALS,
    requiredResources: { zones: { items: [{ resource: { name: "a" } }] } },
  };
}

function valueOf({ desired }) {
  return desired.resources.probe.resource.value;
}

function encode(request: object): Uint8Array {
  const json = JSON.parse(JSON.stringify(request));
  return toBinary(
    RunFunctionRequestSchema,
    fromJson(RunFunctionRequestSchema, json),
  );
}

function decode(response: Uint8Array) {
  const message = fromBinary(RunFunctionResponseSchema, response);
  return Object(toJson(RunFunctionResponseSchema, message));
}

async function writeProject(files: object): Promise<string> {
  const project = await mkdtemp(join(dir, "project-"));
  const manifest = JSON.stringify({ dependencies: { [SDK]: "0.7.0" } });
  for (const [file, text] of Object.entries({
    "package.json": manifest,
    ...files,
  })) {
    await mkdir(dirname(join(project, file)), { recursive: true });
    await writeFile(join(project, file), text);
  }
  return project;
}

async function contents(folder: string): Promise<Record<string, string>> {
  const texts: Record<string, string> = {};
  for (const entry of await readdir(folder, {
    recursive: true,
    withFileTypes: true,
  })) {
    const file = join(entry.parentPath, entry.name);
    if (entry.isFile() && !file.includes("/node_modules/"))
      texts[relative(folder, file)] = await readFile(file, "utf8");
  }
  return texts;
}

function init(project: string) {
  const args = ["module", "init", ".", "--lang", "typescript"];
  return run(project, process.execPath, PROGRAM, ...args);
}

function run(cwd: string, ...argv: string[]) {
  return runCommand(argv, { cwd, env: process.env });
}
