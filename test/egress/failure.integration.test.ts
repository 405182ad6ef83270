import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { root } from "../support/committed-files.js";
import {
  type EgressServers,
  startEgressServers,
} from "../support/egress-server.js";
import { assembleText, wrapText } from "../support/guests.js";
import { tempDir } from "../support/harness/workspace.js";
import { moduleRun } from "../support/harness/command.js";

const MODULE = "module Path m.wasm";
const FAILED = "an HTTP request failed: sandbox.egress:";
const NO_GRANT = `${FAILED} no egress is granted to this module`;
const NO_RULE = `${FAILED} no rule for host "localhost"`;

/** A RunFunctionResponse with the fatal result `NetworkError`, and one without results. */
const FATAL = Buffer.from("\x1a\x10\x08\x01\x12\x0cNetworkError", "latin1");
const EMPTY = Buffer.alloc(0);

/** Modules that hide the reason for a failed request, as `fetch` does. */
describe("egress/failure", () => {
  let dir: string;
  let servers: EgressServers;
  beforeAll(async () => {
    dir = tempDir();
    servers = await startEgressServers();
  });
  afterAll(async () => {
    await servers.close();
  });

  /** @param abi the manifest's ABI, or null for no manifest */
  async function run(module: Uint8Array, abi: 1 | 2 | null, ...args: string[]) {
    await writeFile(join(dir, "m.wasm"), module);
    const manifest = join(dir, "manifest.yaml");
    await writeFile(manifest, `abi: ${abi}\n${servers.requires}`);
    return await moduleRun(
      [
        join(dir, "m.wasm"),
        ...(abi === null ? [] : ["--manifest", manifest]),
        ...args,
      ],
      { ...servers.env, XDG_CACHE_HOME: join(dir, "cache") },
    );
  }

  async function report(
    module: Uint8Array,
    abi: 1 | 2 | null,
    ...args: string[]
  ) {
    const flags = [...servers.flags, "--output", "json", ...args];
    const { stdout, stderr } = await run(module, abi, ...flags);
    expect(stderr).not.toContain("internal");
    return JSON.parse(stdout);
  }

  it.each([
    { name: "no egress is granted", abi: 1, isGranted: false, want: NO_GRANT },
    { name: "no egress rule matches", abi: 1, isGranted: true, want: NO_RULE },
    { name: "no egress is granted", abi: 2, isGranted: false, want: NO_GRANT },
    { name: "no egress rule matches", abi: 2, isGranted: true, want: NO_RULE },
  ] as const)(
    "adds the HTTP failure reason to the result of a failed ABI v$abi run when $name",
    async ({ abi, isGranted, want }) => {
      const module =
        abi === 1
          ? await coreModule([{ url: servers.denied }], "trap")
          : await component(servers.denied);

      const { fatal } = await report(module, isGranted ? abi : null);

      const failure =
        abi === 1
          ? "wasm `unreachable` instruction executed"
          : "run returned an error: NetworkError";
      expect(fatal).toContain(`${MODULE} failed: `);
      expect(fatal).toContain(`${failure}; ${want}`);
    },
  );

  it("puts a warning before the module's own fatal result, and prints the reason", async () => {
    const module = await coreModule([{ url: servers.untrusted }], FATAL);
    const reason = `${FAILED} TLS with an IP address failed (UNABLE_TO_GET_ISSUER_CERT_LOCALLY): the certificate's CA is not trusted; the operator can add it with --egress-ca`;

    const { results } = await report(module, 1);
    const text = await run(module, 1, ...servers.flags);

    expect(results).toEqual([
      {
        severity: "SEVERITY_WARNING",
        message: `${MODULE} returned a fatal result; ${reason}`,
      },
      { severity: "SEVERITY_FATAL", message: "NetworkError" },
    ]);
    expect(text).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        `module run: warn: ${reason}\nmodule run: NetworkError\n`,
      ),
    });
  });

  it("logs a warning, but adds no result, when the module ignores the HTTP failure", async () => {
    const request = { url: `${servers.http}/hang`, timeoutMs: 1 };
    const module = await coreModule([request], EMPTY);

    expect(await report(module, 1)).toMatchObject({
      results: [],
      log: [
        {
          level: "warn",
          message: expect.stringMatching(
            /returned a response, although .*HTTP/u,
          ),
        },
      ],
    });
  });

  it("adds no failure reason for an HTTP error status", async () => {
    const url = `${servers.https}/status/500`;

    const { results, log } = await report(
      await coreModule([{ url }], FATAL),
      1,
    );

    expect(servers.requests.at(-1)?.url).toBe("/status/500");
    expect(results).toHaveLength(1);
    expect(log).toEqual([]);
  });

  it("reports the first failure in the result, and the others in the log", async () => {
    const module = await coreModule(
      [
        { url: `${servers.http}/bytes/5000000` },
        { url: `${servers.http}/echo`, method: "PATCH" },
        { url: `${servers.http}/hang`, timeoutMs: 1 },
        { url: 7 },
        ...Array(14).fill({ url: `${servers.http}/json` }),
      ],
      "trap",
    );

    const { fatal, log } = await report(module, 1, "--egress-max-requests=16");

    expect(fatal).toContain(`; ${FAILED} the response is larger than 4194304`);
    expect(log).toHaveLength(1);
    expect(log[0].message.split("; ").slice(0, 4)).toEqual([
      `${FAILED} no rule for an IP address admits PATCH /echo`,
      `${FAILED} it took longer than the module's timeout`,
      expect.stringContaining(`${FAILED} expected JSON with method, url`),
      `${FAILED} a run may make 16 requests: the operator can raise the limit with --egress-max-requests`,
    ]);
  });

  it("keeps a redirect's target out of the result", async () => {
    const url = `${servers.http}/redirect?to=${servers.denied}`;

    const { fatal, log } = await report(await coreModule([{ url }], "trap"), 1);

    expect(fatal).toContain(`; ${FAILED} redirected: no rule for the host`);
    expect(log[0].message).toContain(
      'redirected: no rule for host "localhost"',
    );
  });

  it("keeps the URL out of the result when the request has secrets", async () => {
    // Avoid the PLANTED_SECRET marker here, because the report prints the context that it was
    // given.
    const secret = "{apiVersion: v1, kind: Secret, stringData: {a: b}}";

    const { fatal } = await report(
      await component(servers.denied),
      2,
      "--context",
      `found=${secret}`,
    );

    expect(fatal).toBe(
      `${MODULE} failed: run returned an error; ${FAILED} no rule for the host; its output is in the runtime's log`,
    );
  });

  it("refuses the module before it runs when there is no operator policy", async () => {
    const module = await coreModule([{ url: servers.http }], "trap");

    const { code, stderr } = await run(module, 1);

    expect(code).toBe(1);
    expect(stderr).toContain("the runtime has no --sandbox-policy-file");
  });
});

/** An ABI v1 module that sends `wasmfn.http` documents, ignores the replies, and then traps or responds. */
function coreModule(
  requests: readonly object[],
  response: Buffer | "trap",
): Promise<Uint8Array> {
  const data = (address: number, bytes: Buffer) =>
    `(data (i32.const ${address}) "${bytes.toString("hex").replace(/../gu, "\\$&")}")`;
  const documents = requests.map((request, index) => ({
    address: 1024 * (index + 1),
    bytes: Buffer.from(JSON.stringify(request)),
  }));
  const calls = documents.map(
    ({ address, bytes }) =>
      `(drop (call $http (i32.const ${address}) (i32.const ${bytes.length})))`,
  );
  return assembleText(`(module
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 2)
    ${documents.map(({ address, bytes }) => data(address, bytes)).join("")}
    ${response === "trap" ? "" : data(0, response)}
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 65536))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      ${calls.join("")}
      ${response === "trap" ? "(unreachable)" : `(i64.const ${response.length})`}))`);
}

/** The guest `p2/http`, changed to send its request to `url` and to return the error `NetworkError`. */
async function component(url: string): Promise<Uint8Array> {
  const { host } = new URL(url);
  const source = (extension: string) =>
    readFile(join(root, `test/guests/p2/http.${extension}`), "utf8");
  const core = (await source("wat"))
    .replace('"api.example.com/"', `"${host}/"`)
    .replace("512) (i32.const 15)", `512) (i32.const ${host.length})`)
    .replace("(i32.const 527)", `(i32.const ${512 + host.length})`)
    .replace(
      '"\\00\\00\\00\\00\\40\\00\\00\\00\\0e\\00\\00\\00")',
      '"\\01\\00\\00\\00\\80\\00\\00\\00\\0c\\00\\00\\00") (data (i32.const 128) "NetworkError")',
    );
  return await wrapText(core, await source("wit"));
}
