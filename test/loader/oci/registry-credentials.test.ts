import { beforeEach, describe, expect, it } from "vitest";
import { textWithDetail } from "../../../src/loader/error.js";
import type { LoaderOptions } from "../../../src/loader/index.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { pinned, tagged } from "../loading.js";
import {
  requestKinds,
  auth,
  createRig,
  failureOf,
  pull,
  regcred,
  type Rig,
  WASM,
} from "../pulling.js";
import { embeddedIpv4 } from "../reference/messages.js";

const LOGIN = { username: "u", password: "hunter2:w" };
const LOGIN_AUTH = auth(LOGIN.username, LOGIN.password);
const MANIFEST = '{"name":"greeter"}';

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/** Publishes a module as `a/b:v1` and returns a source that uses the step credential `regcred`. */
function privateModule(at = registry, repository = "a/b") {
  at.addModule(repository, { wasm: WASM, manifest: MANIFEST, tag: "v1" });
  const text = `${at.authority}/${repository}:v1`;
  return tagged(text, { credentials: "regcred" });
}

function publicModule(at = registry, repository = "a/b") {
  return { ...privateModule(at, repository), credentials: null };
}

/** Responds to unauthenticated requests with a 401 and these challenges. */
function challenge(
  at: ScriptedRegistry,
  ...challenges: readonly string[]
): void {
  at.intercept(({ path, hasAuthorization }) =>
    hasAuthorization || !path.startsWith("/v2/")
      ? "pass"
      : { status: 401, headers: { "www-authenticate": challenges } },
  );
}

function tokenRequests(at: ScriptedRegistry) {
  return at.requests.filter((request) => request.path === "/token");
}

/** A loader whose runtime has this Docker config. */
function withDockerConfig(config: object, options?: Partial<LoaderOptions>) {
  const text = JSON.stringify(config);
  const dockerConfigFile = rig.file("config.json", text);
  return rig.loader({ dockerConfigFile, ...options });
}

describe("loader/oci/registry: credentials", () => {
  it.each([
    { name: "with a credential", credentials: "regcred" },
    { name: "anonymously", credentials: null },
  ])(
    "does not contact an unknown token server named in the challenge when pulling $name",
    async ({ credentials }) => {
      const other = await rig.registry();
      challenge(registry, `Bearer realm="${other.url}/t",service="x"`);
      const source = { ...privateModule(), credentials };
      const credentialOf = regcred({ [registry.authority]: LOGIN });

      const error = await failureOf(pull(rig.loader(), source, credentialOf));

      expect(error.code).toBe("token-realm-refused");
      expect(error.message).toContain(other.url);
      expect(other.requests).toEqual([]);
      expect(requestKinds(registry)).toEqual(["GET manifests"]);
    },
  );

  it("obtains a new token each time one is refused", async () => {
    const source = privateModule();
    const tokens = registry.requireBearer(LOGIN, { tokenTtlSeconds: 3600 });
    const blobGets: string[] = [];
    registry.intercept(({ method, path }) => {
      if (method === "GET" && path.includes("/blobs/")) {
        // Revoke the token before the first request for each layer.
        if (!blobGets.includes(path)) tokens.revoke();
        blobGets.push(path);
      }
      return "pass";
    });
    const credentialOf = regcred({ [registry.authority]: LOGIN });

    const { bytes, manifest } = await pull(rig.loader(), source, credentialOf);

    expect(bytes).toEqual(WASM);
    expect(manifest).toBe(MANIFEST);
    expect(blobGets).toHaveLength(4);
    expect(tokenRequests(registry)).toHaveLength(3);
  });

  it.each([
    { name: "port", host: "127.0.0.1" },
    { name: "host", host: "localhost" },
  ])(
    "does not send the credential when a blob redirects to another $name",
    async ({ host }) => {
      const storage = await rig.registry();
      storage.intercept(({ hasAuthorization }) =>
        hasAuthorization ? { status: 400 } : "pass",
      );
      privateModule(storage);
      const source = privateModule();
      registry.requireBasic(LOGIN);
      const base = storage.url.replace("127.0.0.1", host);
      registry.intercept(({ path, hasAuthorization }) =>
        hasAuthorization && path.includes("/blobs/")
          ? {
              status: 307,
              headers: { location: `${base}${path}?sig=hunter2%2Fx%3D%3D` },
            }
          : "pass",
      );
      const credentialOf = regcred({ [registry.authority]: LOGIN });

      const { bytes, manifest } = await pull(
        rig.loader(),
        source,
        credentialOf,
      );

      expect(bytes).toEqual(WASM);
      expect(manifest).toBe(MANIFEST);
      expect(requestKinds(storage)).toEqual(["GET blobs", "GET blobs"]);
      for (const { query, headers } of storage.requests) {
        expect(query.get("sig")).toBe("hunter2/x==");
        expect(Object.keys(headers)).not.toContain("cookie");
      }
    },
  );

  it.each([
    {
      location: "http://storage.test/blob",
      want: "HOST redirected to another server over http, which --insecure-registry does not allow (storage.test: http is for localhost, 127.0.0.0/8, [::1] and the hosts in --insecure-registry only)",
    },
    { location: "file:///etc/passwd", want: "HOST: redirect to file:" },
    { location: "gopher://storage.test/", want: "HOST: redirect to gopher:" },
    {
      location: "http://u:hunter2@127.0.0.1:PORT/blob",
      want: "HOST: redirect with a user name or password (redirected to http://127.0.0.1:PORT/blob)",
    },
    {
      location: "http://[::ffff:7f00:1]:PORT/blob",
      want: `HOST: redirect to an invalid host (redirected to http://[::ffff:7f00:1]:PORT/blob; ${embeddedIpv4("[::ffff:7f00:1]")})`,
    },
  ])(
    "names the target in the error when it refuses a redirect to $location",
    async (row) => {
      const { port } = new URL(registry.url);
      const source = publicModule();
      registry.intercept(({ method, path }) =>
        method === "GET" && path.includes("/blobs/")
          ? {
              status: 302,
              headers: { location: row.location.replace("PORT", port) },
            }
          : "pass",
      );

      const message = textWithDetail(
        await failureOf(pull(rig.loader(), source)),
      );

      const want = row.want
        .replace("HOST", registry.authority)
        .replace("PORT", port);
      expect(message.endsWith(`: ${want}`), message).toBe(true);
    },
  );

  it("accepts a multi-line key file as the password, as Google's registries require", async () => {
    const key = `{\n  "type": "service_account",\n  "private_key": "hunter2:\\n"\n}\n`;
    const login = { username: "_json_key", password: key };
    const { authority } = registry;
    const source = privateModule();
    registry.requireBasic(login);
    const pair = new Map(
      Object.entries(login).map(([name, text]) => [name, Buffer.from(text)]),
    );
    const fields = { [authority]: login };
    const encoded = { [authority]: { auth: auth(login.username, key) } };

    const pulls = [
      pull(rig.loader(), source, () => pair),
      pull(rig.loader(), source, regcred(fields)),
      pull(rig.loader(), source, regcred(encoded)),
      pull(withDockerConfig({ auths: encoded }), publicModule()),
    ];

    for (const { bytes } of await Promise.all(pulls))
      expect(bytes).toEqual(WASM);
  });

  it.each(["org-b/x", "org-a-b/x", "org/org-a"])(
    "does not use a credential scoped to org-a for the repository %s",
    async (repository) => {
      const { authority } = registry;
      const auths = { [`${authority}/org-a`]: { auth: LOGIN_AUTH } };
      registry.requireBasic(LOGIN);

      expect(registry.requests).toEqual([]);
      const runtimeError = await failureOf(
        pull(withDockerConfig({ auths }), publicModule(registry, repository)),
      );
      const seen = registry.requests.length;
      const stepError = await failureOf(
        pull(rig.loader(), privateModule(registry, repository), regcred(auths)),
      );

      expect(runtimeError.message).toContain(
        `: ${authority}: the registry requires authentication`,
      );
      expect(seen).toBe(1);
      expect(registry.requests[0]?.hasAuthorization).toBe(false);
      expect(stepError.message).toContain(
        `has no entry for ${authority} (it has: ${authority}/org-a)`,
      );
      expect(registry.requests).toHaveLength(seen);
    },
  );

  it("a missing credential helper fails only the pulls from its own registry", async () => {
    const other = await rig.registry();
    registry.requireBasic(LOGIN);
    other.requireBasic(LOGIN);
    const PATH = rig.directory("bin");
    const loading = withDockerConfig(
      {
        auths: {
          [registry.authority]: { auth: LOGIN_AUTH },
          [other.authority]: { auth: LOGIN_AUTH },
        },
        credHelpers: { [registry.authority]: "nope" },
        credsStore: "desktop",
      },
      { env: { PATH } },
    );

    const error = await failureOf(pull(loading, publicModule()));
    const there = await pull(loading, publicModule(other));

    expect(error.code).toBe("pull-credential-invalid");
    expect(error.message).toContain("docker-credential-nope");
    expect(error.message).toContain(registry.authority);
    expect(registry.requests).toMatchObject([{ hasAuthorization: false }]);
    expect(there.bytes).toEqual(WASM);
    expect(loading.lines).toContainEqual({
      level: "warn",
      fields: { helper: "desktop" },
      message: expect.stringContaining("credsStore is missing") as string,
    });
  });

  it.each([
    { name: "is not base64", value: "%%%%", want: "auth is not base64" },
    { name: "has no colon", value: "dXB3", want: "auth has no colon" },
  ])(
    "reports the entry for a private module when auth $name",
    async ({ value, want }) => {
      registry.requireBasic(LOGIN);
      const auths = { [registry.authority]: { auth: value } };

      const stepError = await failureOf(
        pull(rig.loader(), privateModule(), regcred(auths)),
      );
      const runtimeError = await failureOf(
        pull(withDockerConfig({ auths }), publicModule()),
      );

      for (const { code, message } of [stepError, runtimeError]) {
        expect(code).toBe("pull-credential-invalid");
        expect(message).toContain(
          `the entry for ${registry.authority} cannot be used: ${want}`,
        );
        expect(message).not.toContain(value);
      }
    },
  );

  it("pulls a public module although the runtime's login is damaged, and warns once", async () => {
    const loading = withDockerConfig({
      auths: { [registry.authority]: { auth: "%%%%" } },
    });

    await pull(loading, publicModule());
    const { bytes } = await pull(loading, publicModule());

    expect(bytes).toEqual(WASM);
    expect(loading.lines.filter(({ level }) => level === "warn")).toMatchObject(
      [{ fields: { reason: expect.stringContaining("auth is not base64") } }],
    );
  });

  it("reports a missing credential before sending any request", async () => {
    const error = await failureOf(
      pull(rig.loader(), privateModule(), regcred({})),
    );
    const missing = await failureOf(pull(rig.loader(), privateModule()));

    expect(error.message).toContain("(it has: none)");
    expect(missing.code).toBe("pull-credential-missing");
    expect(missing.message).toBe(
      `cannot resolve module: module OCI ${registry.authority}/a/b:v1: module.oci.credentials names "regcred", expected a credential of that name on the pipeline step, got none: the step does not list it, or it is optional and its Secret does not exist`,
    );
    expect(registry.requests).toEqual([]);
  });

  it("sends a credential only to its own registry", async () => {
    const other = await rig.registry();
    registry.requireBasic(LOGIN);
    other.requireBasic(LOGIN);
    const auths = { [registry.authority]: { auth: LOGIN_AUTH } };
    const loading = withDockerConfig({ auths });

    const here = await pull(loading, publicModule());
    const there = await failureOf(pull(loading, publicModule(other)));

    expect(here.bytes).toEqual(WASM);
    expect(there.code).toBe("registry-auth-failed");
    expect(there.message).toContain(
      `${other.authority}: the registry requires authentication`,
    );
    expect(other.requests.map((each) => each.hasAuthorization)).toEqual([
      false,
    ]);
  });

  it.each(["Basic", "Bearer"])(
    "pulls a private module with %s authentication and logs no warning",
    async (scheme) => {
      const source = privateModule();
      if (scheme === "Basic") registry.requireBasic(LOGIN);
      else registry.requireBearer(LOGIN);
      // As `kubectl create secret docker-registry` writes it.
      const credentialOf = regcred({
        [registry.authority]: { ...LOGIN, email: "", auth: LOGIN_AUTH },
      });
      const loading = rig.loader();

      const pulled = await pull(loading, source, credentialOf);

      expect(pulled).toMatchObject({ bytes: WASM, manifest: MANIFEST });
      expect(loading.lines.filter(({ level }) => level !== "info")).toEqual([]);
    },
  );

  it("normalizes the hostname, so that all spellings share one cache entry", async () => {
    const { manifestDigest } = registry.addModule("a/b", { wasm: WASM });
    const port = registry.authority.replace(/^.*:/u, "");
    const loading = rig.loader();
    const spelled = (host: string) =>
      pinned(`${host}:${port}/a/b`, manifestDigest);

    const first = await pull(loading, spelled("localhost"));
    const requests = registry.requests.length;
    const others = await Promise.all(
      ["LOCALHOST", "localhost.", "LocalHost."].map((host) =>
        pull(loading, spelled(host)),
      ),
    );

    expect(first.description).toBe(
      `OCI localhost:${port}/a/b@${manifestDigest}`,
    );
    for (const other of others) expect(other).toEqual(first);
    expect(registry.requests).toHaveLength(requests);
  });
});
