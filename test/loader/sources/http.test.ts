import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { readFile } from "node:fs/promises";
import path from "node:path";
import { gzipSync } from "node:zlib";
import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";
import { AdmissionError } from "../../../src/admission/error.js";
import type { LoaderOptions } from "../../../src/loader/index.js";
import type {
  ModuleSource,
  RedirectPolicy,
} from "../../../src/common/ports.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import type { ScriptedResponse } from "../../support/harness/registry/registry-exchange.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import { createCertificateAuthorities } from "../../support/harness/certificates.js";
import {
  atUrl,
  createTestLoader,
  openScope,
  pinned,
  type TestLoader,
} from "../loading.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const WASM = Buffer.from("\0asm\x01\0\0\0 a module");
const DIGEST = sha256(WASM);
const OTHER = Buffer.from("\0asm\x01\0\0\0 another one");
const MANIFEST = Buffer.from("apiVersion: wasmfn.io/v1\n");
/** Long enough for a cached failure (5 s) to expire. */
const FAILURE_EXPIRY_MS = 5_001;

let dir: string;
/** A plain web server. Paths that a test does not serve return 404. */
let server: ScriptedRegistry;

beforeEach(async () => {
  dir = tempDir();
  server = await startScriptedRegistry();
});

afterEach(async () => {
  await server.stop();
});

describe("loader/sources/http", () => {
  describe("a URL", () => {
    it("is fetched in canonical form, and described without its query string", async () => {
      serve("/m.wasm", { status: 200, body: WASM });
      const port = server.authority.replace("127.0.0.1", "");
      const source = atUrl(
        `HTTP://127.1${port}/a/%2e%2e/%6d.wasm?sig=hunter2`,
        DIGEST,
      );
      const test = open();

      const found = await resolve(test, source);
      const file = await found.module.locate();

      expect(requestLines()).toEqual(["GET /m.wasm?sig=hunter2"]);
      expect(server.requests[0]?.headers.host).toBe(server.authority);
      const description = `HTTP ${server.url}/m.wasm`;
      expect(found).toMatchObject({
        module: { digest: DIGEST, description },
        imageDigest: null,
        warning: null,
      });
      expect(await found.readModuleManifest(openScope())).toBeNull();
      expect(file).toMatchObject({
        digest: DIGEST,
        sizeBytes: WASM.length,
        description,
      });
      expect(await readFile(file.filePath)).toEqual(WASM);
      expect(test.counted).toContain("fetched http");
    });

    it("is downloaded once for concurrent requests, and then served from the cache", async () => {
      serve("/m", { status: 200, body: WASM });
      const test = open();
      const source = at("/m");

      const loaded = await Promise.all([
        load(test, source),
        load(test, source),
      ]);
      test.advance(30 * 86_400_000);
      await load(test, source);

      expect(loaded).toEqual([WASM, WASM]);
      expect(requestLines()).toEqual(["GET /m"]);
    });

    it("fails on a digest mismatch and caches nothing", async () => {
      serve("/m", { status: 200, body: OTHER });
      const test = open();

      await expect(load(test, at("/m"))).rejects.toMatchObject({
        name: "LoaderError",
        code: "digest-mismatch",
        message: `cannot resolve module: module HTTP ${server.url}/m: digest mismatch, expected ${DIGEST}`,
        detail: `got ${sha256(OTHER)}; received ${OTHER.length} bytes`,
      });

      expect(cachedFiles()).toEqual([]);
      expect(requestLines()).toEqual(["GET /m"]);
    });

    it.each([
      {
        name: "an HTML page",
        body: "\n<!doctype html><title>Sign in</title>",
        want: "an HTML or XML page",
      },
      {
        name: "a gzip file",
        body: gzipSync(WASM),
        want: "compressed by gzip",
      },
      {
        name: "a Git LFS pointer",
        body: "version https://git-lfs.github.com/spec/v1\n",
        want: "a Git LFS pointer instead of the file",
      },
      { name: "an empty body", body: "", want: "an empty response" },
    ])(
      "that serves $name fails with a digest mismatch error that describes the content",
      async ({ body, want }) => {
        serve("/m", { status: 200, body });

        await expect(load(open(), at("/m"))).rejects.toMatchObject({
          code: "digest-mismatch",
          message: expect.stringContaining(
            `${DIGEST}: received ${want}`,
          ) as string,
          detail: `got ${sha256(body)}; received ${body.length} bytes`,
        });
      },
    );

    it("with a truncated response reports how many bytes were received", async () => {
      serve("/m", {
        status: 200,
        headers: { "content-length": WASM.length },
        body: WASM.subarray(0, 10),
        ending: "drop",
      });

      await expect(load(open(), at("/m"))).rejects.toMatchObject({
        message: expect.stringMatching(/the response ended early$/u) as string,
        detail: expect.stringContaining(
          `received 10 of ${WASM.length} bytes`,
        ) as string,
      });
    });

    it("that serves exactly --max-module-size bytes is accepted", async () => {
      serve("/m", { status: 200, body: WASM });

      expect(
        await load(open({ maxModuleBytes: WASM.length }), at("/m")),
      ).toEqual(WASM);
    });

    it.each([
      {
        name: "by Content-Length",
        body: () => WASM,
        got: `${WASM.length} bytes`,
      },
      {
        name: "with an endless body",
        body: () => endlessly(WASM),
        got: "more",
      },
    ])(
      "is refused when it exceeds --max-module-size $name",
      async ({ body, got }) => {
        const maxModuleBytes = WASM.length - 1;
        serve("/m", { status: 200, body: body() });

        await expect(
          load(open({ maxModuleBytes }), at("/m?hunter2")),
        ).rejects.toMatchObject({
          code: "module-too-large",
          message: `cannot resolve module: module HTTP ${server.url}/m: the file is too large, --max-module-size allows ${maxModuleBytes} bytes`,
          detail: expect.stringContaining(`got ${got}`) as string,
        });
        expect(cachedFiles()).toEqual([]);
      },
    );

    it("with an empty body fails with module-empty", async () => {
      serve("/m", { status: 200, body: "" });

      await expect(
        load(open(), atUrl(`${server.url}/m`, sha256(""))),
      ).rejects.toMatchObject({ code: "module-empty" });
    });

    it.each([
      { status: 401, code: "registry-auth-failed", want: "401 Unauthorized" },
      { status: 403, code: "registry-auth-failed", want: "403 Forbidden" },
      { status: 404, code: "module-not-found", want: "404 Not Found" },
      { status: 410, code: "registry-refused", want: "410 Gone" },
      { status: 206, code: "registry-refused", want: "206" },
    ])(
      "that responds with $status fails with $code",
      async ({ status, code, want }) => {
        serve("/m", { status, body: WASM });

        await expect(load(open(), at("/m"))).rejects.toMatchObject({
          name: "LoaderError",
          code,
          // The response body is omitted, because the server may be reachable only from this machine.
          message: `cannot resolve module: module HTTP ${server.url}/m: ${server.authority}: HTTP ${want}`,
        });
        expect(requestLines()).toEqual(["GET /m"]);
        expect(cachedFiles()).toEqual([]);
      },
    );

    it("that responds with 500 is tried exactly three times", async () => {
      serve("/m", { status: 500, body: "hunter2 words" });

      await expect(load(open(), at("/m"))).rejects.toMatchObject({
        code: "registry-unreachable",
        message: `cannot resolve module: module HTTP ${server.url}/m: ${server.authority}: HTTP 500 Internal Server Error`,
      });
      expect(requestLines()).toEqual(["GET /m", "GET /m", "GET /m"]);
    });

    it("on loopback is fetched directly, even if proxy variables are set", async () => {
      for (const name of ["http_proxy", "HTTP_PROXY", "all_proxy"])
        vi.stubEnv(name, "http://127.0.0.1:1");
      onTestFinished(() => void vi.unstubAllEnvs());
      serve("/m", { status: 200, body: WASM });

      expect(await load(open(), at("/m"))).toEqual(WASM);
    });
  });

  describe("a cached download", () => {
    it("is served while the server is down, also after a restart", async () => {
      serve("/m", { status: 200, body: WASM });
      const first = open();
      await load(first, at("/m"));
      await first.loader.close();
      await server.stop();

      expect(await load(open(), at("/m"))).toEqual(WASM);
      await expect(load(open(), at("/other"))).rejects.toMatchObject({
        code: "registry-unreachable",
      });
    });

    it.each([
      { name: "another path", other: "/other" },
      { name: "another query", other: "/m?v=2" },
    ])(
      "is not reused for $name until that URL has served the content itself",
      async ({ other }) => {
        serve("/m", { status: 200, body: WASM });
        serve("/other", { status: 200, body: WASM });
        const test = open();
        await load(test, at("/m"));

        await load(test, at(other));
        await load(test, at(other));
        await load(test, at("/m"));

        expect(requestLines()).toEqual(["GET /m", `GET ${other}`]);
      },
    );

    it("from an OCI registry is not reused for a URL until that URL has served the content itself", async () => {
      serve("/m", { status: 200, body: WASM });
      const { manifestDigest } = server.addModule("a/b", { wasm: WASM });
      const test = open();
      await load(test, pinned(`${server.authority}/a/b`, manifestDigest));
      const before = server.requests.length;

      await load(test, at("/m"));
      await load(test, at("/m"));

      expect(requestLines().slice(before)).toEqual(["GET /m"]);
    });

    it("is not served for a URL that returns 404", async () => {
      serve("/m", { status: 200, body: WASM });
      const test = open();
      await load(test, at("/m"));

      await expect(load(test, at("/gone"))).rejects.toMatchObject({
        code: "module-not-found",
      });
      test.advance(FAILURE_EXPIRY_MS);
      await expect(load(test, at("/gone"))).rejects.toMatchObject({
        code: "module-not-found",
      });
    });

    it("is downloaded again after its file is removed", async () => {
      serve("/m", { status: 200, body: WASM });
      const test = open();
      await load(test, at("/m"));
      const file = path.join(dir, "blobs", DIGEST.replace(":", "-"));
      rmSync(file);

      const found = await resolve(test, at("/m"));
      expect(requestLines()).toHaveLength(1);
      await found.module.locate();

      expect(existsSync(file)).toBe(true);
      expect(requestLines()).toEqual(["GET /m", "GET /m"]);
    });

    it("that was evicted and cannot be downloaded again fails with the module's name", async () => {
      serve("/m", { status: 200, body: WASM });
      const test = open();
      await resolve(test, at("/m"));
      const found = await resolve(test, at("/m"));
      rmSync(path.join(dir, "blobs", DIGEST.replace(":", "-")));
      serve("/m", { status: 404 });

      await expect(found.module.locate()).rejects.toMatchObject({
        code: "module-not-found",
        message: `cannot resolve module: module HTTP ${server.url}/m: ${server.authority}: HTTP 404 Not Found`,
      });
    });

    it("is completed in the background after the request's deadline, and reused", async () => {
      const gate = createGate();
      serve("/m", { status: 200, body: gate.body(WASM) });
      const test = open();

      await expect(
        test.loader.resolve(
          at("/m"),
          { credentialOf: () => null, redirectPolicy: null },
          createRequestScope({ deadlineAtMs: performance.now() + 50 }),
        ),
      ).rejects.toMatchObject({
        code: "still-resolving",
        message: expect.stringContaining(
          `module HTTP ${server.url}/m:`,
        ) as string,
      });
      gate.open();
      await vi.waitFor(() => {
        expect(test.counted).toContain("fetched http");
      });

      serve("/m", { status: 200, body: WASM });
      expect(await load(test, at("/m"))).toEqual(WASM);
      expect(requestLines()).toEqual(["GET /m"]);
    });
  });

  describe("a module manifest", () => {
    it("is downloaded lazily, once, and cached across restarts", async () => {
      serve("/m", { status: 200, body: WASM });
      serve("/wasmfn.yaml", { status: 200, body: MANIFEST });
      const source = withManifest("/m", "/wasmfn.yaml");
      const first = open();

      const found = await resolve(first, source);
      expect(requestLines()).toEqual(["GET /m"]);
      const read = await found.readModuleManifest(openScope());
      await found.readModuleManifest(openScope());
      await first.loader.close();
      await server.stop();
      const later = await resolve(open(), source);

      expect(read).toEqual({
        form: "file",
        bytes: MANIFEST,
        digest: sha256(MANIFEST),
      });
      expect(await later.readModuleManifest(openScope())).toEqual(read);
      expect(requestLines()).toEqual(["GET /m", "GET /wasmfn.yaml"]);
    });

    it("of exactly 64 KiB is accepted", async () => {
      const large = Buffer.alloc(64 * 1024, "#");

      const read = await readManifest(large);

      expect(large.equals(read?.bytes ?? Buffer.of())).toBe(true);
    });

    it.each([
      {
        name: "64 KiB plus one byte",
        body: Buffer.alloc(64 * 1024 + 1, "#"),
        code: "module-too-large",
        want: () => "its manifest is too large, expected at most 65536 bytes",
      },
      {
        name: "a digest mismatch",
        body: MANIFEST,
        digest: sha256("another"),
        code: "digest-mismatch",
        want: () =>
          `its manifest: digest mismatch, expected ${sha256("another")}`,
      },
    ])("with $name is refused and not cached", async (row) => {
      await expect(readManifest(row.body, row.digest)).rejects.toMatchObject({
        code: row.code,
        message: `cannot resolve module: module HTTP ${server.url}/m: ${row.want()}`,
      });
      expect(cachedFiles()).toEqual([`blobs/${DIGEST.replace(":", "-")}`]);
    });

    it("that returns 404 fails with an error that names its URL", async () => {
      serve("/m", { status: 200, body: WASM });
      const found = await resolve(open(), withManifest("/m", "/gone"));

      await expect(found.readModuleManifest(openScope())).rejects.toMatchObject(
        {
          code: "module-not-found",
          message: `cannot resolve module: module HTTP ${server.url}/m: its manifest ${server.url}/gone: ${server.authority}: HTTP 404 Not Found`,
        },
      );
    });

    it("is not served from the cache for a URL that returns 404", async () => {
      serve("/m", { status: 200, body: WASM });
      serve("/wasmfn.yaml", { status: 200, body: MANIFEST });
      const test = open();
      const had = await resolve(test, withManifest("/m", "/wasmfn.yaml"));
      await had.readModuleManifest(openScope());

      const found = await resolve(test, withManifest("/m", "/gone"));

      await expect(found.readModuleManifest(openScope())).rejects.toMatchObject(
        {
          code: "module-not-found",
        },
      );
    });

    it("is subject to the same redirect policy as the module", async () => {
      serve("/m", { status: 200, body: WASM });
      redirect("/wasmfn.yaml", "/elsewhere");
      serve("/elsewhere", { status: 200, body: MANIFEST });
      const source = withManifest("/m", "/wasmfn.yaml");
      const test = open();
      const strict = policyOf("strict", ["/elsewhere"]);
      const lax = policyOf("lax");

      const found = await resolve(test, source, strict);
      await expect(found.readModuleManifest(openScope())).rejects.toBe(
        strict.refusal,
      );
      expect(requestLines()).toEqual(["GET /m", "GET /wasmfn.yaml"]);
      const permitted = await resolve(test, source, lax);
      await permitted.readModuleManifest(openScope());
      test.advance(FAILURE_EXPIRY_MS);

      expect(lax.checked).toEqual([`${server.url}/elsewhere`]);
      await expect(found.readModuleManifest(openScope())).rejects.toBe(
        strict.refusal,
      );
    });

    async function readManifest(body: Uint8Array, digest = sha256(body)) {
      serve("/m", { status: 200, body: WASM });
      serve("/wasmfn.yaml", { status: 200, body });
      const source = atUrl(`${server.url}/m`, DIGEST, {
        href: `${server.url}/wasmfn.yaml`,
        digest,
      });
      const found = await resolve(open(), source);
      return await found.readModuleManifest(openScope());
    }
  });

  describe("a redirect", () => {
    it("is followed without a policy check for a source from the Input", async () => {
      const other = await anotherServer();
      other.intercept(() => ({ status: 200, body: WASM }));
      redirect("/m", `${other.url}/x?sig=hunter2`);

      expect(await load(open(), at("/m"))).toEqual(WASM);
      expect(other.requests.map(({ path: to }) => to)).toEqual(["/x"]);
    });

    it("from https to http is refused", async () => {
      const authorities = createCertificateAuthorities();
      const ca = authorities.authority("ca");
      const tls = authorities.leaf({
        authority: "ca",
        altNames: "DNS:localhost",
      });
      const secure = await anotherServer({ tls });
      secure.intercept(({ path: to }) =>
        to === "/m"
          ? { status: 302, headers: { location: `${server.url}/m?hunter2` } }
          : { status: 200, body: WASM },
      );
      const test = open({ registryCas: new Map([[secure.authority, ca]]) });

      await expect(
        load(test, atUrl(`${secure.url}/m`, DIGEST)),
      ).rejects.toMatchObject({
        code: "redirect-refused",
        message: `cannot resolve module: module HTTP ${secure.url}/m: ${secure.authority}: redirect from https to http`,
        detail: `redirected to ${server.url}/m`,
      });
      expect(server.requests).toEqual([]);
      expect(await load(test, atUrl(`${secure.url}/ok`, DIGEST))).toEqual(WASM);
    });

    it("to plain HTTP on a non-loopback host is refused", async () => {
      redirect("/m", "http://modules.test/m?hunter2");

      const refusal: unknown = await load(open(), at("/m")).catch(
        (thrown: unknown) => thrown,
      );

      expect(refusal).toMatchObject({ code: "plain-http-refused" });
      expect(String(refusal)).not.toContain("hunter2");
      expect(cachedFiles()).toEqual([]);
    });

    it("is checked against the policy at every hop when the XR chose the URL", async () => {
      const other = await anotherServer();
      other.intercept(({ path: to }) =>
        to === "/b"
          ? {
              status: 307,
              headers: { location: `${server.url}/c?sig=hunter2` },
            }
          : "pass",
      );
      redirect("/m", `${other.url}/b?sig=hunter2`);
      serve("/c", { status: 200, body: WASM });
      const lax = policyOf("lax");

      expect(await load(open(), at("/m"), lax)).toEqual(WASM);
      // The original URL is not checked here, because admission already did that.
      expect(lax.checked).toEqual([`${other.url}/b`, `${server.url}/c`]);
    });

    it("target that the policy refuses receives no request", async () => {
      const other = await anotherServer();
      redirect("/m", "/b");
      redirect("/b", `${other.url}/secret`);
      const strict = policyOf("strict", ["/secret"]);

      await expect(load(open(), at("/m"), strict)).rejects.toBe(strict.refusal);

      expect(requestLines()).toEqual(["GET /m", "GET /b"]);
      expect(other.requests).toEqual([]);
      expect(cachedFiles()).toEqual([]);
    });

    it.each([
      { to: "/allowed/../secret", want: "/secret" },
      { to: "/allowed/%2e%2e/secret", want: "/secret" },
      { to: "/allowed/.%2E/secret", want: "/secret" },
      { to: "/allowed/..\\secret", want: "/secret" },
      { to: "/allowed/.\t./secret", want: "/secret" },
      { to: "/allowed/s%65cret", want: "/allowed/secret" },
      { to: "../../secret#part", want: "/secret" },
    ])(
      "to $to is checked against the policy as $want",
      async ({ to, want }) => {
        redirect("/allowed/m", to);
        const strict = policyOf("strict", [want]);

        await expect(load(open(), at("/allowed/m"), strict)).rejects.toBe(
          strict.refusal,
        );
        expect(strict.checked).toEqual([`${server.url}${want}`]);
      },
    );

    it.each([
      { to: "/allowed/..%2fsecret" },
      { to: "/allowed/..%5csecret" },
      { to: "/allowed/..;/secret" },
      { to: "/allowed//secret" },
      { to: "/allowed/%c0%ae%c0%ae/secret" },
    ])("to the ambiguous path $to is refused", async ({ to }) => {
      redirect("/allowed/m", to);
      const lax = policyOf("lax");

      await expect(load(open(), at("/allowed/m"), lax)).rejects.toMatchObject({
        code: "redirect-refused",
      });
      expect(lax.checked).toEqual([]);
      expect(requestLines()).toEqual(["GET /allowed/m"]);
    });

    it("refused by one policy can still be allowed by another", async () => {
      redirect("/m", "/hop");
      serve("/hop", { status: 200, body: WASM });
      const test = open();
      const strict = policyOf("strict", ["/hop"]);
      const sameKey = policyOf("strict");
      const lax = policyOf("lax");

      await expect(load(test, at("/m"), strict)).rejects.toBe(strict.refusal);
      // Policies with the same key share the cached refusal.
      await expect(load(test, at("/m"), sameKey)).rejects.toBe(strict.refusal);
      expect(requestLines()).toEqual(["GET /m"]);

      expect(await load(test, at("/m"), lax)).toEqual(WASM);
      expect(lax.checked).toEqual([`${server.url}/hop`]);
    });

    it("refused by a policy is still followed for a concurrent request without a policy", async () => {
      redirect("/m", "/hop");
      serve("/hop", { status: 200, body: WASM });
      const test = open();
      const strict = policyOf("strict", ["/hop"]);

      const [refused, delivered] = await Promise.allSettled([
        load(test, at("/m"), strict),
        load(test, at("/m")),
      ]);

      expect(refused).toEqual({ status: "rejected", reason: strict.refusal });
      expect(delivered).toEqual({ status: "fulfilled", value: WASM });
    });

    it("is checked against the policy again when the module is cached", async () => {
      redirect("/m", "/hop");
      redirect("/hop", "/end");
      serve("/end", { status: 200, body: WASM });
      const test = open();
      await load(test, at("/m"));
      const strict = policyOf("strict", ["/end"]);
      const lax = policyOf("lax");

      await expect(load(test, at("/m"), strict)).rejects.toBe(strict.refusal);
      expect(await load(test, at("/m"), lax)).toEqual(WASM);
      expect(await load(test, at("/m"))).toEqual(WASM);

      const hops = [`${server.url}/hop`, `${server.url}/end`];
      expect(strict.checked).toEqual(hops);
      expect(lax.checked).toEqual(hops);
      expect(requestLines()).toEqual(["GET /m", "GET /hop", "GET /end"]);
    });

    it("is followed again after a restart, but only for requests with a redirect policy", async () => {
      redirect("/m", "/hop");
      serve("/hop", { status: 200, body: WASM });
      const first = open();
      await load(first, at("/m"));
      await first.loader.close();
      const delivery = ["GET /m", "GET /hop"];

      const second = open();
      await load(second, at("/m"));
      expect(requestLines()).toEqual(delivery);
      await load(second, at("/m"), policyOf("lax"));
      expect(requestLines()).toEqual([...delivery, ...delivery]);
      await load(second, at("/m"), policyOf("lax"));
      await load(second, at("/m"), policyOf("other"));

      expect(requestLines()).toEqual([...delivery, ...delivery]);
    });

    it("to a refused target still blocks the cached copy after the URL directly serves the wrong content", async () => {
      redirect("/m", "/hop");
      serve("/hop", { status: 200, body: WASM });
      const first = open();
      await load(first, at("/m"));
      await first.loader.close();
      const second = open();
      const strict = policyOf("strict", ["/hop"]);

      serve("/m", { status: 200, body: OTHER });
      await expect(load(second, at("/m"), strict)).rejects.toThrow("expected");
      second.advance(FAILURE_EXPIRY_MS);

      // The cached copy came through a redirect that this policy does not allow.
      await expect(load(second, at("/m"), strict)).rejects.toThrow("expected");
    });

    it("is recorded for the correct download when two downloads of one URL run concurrently", async () => {
      const gate = createGate();
      redirect("/m", "/hop");
      serve("/hop", { status: 200, body: gate.body(WASM) });
      const test = open();
      const strict = policyOf("strict", ["/hop"]);

      const loading = load(test, at("/m"));
      await vi.waitFor(() => {
        expect(requestLines()).toEqual(["GET /m", "GET /hop"]);
      });
      serve("/m", { status: 200, body: OTHER });
      await expect(load(test, at("/m"), strict)).rejects.toThrow("expected");
      gate.open();
      expect(await loading).toEqual(WASM);
      redirect("/m", "/hop");
      test.advance(FAILURE_EXPIRY_MS);

      await expect(load(test, at("/m"), strict)).rejects.toBe(strict.refusal);
    });
  });

  it("never writes a query string to an error, log line, file name or file", async () => {
    serve("/m", { status: 200, body: WASM });
    serve("/end", { status: 200, body: WASM });
    serve("/wasmfn.yaml", { status: 200, body: MANIFEST });
    serve("/other", { status: 200, body: OTHER });
    serve("/loop", { status: 302, headers: { location: "/loop?hunter2=2" } });
    serve("/broken", { status: 200, body: "x", ending: "drop" });
    redirect("/moved", "/end?hunter2=1");
    redirect("/away", "http://modules.test/?hunter2=1");
    const test = open({ maxModuleBytes: 100 });
    serve("/large", { status: 200, body: Buffer.alloc(101) });
    const manifest = (to: string) =>
      atUrl(`${server.url}/m?hunter2=1`, DIGEST, {
        href: `${server.url}${to}?hunter2=1`,
        digest: sha256(MANIFEST),
      });
    const attempt = async (source: ModuleSource): Promise<unknown> => {
      try {
        const found = await resolve(test, source);
        await found.module.locate();
        await found.readModuleManifest(openScope());
        return found.module.description;
      } catch (thrown) {
        return thrown;
      }
    };

    const outcomes: unknown[] = [];
    for (const to of [
      "/m",
      "/moved",
      "/gone",
      "/other",
      "/loop",
      "/away",
      "/large",
      "/broken",
    ])
      outcomes.push(await attempt(at(`${to}?hunter2=1`)));
    for (const to of ["/wasmfn.yaml", "/gone", "/other"])
      outcomes.push(await attempt(manifest(to)));
    await server.stop();
    outcomes.push(await attempt(at("/new?hunter2=1")));

    expect(outcomes.filter((outcome) => outcome instanceof Error)).toHaveLength(
      9,
    );
    const output = [
      ...outcomes.map(serializeError),
      JSON.stringify(test.lines),
    ];
    expect(output.join("\n")).not.toMatch(/hunter2/i);
    const files = filesIn(dir);
    // The salt, three access records, the module and its manifest.
    expect(files).toHaveLength(6);
    for (const file of files)
      expect(file + readFileSync(path.join(dir, file), "latin1")).not.toMatch(
        /hunter2/i,
      );
  });
});

function open(options: Partial<LoaderOptions> = {}): TestLoader {
  const test = createTestLoader({ cacheDir: dir, ...options });
  onTestFinished(() => test.loader.close());
  return test;
}

function at(pathAndQuery: string) {
  return atUrl(`${server.url}${pathAndQuery}`, DIGEST);
}

function withManifest(modulePath: string, manifestPath: string) {
  return atUrl(`${server.url}${modulePath}`, DIGEST, {
    href: `${server.url}${manifestPath}`,
    digest: sha256(MANIFEST),
  });
}

async function resolve(
  { loader }: TestLoader,
  source: ModuleSource,
  redirectPolicy: RedirectPolicy | null = null,
) {
  const context = { credentialOf: () => null, redirectPolicy };
  return await loader.resolve(source, context, openScope());
}

/** Returns the module's bytes. */
async function load(
  test: TestLoader,
  source: ModuleSource,
  redirectPolicy: RedirectPolicy | null = null,
): Promise<Buffer> {
  const { module } = await resolve(test, source, redirectPolicy);
  const { filePath } = await module.locate();
  return await readFile(filePath);
}

/** Sets the response for a path, replacing any earlier one. */
function serve(at: string, response: ScriptedResponse): void {
  server.intercept((request) => (request.path === at ? response : "pass"));
}

function redirect(from: string, location: string): void {
  serve(from, { status: 302, headers: { location } });
}

async function anotherServer(
  options: Parameters<typeof startScriptedRegistry>[0] = {},
): Promise<ScriptedRegistry> {
  const other = await startScriptedRegistry(options);
  onTestFinished(() => other.stop());
  return other;
}

/** The requests that the server has received so far. */
function requestLines(): string[] {
  return server.requests.map(({ method, path: to, query }) => {
    const text = query.toString();
    return `${method} ${to}${text === "" ? "" : `?${text}`}`;
  });
}

/** A redirect policy that refuses some paths, and records every location that it checks. */
function policyOf(key: string, refused: readonly string[] = []) {
  const refusal = new AdmissionError("pull-refused", `refused by ${key}`);
  const checked: string[] = [];
  return {
    key,
    refusal,
    checked,
    admit({ location }) {
      checked.push(location);
      return refused.includes(new URL(location).pathname)
        ? Promise.reject(refusal)
        : Promise.resolve();
    },
  } satisfies RedirectPolicy & { refusal: AdmissionError; checked: string[] };
}

/** A response body that withholds its last bytes until the gate is opened. */
function createGate() {
  let open = (): void => undefined;
  const opened = new Promise<void>((done) => {
    open = done;
  });
  return {
    open: () => {
      open();
    },
    async *body(bytes: Uint8Array) {
      yield bytes.subarray(0, 4);
      await opened;
      yield bytes.subarray(4);
    },
  };
}

async function* endlessly(bytes: Uint8Array) {
  for (;;) {
    await new Promise((done) => setImmediate(done));
    yield bytes;
  }
}

/** The cached files, excluding access records and their salt. */
function cachedFiles(): string[] {
  return filesIn(dir).filter(
    (file) => file !== path.join("access", "salt") && !isProof(file),
  );
}

function isProof(file: string): boolean {
  return /^access\/[0-9a-f]{64}$/u.test(file);
}

function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) =>
      path.relative(directory, path.join(entry.parentPath, entry.name)),
    )
    .toSorted();
}

/** Serializes an error with its stack, detail and causes. */
function serializeError(thrown: unknown): string {
  if (!(thrown instanceof Error)) return String(thrown);
  return `${thrown.stack ?? ""} ${JSON.stringify(thrown)} ${serializeError(thrown.cause)}`;
}
