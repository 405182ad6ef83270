import { inspect } from "node:util";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { textWithDetail } from "../../../../src/loader/error.js";
import type { ScriptedRegistry } from "../../../support/scripted-registry.js";
import type { Digest, ModuleSource } from "../../../../src/common/ports.js";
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
  sentOnTo,
  WASM,
} from "../pulling.js";
import { digestOf } from "../store/store-content.js";

const MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json";
const LOGIN = { username: "u", password: "hunter2:w" };

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

afterEach(() => rig.close());

/** Publishes a module as `a/b:v1`. */
function publicModule() {
  registry.addModule("a/b", { wasm: WASM, manifest: "{}", tag: "v1" });
  return tagged(`${registry.authority}/a/b:v1`);
}

function privateModule() {
  return { ...publicModule(), credentials: "regcred" };
}

describe("loader/oci/registry: what is said", () => {
  it.each([
    {
      name: "no such tag",
      answer: {
        status: 404,
        body: '{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown","detail":{"Tag":"v1"}}]}',
      },
      code: "module-not-found",
      want: "HOST: HTTP 404 Not Found (MANIFEST_UNKNOWN: manifest unknown)",
    },
    {
      name: "no access",
      answer: {
        status: 403,
        body: '{"errors":[{"code":"DENIED","message":"requested access\\nto the resource is denied"}]}',
      },
      code: "registry-auth-failed",
      want: "HOST: HTTP 403 Forbidden (DENIED: requested access to the resource is denied)",
    },
    {
      name: "no login",
      answer: {
        status: 401,
        body: '{"errors":[{"code":"UNAUTHORIZED","message":"login"}]}',
      },
      code: "registry-auth-failed",
      want: "HOST: the registry wants a credential and there is none for it (UNAUTHORIZED: login",
    },
    {
      name: "none that are no registry's",
      answer: { status: 410, body: 'moved\r\n"to" \u202e elsewhere' },
      code: "registry-refused",
      want: "HOST: HTTP 410 Gone",
    },
  ])("tells the registry's own words: $name", async (row) => {
    registry.intercept(() => row.answer);

    const error = await failureOf(pull(rig.loader(), publicModule()));

    expect(error.code).toBe(row.code);
    expect(textWithDetail(error)).toContain(
      `cannot resolve module: module OCI ${registry.authority}/a/b:v1: ${row.want.replace("HOST", registry.authority)}`,
    );
  });

  it.each([
    { name: "refuses the module", isToken: false },
    { name: "refuses the credential", isToken: true },
  ])("tells why the registry $name of its user", async ({ isToken }) => {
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
    expect(error.detail).toBe("DENIED: somebody may not read somebody/greeter");
  });

  it.each([
    { status: 403, want: "HTTP 403 Forbidden" },
    { status: 404, want: "HTTP 404 Not Found" },
    { status: 418, want: "HTTP 418" },
  ])(
    "tells nothing of what a redirect's target says with $status",
    async ({ status, want }) => {
      const internal = await rig.registry();
      internal.intercept(() => ({
        status,
        headers: { "content-type": "application/json" },
        body: '{"errors":[{"code":"INTERNAL","message":"the-crown-hunter2"}]}',
      }));
      const sendOn = (part: string) =>
        registry.intercept(({ method, path: asks }) =>
          method === "GET" && asks.includes(part)
            ? {
                status: 307,
                headers: { location: `${internal.url}/x?sig=hunter2-sig` },
              }
            : "pass",
        );

      sendOn("/blobs/");
      const ofBlob = await failureOf(pull(rig.loader(), publicModule()));
      sendOn("/manifests/");
      const ofManifest = await failureOf(pull(rig.loader(), publicModule()));

      const sentOn = `${registry.authority} redirected to another server: ${want}`;
      for (const error of [ofBlob, ofManifest]) {
        expect(error.message.endsWith(`: ${sentOn}`), error.message).toBe(true);
        expect(error.detail).toBe(`redirected to ${internal.authority}`);
        expectNothingOf(["crown", "INTERNAL", "hunter2-sig"], error);
      }
    },
  );

  it("tells nothing of a redirect's target that wants a credential", async () => {
    const internal = await rig.registry();
    internal.intercept(() => ({
      status: 401,
      headers: { "www-authenticate": 'Bearer realm="https://the.crown/t"' },
      body: "the-crown-hunter2",
    }));
    const source = privateModule();
    registry.requireBasic(LOGIN);
    registry.intercept(({ method, path: asks, hasAuthorization }) =>
      method === "GET" && hasAuthorization && asks.includes("/blobs/")
        ? {
            status: 307,
            headers: { location: `${internal.url}/x?sig=hunter2` },
          }
        : "pass",
    );
    const credentialOf = regcred({ [registry.authority]: LOGIN });

    const error = await failureOf(pull(rig.loader(), source, credentialOf));

    expect(error.message).toContain(
      `: another server requires a credential, and those for ${registry.authority} are not sent to it`,
    );
    expectNothingOf(["crown"], error);
    expect(internal.requests.map((each) => each.hasAuthorization)).toEqual([
      false,
    ]);
  });

  it.each([
    { name: "text", body: "the-crown-hunter2" },
    { name: "JSON", body: '{"mediaType":"the-crown-hunter2"}' },
    {
      name: "JSON with a name twice",
      body: '{"the-crown-hunter2":1,"the-crown-hunter2":2}',
    },
  ])(
    "tells nothing of $name that a redirect's target gives instead of a tag's manifest",
    async ({ body }) => {
      const internal = await rig.registry();
      internal.intercept(() => ({ status: 200, body }));
      registry.intercept(() => ({
        status: 307,
        headers: { location: `${internal.url}/x` },
      }));

      const error = await failureOf(pull(rig.loader(), publicModule()));

      expect(error.code).toBe("artifact-invalid");
      expectNothingOf(["crown"], error);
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
    arrange: () => void;
    isPulled?: true;
  }>([
    {
      name: "a pull that works, by Basic",
      entry: login,
      arrange: () => registry.requireBasic(login),
      isPulled: true,
    },
    {
      name: "a pull that works, by token",
      entry: { identitytoken: SECRET },
      arrange() {
        registry.intercept(({ path: asks, headers }) =>
          asks === "/token" || headers.authorization === `Bearer ${SECRET}`
            ? "pass"
            : bearer(`${registry.url}/token?key=${SECRET}`),
        );
        registry.intercept(({ path: asks }) =>
          asks === "/token"
            ? { status: 200, body: JSON.stringify({ token: SECRET }) }
            : "pass",
        );
      },
      isPulled: true,
    },
    {
      name: "a registry that repeats what it was sent",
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
      name: "a registry that repeats a token",
      entry: login,
      arrange() {
        registry.intercept(({ path: asks, headers }) =>
          asks === "/token"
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
      name: "a registry that repeats the password in a 401",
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
      name: "a token server that refuses",
      entry: login,
      arrange() {
        registry.intercept(({ path: asks, headers }) =>
          asks === "/token"
            ? {
                status: 403,
                body: `{"errors":[{"message":"no: ${headers.authorization ?? ""}"}]}`,
              }
            : bearer(`${registry.url}/token?key=${SECRET}`),
        );
      },
    },
    {
      name: "a token server that gives no token",
      entry: { identitytoken: SECRET },
      arrange() {
        registry.intercept(({ path: asks, body }) =>
          asks === "/token"
            ? { status: 200, body }
            : bearer(`${registry.url}/token?key=${SECRET}`),
        );
      },
    },
    {
      name: "a token that is refused and repeated",
      entry: login,
      arrange() {
        registry.intercept(({ path: asks, headers }) =>
          asks === "/token"
            ? { status: 200, body: JSON.stringify({ token: SECRET }) }
            : {
                ...bearer(`${registry.url}/token`),
                body: `{"errors":[{"code":"X","message":"${headers.authorization ?? ""}"}]}`,
              },
        );
      },
    },
    {
      name: "a realm that is not the registry's",
      entry: login,
      arrange() {
        registry.intercept(() =>
          bearer(`http://127.0.0.1:1/${SECRET}?key=${SECRET}`),
        );
      },
    },
    {
      name: "a connection that breaks at every try",
      entry: login,
      arrange() {
        registry.intercept(({ hasAuthorization }) =>
          hasAuthorization ? "drop" : basic(),
        );
      },
    },
    {
      name: "a signed URL where nobody answers",
      entry: login,
      arrange: () => sendBlobsTo(`http://127.0.0.1:1/x?sig=${SECRET}`),
    },
    {
      name: "a signed URL with user info",
      entry: login,
      arrange: () => sendBlobsTo(`http://u:${SECRET}@127.0.0.1:1/x`),
    },
    {
      name: "a signed URL that leads on and on",
      entry: login,
      arrange: () => sendBlobsTo(`/x/blobs/x?sig=${SECRET}`),
    },
    {
      name: "an entry that cannot be used",
      entry: { username: `u:${SECRET}`, password: SECRET },
      arrange: () => undefined,
    },
    {
      name: "a token that no header can carry",
      entry: { registrytoken: `${SECRET}\n` },
      arrange: () => undefined,
    },
  ])("are in no message, log line or file after $name", async (row) => {
    const source = privateModule();
    row.arrange();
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
  });

  it("a Docker config that is no JSON is not repeated", async () => {
    const dockerConfigFile = rig.file("config.json", `{"auths": ${SECRET}`);

    const error = await failureOf(
      pull(rig.loader({ dockerConfigFile }), publicModule()),
    );

    expect(error.code).toBe("pull-credential-invalid");
    expectNoSecretIn(everythingIn(error));
    expect(registry.requests).toEqual([]);
  });

  function bearer(realm: string) {
    const value = `Bearer realm="${realm}",service="s"`;
    return { status: 401, headers: { "www-authenticate": value } };
  }

  function basic() {
    return { status: 401, headers: { "www-authenticate": 'Basic realm="r"' } };
  }

  function sendBlobsTo(location: string): void {
    registry.intercept(({ method, path: asks }) =>
      method === "GET" && asks.includes("/blobs/")
        ? { status: 307, headers: { location } }
        : "pass",
    );
  }
});

function expectNothingOf(words: readonly string[], error: Error): void {
  const text = everythingIn(error);
  expect(words.filter((word) => text.includes(word))).toEqual([]);
}

/** Message, stack, detail and properties, of the causes as well. */
function everythingIn(error: Error): string {
  return inspect(error, { depth: 9, showHidden: true });
}

describe("loader/oci/registry: other bytes where a registry sends on to", () => {
  // Of sizes that are no time in ms.
  const small = Buffer.from("crown of hunter2".repeat(625));
  const bodies = [
    { name: "a few", bytes: small, isLengthTold: true },
    {
      name: "a module's manifest",
      bytes: Buffer.from(imageOf(Buffer.from("another"), null).padEnd(12_345)),
      isLengthTold: true,
    },
    { name: "many", bytes: Buffer.alloc(307_201, "x"), isLengthTold: true },
    {
      name: "many of unknown length",
      bytes: Buffer.alloc(307_201, "x"),
      isLengthTold: false,
    },
  ];
  const kinds: readonly {
    what: string;
    part: (published: Published) => string;
    source: (published: Published) => ModuleSource;
  }[] = [
    {
      what: "a pinned manifest",
      part: () => "/manifests/",
      source: ({ manifestDigest, at }) => pinned(at, manifestDigest),
    },
    {
      what: "the manifest of a tag with an expectation",
      part: () => "/manifests/",
      source: ({ manifestDigest, at }) =>
        tagged(`${at}:v1`, { expectedDigest: manifestDigest }),
    },
    {
      what: "the layer of a module",
      part: ({ layerDigest }) => `/blobs/${layerDigest}`,
      source: ({ manifestDigest, at }) => pinned(at, manifestDigest),
    },
    {
      what: "the layer of a module's manifest",
      part: ({ manifestLayer }) => `/blobs/${manifestLayer}`,
      source: ({ manifestDigest, at }) => pinned(at, manifestDigest),
    },
  ];

  describe.each(kinds)("instead of $what", ({ part, source }) => {
    it.each(bodies)(
      "$name: neither digest nor size is told",
      async ({ bytes, isLengthTold }) => {
        const inside = await rig.registry();
        inside.intercept(() => ({
          status: 200,
          headers: {
            "content-type": MANIFEST_TYPE,
            "docker-content-digest": digestOf(bytes),
          },
          body: isLengthTold ? bytes : oneChunk(bytes),
        }));
        const published = publish();
        registry.intercept(({ method, path }) =>
          method === "GET" && path.includes(part(published))
            ? sentOnTo(`${inside.url}/x`)
            : "pass",
        );
        const loading = rig.loader();

        const error = await failureOf(pull(loading, source(published)));

        const said = [error.message, ...loading.lines.map(lineText)].join("\n");
        expect(inside.requests).not.toEqual([]);
        expect(said).not.toContain(digestOf(bytes).slice(-8));
        expect(said).not.toMatch(new RegExp(`\\b${bytes.length}\\b`, "u"));
        expect(said).not.toMatch(/crown|xxx/u);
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
    const manifestLayer = digestOf(manifest);
    return { at, manifestDigest, layerDigest, manifestLayer };
  }
});

async function* oneChunk(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(bytes);
}

function lineText(line: TestLoader["lines"][number]): string {
  return JSON.stringify(line);
}
