import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import type { JsonObject } from "@bufbuild/protobuf";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import {
  startScriptedRegistry,
  type ScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import { usePrograms, type Program } from "../../support/harness/programs.js";
import { sha256 } from "../../support/digest.js";

const MANIFEST = `
abi: 1
name: environ-dump
requires:
  env:
  - name: DATABASE_URL
    fromCredential: {name: db, key: url}
`;
const CREDENTIALS = { db: { url: "postgres://u:hunter2@db" } };

/** HTTP sources, with the scripted registry acting as a plain web server. */
describe("loader/sources/http", () => {
  const programs = usePrograms("suite");
  let server: ScriptedRegistry;
  let program: Program;
  /** Each test uses its own path prefix, so that it cannot reuse another test's downloads. */
  let root = "";
  const files = new Map<string, Uint8Array>();
  /** Redirect targets by path. */
  const redirects = new Map<string, string>();

  beforeAll(async () => {
    server = await startScriptedRegistry();
    server.intercept(({ path }) => {
      const location = redirects.get(path);
      if (location !== undefined) return { status: 302, headers: { location } };
      const body = files.get(path);
      return body === undefined ? "pass" : { status: 200, body };
    });
    const policyFile = join(programs.dir(), "policy.cedar");
    await writeFile(policyFile, "permit (principal, action, resource);");
    program = await programs.start(["--sandbox-policy-file", policyFile]);
  });
  afterAll(async () => {
    await server.stop();
  });
  beforeEach(async ({ task }) => {
    root = `/${task.id}`;
    files.set(`${root}/modules/hello.wasm`, await guest("v1/hello"));
    files.set(`${root}/modules/environ.wasm`, await guest("wasi/environ-dump"));
    files.set(`${root}/modules/wasmfn.yaml`, Buffer.from(MANIFEST));
    files.set(`${root}/private/hello.wasm`, await guest("v1/hello"));
  });

  const urlOf = (path: string) => `${server.url}${root}${path}`;

  /** An HTTP source. Its digest is that of `content`, which defaults to the served file. */
  function source(
    path: string,
    content = files.get(`${root}${path}`),
  ): JsonObject {
    return { url: urlOf(path), digest: sha256(content) };
  }

  function withManifest(path: string): JsonObject {
    return {
      ...source(path),
      manifestURL: urlOf("/modules/wasmfn.yaml"),
      manifestDigest: sha256(files.get(`${root}/modules/wasmfn.yaml`)),
    };
  }

  /** Runs a module that the Input specifies. */
  async function runFromInput(http: JsonObject): Promise<string> {
    const module = { type: "HTTP", http };
    const { messages } = await program.call({
      module,
      credentials: "manifestURL" in http ? CREDENTIALS : {},
    });
    return messages.join();
  }

  /** Runs a module that the XR specifies, under a policy that permits the given paths. */
  async function runFromXr(
    chosen: JsonObject,
    ...permitted: readonly string[]
  ): Promise<string> {
    const { messages } = await program.call({
      module: { type: "HTTP", from: "spec.module" },
      compositionPolicy: permitted.map((path) => permitRule(path)).join("\n"),
      spec: { module: chosen },
      credentials: CREDENTIALS,
    });
    return messages.join();
  }

  function permitRule(path: string): string {
    return `permit (principal, action == Action::"pullModule", resource in Repository::"${urlOf(path)}");`;
  }

  /** The paths requested in this test. */
  const paths = () =>
    server.requests
      .filter(({ path }) => path.startsWith(`${root}/`))
      .map(({ path }) => path.slice(root.length));

  it("runs a module from the Input, and downloads it only once", async () => {
    const http = source("/modules/hello.wasm");

    expect(await runFromInput(http)).toBe("hello world");
    expect(await runFromInput(http)).toBe("hello world");
    expect(paths()).toEqual(["/modules/hello.wasm"]);
  });

  it("logs the request's tag and XR when a module is fetched, compiled and loaded", async () => {
    const file = `${root}/modules/echo.wasm`;
    files.set(file, await guest("v1/echo"));

    await runFromInput(source("/modules/echo.wasm"));

    const digest = sha256(files.get(file));
    for (const message of ["blob fetched", "compiled", "module loaded"])
      expect(
        program.lines(message).filter((line) => line["digest"] === digest),
      ).toMatchObject([{ tag: "c0ffee", xr: "XApp/team-a/app" }]);
  });

  it("refuses content that does not match the digest", async () => {
    const http = source("/modules/hello.wasm", Buffer.from("other"));

    const message = await runFromInput(http);

    expect(message).toBe(
      `FATAL: cannot resolve module: module HTTP ${urlOf("/modules/hello.wasm")}: digest mismatch, expected ${sha256(Buffer.from("other"))}`,
    );
  });

  it("applies the module manifest that the Input specifies", async () => {
    expect(await runFromInput(source("/modules/environ.wasm"))).toBe("");
    expect(await runFromInput(withManifest("/modules/environ.wasm"))).toBe(
      "DATABASE_URL=postgres://u:hunter2@db;",
    );
  });

  it("runs a module from the XR if the policy permits its URL", async () => {
    expect(
      await runFromXr(source("/modules/hello.wasm"), "/modules/hello.wasm"),
    ).toBe("hello world");
    expect(
      await runFromXr(withManifest("/modules/environ.wasm"), "/modules"),
    ).toBe("DATABASE_URL=postgres://u:hunter2@db;");
  });

  it("sends no request for a URL that the policy does not permit", async () => {
    expect(await runFromXr(source("/private/hello.wasm"), "/modules")).toMatch(
      policyRefusal(`url "${urlOf("/private/hello.wasm")}"`),
    );
    expect(
      await runFromXr(
        withManifest("/modules/environ.wasm"),
        "/modules/environ.wasm",
      ),
    ).toMatch(policyRefusal(`manifestURL "${urlOf("/modules/wasmfn.yaml")}"`));
    expect(paths()).toEqual([]);
  });

  it("applies the composition policy to redirect targets", async () => {
    redirects.set(`${root}/modules/moved.wasm`, urlOf("/private/hello.wasm"));
    const moved = source(
      "/modules/moved.wasm",
      files.get(`${root}/private/hello.wasm`),
    );
    const refused =
      "FATAL: cannot resolve module: module.from: spec.module of the composite resource names a url that redirects to another location, which the compositionPolicy does not permit (pullModule)";

    expect(await runFromXr(moved, "/modules")).toBe(refused);
    expect(paths()).toEqual(["/modules/moved.wasm"]);
    // A request whose policy permits the redirect succeeds. Stricter policies still refuse the
    // cached download.
    expect(await runFromXr(moved, "/modules", "/private")).toBe("hello world");
    expect(await runFromXr(moved, "/modules")).toBe(refused);
    expect(await runFromInput(moved)).toBe("hello world");
  });
});

function policyRefusal(source: string): RegExp {
  return new RegExp(
    `^FATAL: .*spec.module .* ${source}, .*compositionPolicy does not permit \\(pullModule\\)$`,
    "u",
  );
}
