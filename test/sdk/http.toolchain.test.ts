import { execFile } from "node:child_process";
import { copyFile, mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { fromBinary, type JsonObject } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import {
  type ServerProcess,
  startFunction,
} from "../support/harness/server.js";
import {
  RunFunctionResponseSchema,
  Severity,
} from "../../src/gen/run_function_pb.js";
import { root } from "../support/committed-files.js";
import {
  describeBackgroundWork,
  expectModuleOutcome,
} from "../support/background-work.js";
import {
  type EgressServers,
  startEgressServers,
} from "../support/egress-server.js";
import { freePort } from "../support/harness/free-port.js";
import { startNativeFunction } from "../support/native-function.js";
import { missingTool } from "../support/tools.js";
import { requestBytes } from "../function/fixtures.js";
import { GO_CASES, RUST_CASES } from "./background-cases.js";
import {
  connectFunction,
  type FunctionClient,
} from "../support/harness/client.js";
import { tempDir } from "../support/harness/workspace.js";
import { PROGRAM } from "../support/harness/command.js";

const TIMEOUT_MS = 900_000;
const MiB = 1024 * 1024;
const GREETING = base64('{"greeting":"hello"}');
const NO_RULE = 'sandbox.egress: no rule for host "localhost"';

type Language = "go" | "rust";

/** The HTTP clients of the Go and Rust templates, in built modules under `serve`. */
describe("sdk/http", () => {
  let dir: string;
  let servers: EgressServers;
  let server: ServerProcess;
  let client: FunctionClient;

  beforeAll(async () => {
    dir = tempDir();
    servers = await startEgressServers();
    await mkdir(join(dir, "modules"));
    // The test functions handle a denied request, and report its error.
    const manifests = {
      granted: `fallbacks: [http]\n${servers.requires}`,
      ungranted: "fallbacks: [http]",
      strict: servers.requires,
    };
    for (const [name, text] of Object.entries(manifests))
      await writeFile(join(dir, `modules/${name}.yaml`), `abi: 1\n${text}`);
    server = await startFunction({
      moduleDir: join(dir, "modules"),
      cacheDir: join(dir, "cache"),
      flags: [...servers.flags, "--fast-first-compile"],
      env: servers.env,
    });
    client = connectFunction(server.address);
  });
  beforeEach(() => {
    servers.requests.length = 0;
  });
  afterAll(async () => {
    client.close();
    await server.stop();
    await servers.close();
  });

  /** Runs a command in a language's project. */
  function exec(language: Language, command: string, ...args: string[]) {
    return promisify(execFile)(command, args, {
      cwd: join(dir, language, "greeter"),
      env: {
        ...process.env,
        CARGO_TARGET_DIR: join(root, "build/examples"),
      },
    });
  }

  const at = (language: Language, file: string) =>
    join(dir, language, "greeter", file);

  function init(language: Language) {
    const args = ["module", "init", at(language, ""), "--lang", language];
    return promisify(execFile)(process.execPath, [PROGRAM, ...args]);
  }

  async function build(language: Language): Promise<void> {
    await exec(language, "./build");
    await copyFile(
      at(language, "out/greeter.wasm"),
      join(dir, "modules", `${language}.wasm`),
    );
  }

  /** Returns the results of a module. */
  async function call(
    name: string,
    config: JsonObject,
    manifest = "granted",
    env: JsonObject[] = [],
  ) {
    const module = {
      type: "Path",
      path: `${name}.wasm`,
      manifestPath: `${manifest}.yaml`,
    };
    const input = {
      apiVersion: "wasm.fn.crossplane.io/v1",
      kind: "Input",
      module,
      env,
      config,
    };
    const response = await client.call(requestBytes({ input }));
    return fromBinary(RunFunctionResponseSchema, response).results;
  }

  /** Returns the outcome of each request that the test function sent. */
  async function sendAll(name: string, config: JsonObject, isGranted = true) {
    const manifest = isGranted ? "granted" : "ungranted";
    return (await call(name, config, manifest)).map(({ severity, message }) => {
      expect(severity, message).toBe(Severity.NORMAL);
      return JSON.parse(message);
    });
  }

  /** The tests that every HTTP client must pass. */
  function itSendsRequests(language: Language, defaults: JsonObject = {}) {
    const send = async (config: JsonObject, isGranted = true) =>
      (await sendAll(language, { ...defaults, ...config }, isGranted))[0];

    it.each(["http", "https"] as const)(
      "gets a document over %s",
      async (scheme) => {
        expect(
          await send({ url: `${servers[scheme]}/json?a=b%20c` }),
        ).toMatchObject({
          status: 200,
          headers: { "Content-Type": ["application/json"] },
          body: GREETING,
        });
        expect(servers.requests).toMatchObject([
          { method: "GET", url: "/json?a=b%20c" },
        ]);
      },
    );

    it("preserves methods, repeated headers and binary bodies", async () => {
      const value = fc
        .string({
          unit: fc.oneof(
            fc.constantFrom(...'"\\<>&,; '),
            fc.string({ unit: "grapheme", minLength: 1, maxLength: 1 }),
          ),
        })
        .map((text) => `(${text})`);
      const request = fc.record({
        method: fc.constantFrom("POST", "PUT", "DELETE", "OPTIONS"),
        scheme: fc.constantFrom("http", "https"),
        headers: fc.dictionary(
          fc.stringMatching(/^x-[a-z0-9]{1,8}$/u),
          fc.array(value, { minLength: 1, maxLength: 3 }),
          { maxKeys: 4 },
        ),
        body: fc.uint8Array({ maxLength: 1024, size: "max" }),
      });

      await fc.assert(
        fc.property(request, async ({ method, scheme, headers, body }) => {
          const url = `${servers[scheme]}/echo`;

          const outcome = await send({
            method,
            url,
            headers,
            body: base64(body),
          });

          expect(outcome).toMatchObject({
            status: 200,
            headers: { "X-Method": [method], "Set-Cookie": ["a=1", "b=2"] },
            body: base64(body),
          });
          const received = servers.requests.pop();
          expect(received?.body).toEqual(Buffer.from(body));
          for (const [name, values] of Object.entries(headers))
            expect(received?.headers[name]).toEqual(
              values.map((text) => Buffer.from(text).toString("latin1")),
            );
        }),
        { numRuns: fc.readConfigureGlobal().numRuns ?? 20 },
      );
    });

    it.each([
      { method: "GET", path: "/status/404", status: 404 },
      { method: "DELETE", path: "/status/204", status: 204 },
      { method: "HEAD", path: "/json", status: 200 },
    ])(
      "returns status $status without a body for a $method request",
      async ({ method, path, status }) => {
        expect(
          await send({ method, url: `${servers.http}${path}` }),
        ).toMatchObject({ status, size: 0 });
      },
    );

    it("follows redirects unless they are disabled", async () => {
      const url = `${servers.http}/redirect?status=307&to=${servers.https}/echo`;
      const request = { method: "POST", url, body: GREETING };

      expect(await send(request)).toMatchObject({
        status: 200,
        body: GREETING,
      });
      expect(await send({ ...request, noRedirects: true })).toMatchObject({
        status: 307,
        headers: { Location: [`${servers.https}/echo`] },
      });
    });

    it("returns the runtime's reason as an error", async () => {
      const errorOf = async (url: string, isGranted = true) =>
        (await send({ url }, isGranted)).error;

      expect(await errorOf(servers.denied)).toContain(NO_RULE);
      expect(await errorOf(servers.untrusted)).toContain(
        "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
      );
      expect(await errorOf(servers.http, false)).toContain(
        "no egress is granted",
      );
      expect(servers.requests).toEqual([]);
      expect(
        await errorOf(`${servers.http}/redirect?to=${servers.denied}`),
      ).toContain('no rule for host "localhost"');
      expect(servers.requests).toHaveLength(1);
    });

    it("reports the reason once when the function returns the error", async () => {
      const config = { ...defaults, url: servers.denied, propagate: true };

      expect(await call(language, config)).toMatchObject([
        { severity: Severity.FATAL, message: expect.stringContaining(NO_RULE) },
      ]);
    });

    it("sends a body of 4 MiB", async () => {
      const url = `${servers.http}/status/200`;

      await send({ method: "POST", url, zeroBytes: 4 * MiB });

      expect(servers.requests.map(({ body }) => body.length)).toEqual([
        4 * MiB,
      ]);
    });

    it.each([
      [
        4 * MiB + 1,
        "the request is larger than 4194304 bytes",
        "one byte more than 4 MiB",
      ],
      [5 * MiB, "expected a body of at most 4 MiB", "5 MiB"],
    ])("returns an error for a request body of $2", async (zeroBytes, want) => {
      const url = `${servers.http}/echo`;

      const { error } = await send({ method: "POST", url, zeroBytes });

      expect(error).toContain(want);
    });

    return send;
  }

  describe.skipIf(missingTool("go"))("Go", () => {
    beforeAll(async () => {
      await init("go");
      await copyGuest("go/http_fn.go", at("go", "fn.go"));
      await mkdir(at("go", "early"));
      await copyGuest("go/early.go", at("go", "early/early.go"));
      await copyGuest("go/background.go", at("go", "background.go"));
      await build("go");
      await exec("go", "go", "build", "-o", "out/server");
    }, TIMEOUT_MS);

    describeBackgroundWork(GO_CASES, {
      callModule: (config) => call("go", config),
      nativeCommand: (address) => ({
        cwd: at("go", "out"),
        argv: ["./server", "--insecure", "--address", address],
      }),
    });

    describe("a clone of http.DefaultTransport", () => {
      const send = itSendsRequests("go", { variant: "clone" });

      it("refuses a proxy", async () => {
        const { error } = await send({ url: servers.http, variant: "proxy" });

        expect(error).toContain("a module cannot use a proxy");
        expect(servers.requests).toEqual([]);
      });
    });

    describe("an http.Transport with its own dialer, as in cloud SDKs", () => {
      const send = itSendsRequests("go", { variant: "own" });

      it.each([
        "InsecureSkipVerify",
        "ServerName",
        "a client certificate",
        "RootCAs",
      ])("refuses %s", async (variant) => {
        const { error } = await send({ url: servers.https, variant });

        expect(error).toContain(`a module cannot use ${variant}`);
        expect(servers.requests).toEqual([]);
      });
    });

    const send = itSendsRequests("go");

    it.each([
      ["the runtime", "denied", "", "localhost"],
      ["the adapter", "https", "RootCAs", "RootCAs"],
    ])(
      "fails a call without a fallback if %s denies a request",
      async (_, target, variant, want) => {
        const config = { url: servers[target], variant };

        const { severity, message } = (await call("go", config, "strict")).at(
          -1,
        );

        expect(severity).toBe(Severity.FATAL);
        expect(message).toContain(want);
        expect(message).toContain("fallbacks");
      },
    );

    it("ignores a pod's GOMAXPROCS and proxy variables", async () => {
      const env = [
        { name: "GOMAXPROCS", value: "2" },
        { name: "HTTP_PROXY", value: servers.http },
      ];
      const config = { url: `${servers.http}/json`, variant: "proxy" };

      const [{ message }] = await call("go", config, "strict", env);

      expect(JSON.parse(message)).toMatchObject({ body: GREETING });
    });

    it("supports a cookie jar in a client with wasmfn.Transport", async () => {
      const url = `${servers.https}/redirect?to=/json`;

      expect(await send({ url, variant: "custom" })).toMatchObject({
        url: `${servers.https}/json`,
        body: GREETING,
      });
      expect(servers.requests[1]?.headers["cookie"]).toEqual(["redirected=1"]);
    });

    it("sends requests for a library that kept a reference to the original http.DefaultTransport", async () => {
      const url = `${servers.https}/json`;

      expect(await send({ url, variant: "early" })).toMatchObject({
        body: GREETING,
      });
    });

    it("does not follow a redirect from https to http", async () => {
      const url = `${servers.https}/redirect?to=${servers.http}/json`;

      expect((await send({ url })).error).toContain("from https to http");
      expect(servers.requests).toHaveLength(1);
    });

    it("sends a URL's credentials as basic authentication", async () => {
      await send({ url: servers.https.replace("//", "//user:hunter2@") });

      expect(servers.requests[0]?.headers["authorization"]).toEqual([
        `Basic ${base64("user:hunter2")}`,
      ]);
    });

    it("decompresses gzip, and reports the length of a HEAD response", async () => {
      expect(await send({ url: `${servers.http}/gzip` })).toMatchObject({
        body: GREETING,
        contentLength: -1,
      });
      expect(
        await send({ url: `${servers.http}/bytes/7`, method: "HEAD" }),
      ).toMatchObject({ contentLength: 7 });
    });

    it.each([
      [{ timeoutMs: 50 }, "its context"],
      [{ variant: "client-timeout" }, "its http.Client"],
    ])("ends a request at the timeout of $1", async (config) => {
      const { isTimeout, error } = await send({
        url: `${servers.http}/hang`,
        ...config,
      });

      expect(isTimeout, error).toBe(true);
    });

    it("reads responses as its native server does", async () => {
      const port = await freePort();
      const address = `127.0.0.1:${port}`;
      const argv = [at("go", "out/server"), "--insecure", "--address", address];
      await startNativeFunction(argv, {}, port);
      const native = connectFunction(address);
      onTestFinished(() => native.close());
      const acceptGzip = { headers: { "Accept-Encoding": ["gzip"] } };
      const cases: [string, JsonObject][] = [
        ["/redirect", {}],
        ["/redirect", { method: "HEAD" }],
        ["/redirect", { noRedirects: true }],
        ["/redirect?to=/echo", { method: "PUT", body: GREETING }],
        ["/redirect?to=/echo&status=307", { method: "POST", body: GREETING }],
        ["/gzip", {}],
        ["/gzip", acceptGzip],
        ["/negotiate", acceptGzip],
        ["/deflate", {}],
        ["/br", {}],
        ["/corrupt", {}],
        ["/text/e4?charset=iso-8859-1", {}],
        ["/hang", { timeoutMs: 50 }],
      ];
      const summaryOf = ({ message }: { message: string }) => {
        const { error, headers, ...outcome } = JSON.parse(message);
        return {
          ...outcome,
          // A module knows the length of a chunked body.
          contentLength: undefined,
          hasError: !!error,
          encoding: headers?.["Content-Encoding"],
        };
      };

      for (const [path, options] of cases) {
        const config = { url: servers.http + path, ...options };
        const reply = await native.call(requestBytes({ input: config }));
        const { results } = fromBinary(RunFunctionResponseSchema, reply);

        expect
          .soft((await call("go", config, "strict")).map(summaryOf), path)
          .toEqual(results.map(summaryOf));
      }
    });

    it("reports a denial for a request that times out behind those of other goroutines", async () => {
      const config = {
        url: `${servers.http}/hang`,
        variant: "goroutines",
        timeoutMs: 200,
      };

      expect((await call("go", config, "strict")).at(-1)).toMatchObject({
        severity: Severity.FATAL,
        message: expect.stringContaining("after it waited for others"),
      });
    });

    it("passes a context's deadline to the runtime", async () => {
      const url = `${servers.http}/hang`;

      const [warning] = await call("go", {
        url,
        timeoutMs: 3_000,
        propagate: true,
      });

      expect(warning?.message).toContain(
        "it took longer than the module's timeout",
      );
    });

    it.each([
      { variant: "canceled", want: "context canceled" },
      { variant: "host", want: "expected Request.Host to be the URL's host" },
      { variant: "latin1", want: 'header "X-Name" is not valid UTF-8' },
    ])(
      "fails with $want without sending the request",
      async ({ variant, want }) => {
        expect(await send({ url: servers.http, variant })).toMatchObject({
          error: expect.stringContaining(want),
          isCanceled: variant === "canceled",
        });
        expect(servers.requests).toEqual([]);
      },
    );

    it("sends requests from goroutines while the garbage collector is busy", async () => {
      const url = `${servers.http}/bytes/${MiB / 2}`;

      expect(await sendAll("go", { url, variant: "goroutines" })).toMatchObject(
        Array(8).fill({ status: 200, size: MiB / 2 }),
      );
    });
  });

  describe.skipIf(missingTool("rustc"))("Rust", () => {
    beforeAll(async () => {
      await init("rust");
      await copyGuest("rust/http_lib.rs", at("rust", "src/lib.rs"));
      await copyGuest("rust/background.rs", at("rust", "src/background.rs"));
      await build("rust");
    }, TIMEOUT_MS);

    it.each(RUST_CASES)("fails the run on %s", (background, want) =>
      expectModuleOutcome(call("rust", { background }), want),
    );

    const send = itSendsRequests("rust");

    it("reads a variable of the step's env, without a grant", async () => {
      const env = [{ name: "REGION", value: "eu" }];

      expect(
        await call("rust", { variable: "REGION" }, "ungranted", env),
      ).toMatchObject([{ message: "eu" }]);
    });

    it("ends a request at its timeout", async () => {
      expect(
        await send({ url: `${servers.http}/hang`, timeoutMs: 50 }),
      ).toEqual({
        error: "sandbox.egress: it took longer than the module's timeout",
      });
    });

    it("sends and receives the largest bodies", async () => {
      const zeroBytes = 3 * MiB - 1024;

      expect(
        await send({ method: "PUT", url: `${servers.http}/echo`, zeroBytes }),
      ).toMatchObject({ size: zeroBytes });
      expect(
        await send({ url: `${servers.http}/bytes/${4 * MiB}` }),
      ).toMatchObject({ size: 4 * MiB });
    });
  });
});

function base64(data: string | Uint8Array): string {
  return Buffer.from(data).toString("base64");
}

async function copyGuest(name: string, to: string): Promise<void> {
  await copyFile(join(root, "test/guests/examples", name), to);
}
