import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { textWithDetail } from "../../../src/loader/error.js";
import type { Digest } from "../../../src/common/ports.js";
import type { ScriptedResponse } from "../../support/harness/registry/registry-exchange.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import {
  createCertificateAuthorities,
  type CertificateAuthorities,
} from "../../support/harness/certificates.js";
import { pinned, tagged } from "../loading.js";
import { tar, type WrittenEntry } from "./tar-writer.js";
import { storedZstd } from "./zstd-writer.js";
import {
  requestKinds,
  auth,
  createRig,
  failureOf,
  filesIn,
  pull,
  regcred,
  type Rig,
  WASM,
} from "../pulling.js";
import { sha256 } from "../../support/digest.js";

const MIB = 1024 * 1024;
const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";
const MODULE_MANIFEST = "application/vnd.wasmfn.manifest.v1+json";
const CONFIG = "application/vnd.wasm.config.v0+json";
const TAR = "application/vnd.oci.image.layer.v1.tar";
const ZEROS: WrittenEntry = { name: "zeros", data: Buffer.alloc(MIB) };
const FN: WrittenEntry = { name: "fn.wasm", data: WASM };

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/** Publishes a module and its module manifest as `a/b:v1`. */
function publish(at = registry) {
  const manifestBytes = imageOf(
    [
      { type: "application/wasm", bytes: WASM },
      { type: MODULE_MANIFEST, bytes: Buffer.from("{}") },
    ],
    at,
  );
  const manifestDigest = at.addManifest("a/b", manifestBytes, "v1");
  return {
    manifestBytes,
    manifestDigest,
    pinned: pinned(`${at.authority}/a/b`, manifestDigest),
    tagged: tagged(`${at.authority}/a/b:v1`),
  };
}

interface Layer {
  readonly type: string;
  readonly bytes: Uint8Array;
}

/** Publishes the blobs and returns their image manifest. */
function imageOf(layers: readonly Layer[], at = registry): Buffer {
  const describe = ({ type, bytes }: Layer) => ({
    mediaType: type,
    digest: at.addBlob(bytes),
    size: bytes.length,
  });
  const image = {
    schemaVersion: 2,
    mediaType: OCI_MANIFEST,
    config: describe({ type: CONFIG, bytes: Buffer.from("{}") }),
    layers: layers.map(describe),
  };
  return Buffer.from(JSON.stringify(image));
}

/** Publishes an artifact with one layer and returns a source pinned to it. */
function packed(bytes: Uint8Array, type = TAR) {
  const digest = registry.addManifest("a/b", imageOf([{ type, bytes }]));
  return pinned(`${registry.authority}/a/b`, digest);
}

/** Overrides the next GET responses of one kind, in order. */
function overrideGets(
  kind: "manifests" | "blobs",
  ...responses: readonly (ScriptedResponse | "drop")[]
): void {
  const remaining = [...responses];
  registry.intercept(({ method, path }) => {
    const isWanted = method === "GET" && path.includes(`/${kind}`);
    return (isWanted ? remaining.shift() : undefined) ?? "pass";
  });
}

function count(kind: string, at = registry): number {
  return requestKinds(at).filter((each) => each === kind).length;
}

/** An endless body that counts the bytes sent. */
function endless(byte = " ") {
  const chunk = Buffer.alloc(64 * 1024, byte);
  const sent = { bytes: 0 };
  const body = (async function* () {
    for (;;) {
      sent.bytes += chunk.length;
      yield await Promise.resolve(chunk);
    }
  })();
  return { body, sent };
}

/** Lists the cached blobs and manifests. */
async function stored(): Promise<readonly string[]> {
  const files = await filesIn(rig.cacheDir);
  return [...files.keys()].filter((name) => /^(?:blobs|manifests)/u.test(name));
}

function messagePrefix(digest: Digest): string {
  return `cannot resolve module: module OCI ${registry.authority}/a/b@${digest}: `;
}

describe("loader/oci/registry: distribution protocol", () => {
  it.each(["pinned", "tagged"] as const)(
    "reports a Retry-After that exceeds the deadline for a %s reference",
    async (kind) => {
      const source = publish()[kind];
      const later = { status: 429, headers: { "retry-after": 30 } };
      overrideGets("manifests", later, later);

      const error = await failureOf(pull(rig.loader(), source));

      expect(error.code).toBe("registry-unreachable");
      expect(textWithDetail(error)).toContain(
        `: ${registry.authority}: HTTP 429 Too Many Requests (Retry-After: 30 s`,
      );
      expect(count("GET manifests")).toBe(1);
    },
  );

  it("retries after a 503 and a dropped connection", async () => {
    const { pinned: source } = publish();
    overrideGets("manifests", { status: 503 }, "drop");

    const { bytes } = await pull(rig.loader(), source);

    expect(bytes).toEqual(WASM);
    expect(count("GET manifests")).toBe(3);
  });

  describe("pulls without a usable Docker-Content-Digest header", () => {
    it.each([
      { name: "no header", headers: {} },
      { name: "an empty header", headers: { "docker-content-digest": "" } },
      {
        name: "a digest with another algorithm",
        headers: { "docker-content-digest": `sha512:${"0".repeat(128)}` },
      },
    ])("$name", async ({ headers }) => {
      const published = publish();
      const { manifestDigest, manifestBytes: body } = published;
      registry.intercept(({ path }) =>
        path.includes("/manifests/")
          ? {
              status: 200,
              headers: { "content-type": OCI_MANIFEST, ...headers },
              body,
            }
          : "pass",
      );

      const pulled = [
        await pull(rig.loader(), published.tagged),
        await pull(
          rig.loader({ cacheDir: rig.directory("other") }),
          published.pinned,
        ),
      ];

      for (const each of pulled)
        expect(each).toMatchObject({ bytes: WASM, manifestDigest });
    });
  });

  it("does not cache a manifest that does not match the pinned digest", async () => {
    const { pinned: source, manifestDigest, manifestBytes } = publish();
    const body = Buffer.concat([manifestBytes, Buffer.from(" ")]);
    registry.intercept(({ path }) =>
      path.includes("/manifests/")
        ? {
            status: 200,
            headers: {
              "content-type": OCI_MANIFEST,
              "docker-content-digest": manifestDigest,
            },
            body,
          }
        : "pass",
    );

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.code).toBe("digest-mismatch");
    expect(error.message.startsWith(messagePrefix(manifestDigest))).toBe(true);
    expect(textWithDetail(error)).toContain(sha256(body));
    expect(await stored()).toEqual([]);
    expect(requestKinds(registry)).toEqual(["GET manifests"]);
  });

  it("does not cache a manifest that does not match its digest header", async () => {
    const { tagged: source, manifestDigest, manifestBytes: body } = publish();
    const claimed = `sha256:${"1".repeat(64)}`;
    registry.intercept(({ path }) =>
      path.includes("/manifests/")
        ? { status: 200, headers: { "docker-content-digest": claimed }, body }
        : "pass",
    );

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.code).toBe("digest-mismatch");
    expect(textWithDetail(error)).toContain(
      `: ${registry.authority} sent a manifest that does not match its Docker-Content-Digest header (the header has ${claimed}, the content is ${manifestDigest})`,
    );
    expect(await stored()).toEqual([]);
  });

  it("does not cache a blob that does not match its digest", async () => {
    const { pinned: source, manifestDigest } = publish();
    const body = Buffer.from(WASM);
    body.write("A MODULE", 9);
    overrideGets("blobs", { status: 200, body });

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.code).toBe("digest-mismatch");
    expect(textWithDetail(error)).toBe(
      `${messagePrefix(manifestDigest)}digest mismatch, expected ${sha256(WASM)} (got ${sha256(body)}; received ${body.length} bytes)`,
    );
    expect(count("GET blobs")).toBe(1);
    const files = await stored();
    expect(files.filter((name) => name.startsWith("blobs"))).toEqual([]);
  });

  it("does not cache a module manifest that does not match its digest", async () => {
    const { pinned: source } = publish();
    overrideGets(
      "blobs",
      { status: 200, body: WASM },
      { status: 200, body: "[]" },
    );

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.code).toBe("digest-mismatch");
    expect(textWithDetail(error)).toContain(
      `: its manifest: digest mismatch, expected ${sha256(Buffer.from("{}"))} (got ${sha256(Buffer.from("[]"))};`,
    );
    const files = [...(await filesIn(rig.cacheDir)).values()];
    expect(files.map(String)).not.toContain("[]");
  });

  it.each([
    {
      name: "an HTML page in place of a manifest",
      kind: "manifests" as const,
      response: { status: 200, body: "<html>" },
      want: "HTML or XML page (got sha256:",
    },
    {
      name: "an HTML 404 page in place of a manifest",
      kind: "manifests" as const,
      response: { status: 404, body: "<html>" },
      want: ": HTTP 404 Not Found (an HTML or XML page, so the server may not be a registry)",
    },
    {
      name: "an HTML page in place of a blob",
      kind: "blobs" as const,
      response: { status: 200, body: "<html>" },
      want: `HTML or XML page (got ${sha256(Buffer.from("<html>"))}; received 6 of ${WASM.length} bytes)`,
    },
    {
      name: "a truncated blob",
      kind: "blobs" as const,
      response: { status: 200, body: WASM.subarray(0, 9) },
      want: `; received 9 of ${WASM.length} bytes)`,
    },
  ])("describes the unexpected content in the error for $name", async (row) => {
    const { pinned: source } = publish();
    overrideGets(row.kind, row.response);

    const error = await failureOf(pull(rig.loader(), source));

    expect(textWithDetail(error)).toContain(row.want);
  });

  it("describes unexpected content in place of a tag's manifest", async () => {
    const { manifestDigest: expectedDigest } = publish();
    overrideGets("manifests", { status: 200, body: "<html>" });
    const source = tagged(`${registry.authority}/a/b:v1`, { expectedDigest });

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.message).toContain(
      `the response for the tag is an HTML or XML page, module.oci.expectedDigest is ${expectedDigest}`,
    );
  });

  it("names the module manifest in the error when its blob is missing", async () => {
    const { pinned: source } = publish();
    overrideGets("blobs", { status: 200, body: WASM }, { status: 404 });

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.code).toBe("module-not-found");
    expect(error.message).toContain(
      `: its manifest ${sha256(Buffer.from("{}"))}: `,
    );
  });

  describe("limits the response size of", () => {
    it.each(["pinned", "tagged"] as const)("a %s manifest", async (kind) => {
      const source = publish()[kind];
      const { body, sent } = endless();
      overrideGets("manifests", { status: 200, body });

      const error = await failureOf(pull(rig.loader(), source));

      expect(error.code).toBe("answer-too-large");
      expect(textWithDetail(error)).toMatch(
        new RegExp(
          `manifest of ${registry.authority}/a/b .* ${256 * 1024} bytes \\(got more`,
          "u",
        ),
      );
      expect(sent.bytes).toBeLessThan(32 * MIB);
      expect(await stored()).toEqual([]);
    });

    it("an error body", async () => {
      const { pinned: source } = publish();
      const { body, sent } = endless("x");
      overrideGets("manifests", { status: 400, body });

      const error = await failureOf(pull(rig.loader(), source));

      expect(error.code).toBe("registry-refused");
      expect(error.message).toMatch(/HTTP 400 Bad Request$/u);
      expect(sent.bytes).toBeLessThan(16 * MIB);
    });

    it("a blob", async () => {
      const { pinned: source } = publish();
      const { body, sent } = endless();
      overrideGets("blobs", { status: 200, body });

      const error = await failureOf(pull(rig.loader(), source));

      expect(error.code).toBe("answer-too-large");
      expect(textWithDetail(error)).toMatch(
        new RegExp(
          `blob ${sha256(WASM)} .* ${WASM.length} bytes \\(got more`,
          "u",
        ),
      );
      expect(sent.bytes).toBeLessThan(16 * MIB);
    });
  });

  it("refuses HTTP 204 for a manifest", async () => {
    const { pinned: source, manifestDigest } = publish();
    overrideGets("manifests", { status: 204 });

    const error = await failureOf(pull(rig.loader(), source));

    expect(error.code).toBe("registry-refused");
    expect(error.message).toBe(
      `${messagePrefix(manifestDigest)}${registry.authority}: HTTP 204 No Content`,
    );
  });

  describe("an incomplete blob", () => {
    const part = WASM.subarray(0, WASM.length * 0.6);
    const truncations: { name: string; response: ScriptedResponse }[] = [
      {
        name: "with Content-Length",
        response: {
          status: 200,
          headers: { "content-length": WASM.length },
          body: part,
          ending: "drop",
        },
      },
      {
        name: "without Content-Length",
        response: { status: 200, body: part, ending: "drop" },
      },
    ];

    it.each(truncations)(
      "is fetched again after a dropped connection, $name",
      async ({ response }) => {
        const { pinned: source } = publish();
        overrideGets("blobs", response);

        const { bytes } = await pull(rig.loader(), source);

        expect(bytes).toEqual(WASM);
        // One of the GETs is for the module manifest.
        expect(count("GET blobs")).toBe(3);
      },
    );

    it.each(truncations)(
      "fails and is not cached after two dropped connections, $name",
      async ({ response }) => {
        const { pinned: source, manifestDigest } = publish();
        overrideGets("blobs", response, response, response);

        const error = await failureOf(pull(rig.loader(), source));

        expect(error.code).toBe("registry-unreachable");
        expect(
          error.message.startsWith(
            `${messagePrefix(manifestDigest)}${registry.authority}: the response ended early`,
          ),
          error.message,
        ).toBe(true);
        expect(count("GET blobs")).toBe(2);
        const files = await stored();
        expect(files.filter((name) => name.startsWith("blobs"))).toEqual([]);
      },
    );

    it.each<{ name: string; response: ScriptedResponse; code: string }>([
      {
        name: "ends cleanly but early",
        response: { status: 200, body: Readable.from([part]) },
        code: "digest-mismatch",
      },
      {
        name: "has a matching short Content-Length",
        response: {
          status: 200,
          headers: { "content-length": part.length },
          body: part,
        },
        code: "digest-mismatch",
      },
      {
        name: "is longer than its descriptor's size",
        response: { status: 200, body: Buffer.concat([WASM, WASM]) },
        code: "answer-too-large",
      },
    ])("is refused without a retry if it $name", async ({ response, code }) => {
      const { pinned: source } = publish();
      overrideGets("blobs", response);

      const error = await failureOf(pull(rig.loader(), source));

      expect(error.code).toBe(code);
      expect(count("GET blobs")).toBe(1);
      const files = await stored();
      expect(files.filter((name) => name.startsWith("blobs"))).toEqual([]);
    });
  });

  it("pulls once for 100 concurrent requests, and not again after a restart", async () => {
    const { pinned: source } = publish();
    const moduleDigest = sha256(WASM);
    const loading = rig.loader();

    const pulled = await Promise.all(
      Array.from({ length: 100 }, () => pull(loading, source)),
    );

    for (const { bytes, digest } of pulled)
      expect([bytes, digest]).toEqual([WASM, moduleDigest]);
    const blobsOf = (digest: Digest) =>
      registry.requests
        .filter(({ path }) => path.endsWith(`/blobs/${digest}`))
        .map(({ method }) => method);
    expect(count("GET manifests")).toBe(1);
    expect(blobsOf(moduleDigest)).toEqual(["GET"]);
    expect(blobsOf(sha256(Buffer.from("{}")))).toEqual(["GET"]);
    const before = registry.requests.length;
    expect(before).toBe(3);

    const again = await pull(rig.loader(), source);

    expect(again).toEqual(pulled[0]);
    expect(registry.requests).toHaveLength(before);

    await registry.stop();
    expect(await pull(rig.loader(), source)).toEqual(pulled[0]);
  });
});

describe("loader/oci/registry: layers", () => {
  it.each([
    { type: `${TAR}+gzip`, name: "plain", bytes: tar(FN) },
    { type: TAR, name: "gzip", bytes: gzipSync(tar(FN)) },
    { type: `${TAR}+zstd`, name: "gzip", bytes: gzipSync(tar(FN)) },
    { type: `${TAR}+gzip`, name: "zstd", bytes: storedZstd(tar(FN)) },
  ])(
    "detects a $name archive from its content when it is labelled as $type",
    async ({ type, bytes }) => {
      const pulled = await pull(rig.loader(), packed(bytes, type));

      expect(pulled.bytes).toEqual(WASM);
      expect(pulled.digest).toBe(sha256(WASM));
    },
  );

  it.each<{ name: string; layer: () => Buffer; want: RegExp }>([
    {
      name: "gzip of many zeros after the module",
      layer: () => gzipSync(tar(FN, ...Array<WrittenEntry>(16).fill(ZEROS))),
      want: /expands to .* 8388608 bytes/u,
    },
    {
      name: "gzip of zeros in one file",
      layer: () => gzipSync(tar({ ...ZEROS, data: Buffer.alloc(9 * MIB) }, FN)),
      want: /has an entry "zeros" of 9437184 bytes, at most 8388608 are read$/u,
    },
    {
      name: "a module above --max-module-size",
      layer: () => gzipSync(tar({ ...FN, data: Buffer.alloc(MIB + 1) })),
      want: /"fn\.wasm" in the layer has 1048577 bytes, --max-module-size allows 1Mi$/u,
    },
  ])("refuses $name without storing a module", async ({ layer, want }) => {
    const bytes = layer();

    const error = await failureOf(pull(rig.loader(), packed(bytes)));

    expect(["artifact-invalid", "module-too-large"]).toContain(error.code);
    expect(error.message).toMatch(want);
    const blobs = (await stored()).filter((name) => name.startsWith("blobs"));
    expect(blobs).toEqual([`blobs/${sha256(bytes).replace(":", "-")}`]);
  });

  it("does not download a layer above --max-module-size", async () => {
    const loading = rig.loader({ maxModuleBytes: WASM.length - 1 });

    const error = await failureOf(pull(loading, publish().pinned));

    expect(error.code).toBe("module-too-large");
    expect(error.message).toContain(
      `: its layer has ${WASM.length} bytes, --max-module-size allows ${WASM.length - 1} bytes`,
    );
    expect(count("GET blobs")).toBe(0);
  });
});

describe("loader/oci/registry: TLS", () => {
  const altNames = "DNS:localhost";
  let authorities: CertificateAuthorities;
  let caPem: string;
  let otherCaPem: string;
  let tls: { readonly cert: string; readonly key: string };

  beforeAll(() => {
    authorities = createCertificateAuthorities();
    caPem = authorities.authority("one");
    otherCaPem = authorities.authority("other");
    tls = authorities.leaf({ authority: "one", altNames });
  });

  it("trusts a CA only for its own host, and uses TLS there even on loopback", async () => {
    const own = await rig.registry({ tls });
    const other = await rig.registry({ tls });
    const loading = rig.loader({
      registryCas: new Map([
        [own.authority, caPem],
        [other.authority, otherCaPem],
      ]),
    });

    const { bytes } = await pull(loading, publish(own).pinned);
    const error = await failureOf(pull(loading, publish(other).pinned));

    expect(bytes).toEqual(WASM);
    expect(error.code).toBe("tls-failed");
    expect(error.message).toContain(`: ${other.authority}: `);
    expect(error.message).toContain("a CA in --registry-ca");
    expect(other.requests).toEqual([]);
  });

  it("applies a host's CA to all its ports", async () => {
    const own = await rig.registry({ tls });

    const { bytes } = await pull(
      rig.loader({ registryCas: new Map([["localhost", caPem]]) }),
      publish(own).pinned,
    );

    expect(bytes).toEqual(WASM);
  });

  it.each([
    { name: "another registry", hosts: (): string[] => [registry.authority] },
    { name: "the same registry", hosts: (own: string) => [own, "localhost"] },
  ])(
    "still verifies the certificate when $name is in --insecure-registry",
    async ({ hosts }) => {
      const own = await rig.registry({ tls });
      const loading = rig.loader({
        insecureHosts: hosts(own.authority),
        registryCas: new Map([[own.authority, otherCaPem]]),
      });

      const error = await failureOf(pull(loading, publish(own).pinned));

      expect(error.code).toBe("tls-failed");
      expect(own.requests).toEqual([]);
    },
  );

  it("refuses a redirect from https to http", async () => {
    const own = await rig.registry({ tls });
    const { pinned: source } = publish(own);
    own.intercept(({ method, path }) =>
      method === "GET" && path.includes("/blobs/")
        ? {
            status: 307,
            headers: { location: `${registry.url}/blob?sig=hunter2` },
          }
        : "pass",
    );
    const loading = rig.loader({
      registryCas: new Map([[own.authority, caPem]]),
    });

    const error = await failureOf(pull(loading, source));

    expect(error.code).toBe("redirect-refused");
    expect(
      error.message.endsWith(`: ${own.authority}: redirect from https to http`),
      error.message,
    ).toBe(true);
    expect(registry.requests).toEqual([]);
  });

  it.each([
    {
      name: "sends the credential to a configured https token server",
      isConfigured: true,
    },
    {
      name: "does not contact an https token server that is not configured",
      isConfigured: false,
    },
  ])("$name", async ({ isConfigured }) => {
    const tokens = await rig.registry({ tls });
    const login = { username: "u", password: "hunter2" };
    const source = { ...publish().pinned, credentials: "regcred" };
    tokens.intercept(() => ({ status: 200, body: '{"token":"hunter2"}' }));
    registry.intercept(({ headers }) =>
      headers.authorization === "Bearer hunter2"
        ? "pass"
        : {
            status: 401,
            headers: {
              "www-authenticate": `Bearer realm="${tokens.url}/t",service="x"`,
            },
          },
    );
    const loading = rig.loader({
      registryCas: new Map([[tokens.authority, caPem]]),
      tokenServers: new Map(
        isConfigured ? [[registry.authority, tokens.authority]] : [],
      ),
    });
    const credentialOf = regcred({ [registry.authority]: login });

    const pulling = pull(loading, source, credentialOf);

    if (isConfigured) {
      expect((await pulling).bytes).toEqual(WASM);
      expect(
        tokens.requests.map(({ headers }) => headers.authorization),
      ).toEqual([`Basic ${auth("u", "hunter2")}`]);
    } else {
      expect((await failureOf(pulling)).code).toBe("token-realm-refused");
      expect(tokens.requests).toEqual([]);
    }
  });
});
