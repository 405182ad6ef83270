import { inspect } from "node:util";
import { beforeEach, describe, expect, it } from "vitest";
import { textWithDetail } from "../../../src/loader/error.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import type { Digest, ModuleSource } from "../../../src/common/ports.js";
import { pinned, tagged, type TestLoader } from "../loading.js";
import {
  auth,
  createRig,
  failureOf,
  filesIn,
  imageOf,
  pull,
  regcred,
  type Rig,
  redirectResponse,
  WASM,
} from "../pulling.js";
import { sha256 } from "../../support/digest.js";

const MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json";
const LOGIN = { username: "u", password: "hunter2:w" };

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/** Publishes a module as `a/b:v1`. */
function publicModule() {
  registry.addModule("a/b", { wasm: WASM, manifest: "{}", tag: "v1" });
  return tagged(`${registry.authority}/a/b:v1`);
}

function privateModule() {
  return { ...publicModule(), credentials: "regcred" };
}

describe("loader/oci/registry: error text from servers", () => {
  it.each([
    {
      name: "an unknown tag",
      response: {
        status: 404,
        body: '{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown","detail":{"Tag":"v1"}}]}',
      },
      code: "module-not-found",
      want: "HOST: HTTP 404 Not Found (MANIFEST_UNKNOWN: manifest unknown)",
    },
    {
      name: "access denied",
      response: {
        status: 403,
        body: '{"errors":[{"code":"DENIED","message":"requested access\\nto the resource is denied"}]}',
      },
      code: "registry-auth-failed",
      want: "HOST: HTTP 403 Forbidden (DENIED: requested access to the resource is denied)",
    },
    {
      name: "authentication required",
      response: {
        status: 401,
        body: '{"errors":[{"code":"UNAUTHORIZED","message":"login"}]}',
      },
      code: "registry-auth-failed",
      want: "HOST: the registry requires authentication, and no credential is configured for it (UNAUTHORIZED: login",
    },
    {
      name: "a non-OCI body is omitted",
      response: { status: 410, body: 'moved\r\n"to" \u202e elsewhere' },
      code: "registry-refused",
      want: "HOST: HTTP 410 Gone",
    },
  ])("quotes the registry's error: $name", async (row) => {
    registry.intercept(() => row.response);

    const error = await failureOf(pull(rig.loader(), publicModule()));

    expect(error.code).toBe(row.code);
    expect(textWithDetail(error)).toContain(
      `cannot resolve module: module OCI ${registry.authority}/a/b:v1: ${row.want.replace("HOST", registry.authority)}`,
    );
  });

  it.each([
    { name: "denies access to the module", isToken: false },
    { name: "refuses the credential", isToken: true },
  ])(
    "quotes an error that contains the user name when the registry $name",
    async ({ isToken }) => {
      const login = { username: "somebody", password: "hunter2:w" };
      const source = privateModule();
      registry.requireBasic(login);
      registry.intercept(({ hasAuthorization }) =>
        hasAuthorization
          ? {
              status: isToken ? 401 : 403,
              body: '{"errors":[{"code":"DENIED","message":"somebody may not read somebody/greeter"}]}',
            }
          : "pass",
      );
      const credentialOf = regcred({ [registry.authority]: login });

      const error = await failureOf(pull(rig.loader(), source, credentialOf));

      expect(error.code).toBe("registry-auth-failed");
      expect(error.detail).toBe(
        "DENIED: somebody may not read somebody/greeter",
      );
    },
  );

  it.each([
    { status: 403, want: "HTTP 403 Forbidden" },
    { status: 404, want: "HTTP 404 Not Found" },
    { status: 418, want: "HTTP 418" },
  ])(
    "does not quote the body of a redirect target's HTTP $status",
    async ({ status, want }) => {
      const internal = await rig.registry();
      internal.intercept(() => ({
        status,
        headers: { "content-type": "application/json" },
        body: '{"errors":[{"code":"INTERNAL","message":"the-crown-hunter2"}]}',
      }));
      const redirect = (part: string) =>
        registry.intercept(({ method, path }) =>
          method === "GET" && path.includes(part)
            ? {
                status: 307,
                headers: { location: `${internal.url}/x?sig=hunter2-sig` },
              }
            : "pass",
        );

      redirect("/blobs/");
      const blobError = await failureOf(pull(rig.loader(), publicModule()));
      redirect("/manifests/");
      const manifestError = await failureOf(pull(rig.loader(), publicModule()));

      const expected = `${registry.authority} redirected to another server: ${want}`;
      for (const error of [blobError, manifestError]) {
        expect(error.message.endsWith(`: ${expected}`), error.message).toBe(
          true,
        );
        expect(error.detail).toBe(`redirected to ${internal.authority}`);
        expectAbsent(["crown", "INTERNAL", "hunter2-sig"], error);
      }
    },
  );

  it("does not reveal a redirect target's challenge or body", async () => {
    const internal = await rig.registry();
    internal.intercept(() => ({
      status: 401,
      headers: { "www-authenticate": 'Bearer realm="https://the.crown/t"' },
      body: "the-crown-hunter2",
    }));
    const source = privateModule();
    registry.requireBasic(LOGIN);
    registry.intercept(({ method, path, hasAuthorization }) =>
      method === "GET" && hasAuthorization && path.includes("/blobs/")
        ? {
            status: 307,
            headers: { location: `${internal.url}/x?sig=hunter2` },
          }
        : "pass",
    );
    const credentialOf = regcred({ [registry.authority]: LOGIN });

    const error = await failureOf(pull(rig.loader(), source, credentialOf));

    expect(error.message).toMatch(
      new RegExp(`: another server .* ${registry.authority} are not sent`, "u"),
    );
    expectAbsent(["crown"], error);
    expect(internal.requests.map((each) => each.hasAuthorization)).toEqual([
      false,
    ]);
  });

  it.each([
    { name: "text", body: "the-crown-hunter2" },
    { name: "JSON", body: '{"mediaType":"the-crown-hunter2"}' },
    {
      name: "JSON with a duplicate key",
      body: '{"the-crown-hunter2":1,"the-crown-hunter2":2}',
    },
  ])(
    "does not reveal $name that a redirect target returns for a tag",
    async ({ body }) => {
      const internal = await rig.registry();
      internal.intercept(() => ({ status: 200, body }));
      registry.intercept(({ path }) =>
        path === "/v2/"
          ? "pass"
          : {
              status: 307,
              headers: { location: `${internal.url}/x` },
            },
      );

      const error = await failureOf(pull(rig.loader(), publicModule()));

      expect(error.code).toBe("artifact-invalid");
      expectAbsent(["crown"], error);
    },
  );
});

describe("loader/oci/registry: secrets", () => {
  const SECRET = "hunter2+TOPSECRET";
  const login = { username: `user-${SECRET}`, password: `pw-${SECRET}` };
  const SECRETS = [
    SECRET,
    auth(login.username, login.password),
    auth("<token>", SECRET),
    encodeURIComponent(SECRET),
  ];

  function expectNoSecretIn(text: string): void {
    expect(SECRETS.filter((secret) => text.includes(secret))).toEqual([]);
  }

  it.each<{
    name: string;
    entry: object;
    arrange: () => unknown;
    isPulled?: true;
  }>([
    {
      name: "a successful pull with Basic authentication",
      entry: login,
      arrange: () => registry.requireBasic(login),
      isPulled: true,
    },
    {
      name: "a successful pull with a token",
      entry: { identitytoken: SECRET },
      arrange() {
        registry.intercept(({ path, headers }) =>
          path === "/token" || headers.authorization === `Bearer ${SECRET}`
            ? "pass"
            : bearer(`${registry.url}/token?key=${SECRET}`),
        );
        registry.intercept(({ path }) =>
          path === "/token"
            ? { status: 200, body: JSON.stringify({ token: SECRET }) }
            : "pass",
        );
      },
      isPulled: true,
    },
    {
      name: "a registry echoes the Authorization header",
      entry: login,
      arrange() {
        registry.intercept(({ headers }) =>
          headers.authorization === undefined
            ? basic()
            : {
                status: 400,
                body: `{"errors":[{"message":"bad: ${headers.authorization}"}]}`,
              },
        );
      },
    },
    {
      name: "a registry echoes the token",
      entry: login,
      arrange() {
        registry.intercept(({ path, headers }) =>
          path === "/token"
            ? { status: 200, body: JSON.stringify({ token: SECRET }) }
            : headers.authorization === undefined
              ? bearer(`${registry.url}/token`)
              : {
                  status: 403,
                  body: `{"errors":[{"code":"DENIED","message":"${headers.authorization}"}]}`,
                },
        );
      },
    },
    {
      name: "a registry echoes the password in a 401",
      entry: login,
      arrange() {
        registry.intercept(({ headers }) => ({
          ...basic(),
          body:
            headers.authorization === undefined
              ? ""
              : `{"errors":[{"code":"${login.password}","message":"${headers.authorization}"}]}`,
        }));
      },
    },
    {
      name: "a token server echoes the credential in a 403",
      entry: login,
      arrange() {
        registry.intercept(({ path, headers }) =>
          path === "/token"
            ? {
                status: 403,
                body: `{"errors":[{"message":"no: ${headers.authorization ?? ""}"}]}`,
              }
            : bearer(`${registry.url}/token?key=${SECRET}`),
        );
      },
    },
    {
      name: "a token server echoes the request instead of a token",
      entry: { identitytoken: SECRET },
      arrange() {
        registry.intercept(({ path, body }) =>
          path === "/token"
            ? { status: 200, body }
            : bearer(`${registry.url}/token?key=${SECRET}`),
        );
      },
    },
    {
      name: "a registry refuses and echoes the token",
      entry: login,
      arrange() {
        registry.intercept(({ path, headers }) =>
          path === "/token"
            ? { status: 200, body: JSON.stringify({ token: SECRET }) }
            : {
                ...bearer(`${registry.url}/token`),
                body: `{"errors":[{"code":"X","message":"${headers.authorization ?? ""}"}]}`,
              },
        );
      },
    },
    {
      name: "a challenge with an unknown realm",
      entry: login,
      async arrange() {
        const other = await rig.registry();
        registry.intercept(() =>
          bearer(`${other.url}/${SECRET}?key=${SECRET}`),
        );
      },
    },
    {
      name: "a dropped connection on every attempt",
      entry: login,
      arrange() {
        registry.intercept(({ hasAuthorization }) =>
          hasAuthorization ? "drop" : basic(),
        );
      },
    },
    {
      name: "a redirect to a signed URL on a closed port",
      entry: login,
      async arrange() {
        const stopped = await rig.registry();
        await stopped.stop();
        redirectBlobsTo(`${stopped.url}/x?sig=${SECRET}`);
      },
    },
    {
      name: "a redirect to a signed URL with user info",
      entry: login,
      arrange: () =>
        redirectBlobsTo(`http://u:${SECRET}@${registry.authority}/x`),
    },
    {
      name: "a redirect loop through a signed URL",
      entry: login,
      arrange: () => redirectBlobsTo(`/x/blobs/x?sig=${SECRET}`),
    },
    {
      name: "an invalid Docker config entry",
      entry: { username: `u:${SECRET}`, password: SECRET },
      arrange: () => undefined,
    },
    {
      name: "a token with a line break",
      entry: { registrytoken: `${SECRET}\n` },
      arrange: () => undefined,
    },
  ])(
    "no secret reaches a message, log line or file after $name",
    async (row) => {
      const source = privateModule();
      await row.arrange();
      const credentialOf = regcred({ [registry.authority]: row.entry });
      const loading = rig.loader();

      const pulling = pull(loading, source, credentialOf);

      if (row.isPulled) expect((await pulling).bytes).toEqual(WASM);
      else expectNoSecretIn(everythingIn(await failureOf(pulling)));
      expectNoSecretIn(inspect(loading.lines, { depth: 9 }));
      expectNoSecretIn(inspect(loading.counted));
      const files = await filesIn(rig.cacheDir);
      if (row.isPulled) expect(files.size).toBeGreaterThan(3);
      for (const [name, content] of files)
        expectNoSecretIn(`${name} ${content.toString("latin1")}`);
    },
  );

  it("no secret leaks from an invalid Docker config", async () => {
    const dockerConfigFile = rig.file("config.json", `{"auths": ${SECRET}`);
    const loading = rig.loader({ dockerConfigFile });
    registry.requireBasic({ username: "reader", password: SECRET });

    const error = await failureOf(pull(loading, publicModule()));

    expect(error.code).toBe("pull-credential-invalid");
    expectNoSecretIn(everythingIn(error));
    expectNoSecretIn(inspect([loading.lines, registry.requests], { depth: 9 }));
  });

  function bearer(realm: string) {
    const value = `Bearer realm="${realm}",service="s"`;
    return { status: 401, headers: { "www-authenticate": value } };
  }

  function basic() {
    return { status: 401, headers: { "www-authenticate": 'Basic realm="r"' } };
  }

  function redirectBlobsTo(location: string): void {
    registry.intercept(({ method, path }) =>
      method === "GET" && path.includes("/blobs/")
        ? { status: 307, headers: { location } }
        : "pass",
    );
  }
});

function expectAbsent(texts: readonly string[], error: Error): void {
  const text = everythingIn(error);
  expect(texts.filter((each) => text.includes(each))).toEqual([]);
}

/** Serializes an error's message, stack and properties, including its causes. */
function everythingIn(error: Error): string {
  return inspect(error, { depth: 9, showHidden: true });
}

describe("loader/oci/registry: a redirect target returns unexpected content", () => {
  // These sizes cannot be confused with a duration in ms in the log.
  const small = Buffer.from("crown of hunter2".repeat(625));
  const bodies = [
    { name: "a small body", bytes: small, hasContentLength: true },
    {
      name: "another OCI manifest",
      bytes: Buffer.from(imageOf(Buffer.from("another"), null).padEnd(12_345)),
      hasContentLength: true,
    },
    {
      name: "a large body",
      bytes: Buffer.alloc(307_201, "x"),
      hasContentLength: true,
    },
    {
      name: "a large body of unknown length",
      bytes: Buffer.alloc(307_201, "x"),
      hasContentLength: false,
    },
  ];
  const kinds: readonly {
    name: string;
    part: (published: Published) => string;
    source: (published: Published) => ModuleSource;
  }[] = [
    {
      name: "a pinned manifest",
      part: () => "/manifests/",
      source: ({ manifestDigest, at }) => pinned(at, manifestDigest),
    },
    {
      name: "the manifest of a tag with expectedDigest",
      part: () => "/manifests/",
      source: ({ manifestDigest, at }) =>
        tagged(`${at}:v1`, { expectedDigest: manifestDigest }),
    },
    {
      name: "the module layer",
      part: ({ layerDigest }) => `/blobs/${layerDigest}`,
      source: ({ manifestDigest, at }) => pinned(at, manifestDigest),
    },
    {
      name: "the module manifest layer",
      part: ({ manifestLayer }) => `/blobs/${manifestLayer}`,
      source: ({ manifestDigest, at }) => pinned(at, manifestDigest),
    },
  ];

  describe.each(kinds)("instead of $name", ({ part, source }) => {
    it.each(bodies)(
      "reveals neither the digest nor the size of $name",
      async ({ bytes, hasContentLength }) => {
        const inside = await rig.registry();
        inside.intercept(() => ({
          status: 200,
          headers: {
            "content-type": MANIFEST_TYPE,
            "docker-content-digest": sha256(bytes),
          },
          body: hasContentLength ? bytes : oneChunk(bytes),
        }));
        const published = publish();
        registry.intercept(({ method, path }) =>
          method === "GET" && path.includes(part(published))
            ? redirectResponse(`${inside.url}/x`)
            : "pass",
        );
        const loading = rig.loader();

        const error = await failureOf(pull(loading, source(published)));

        const output = [error.message, ...loading.lines.map(lineText)].join(
          "\n",
        );
        expect(inside.requests).not.toEqual([]);
        expect(output).not.toContain(sha256(bytes).slice(-8));
        expect(output).not.toMatch(new RegExp(`\\b${bytes.length}\\b`, "u"));
        expect(output).not.toMatch(/crown|xxx/u);
      },
    );
  });

  interface Published {
    readonly at: string;
    readonly manifestDigest: Digest;
    readonly layerDigest: Digest;
    readonly manifestLayer: Digest;
  }

  function publish(): Published {
    const manifest = '{"a":1}';
    const { manifestDigest, layerDigest } = registry.addModule("a/b", {
      wasm: WASM,
      manifest,
      tag: "v1",
    });
    const at = `${registry.authority}/a/b`;
    const manifestLayer = sha256(manifest);
    return { at, manifestDigest, layerDigest, manifestLayer };
  }
});

async function* oneChunk(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(bytes);
}

function lineText(line: TestLoader["lines"][number]): string {
  return JSON.stringify(line);
}
