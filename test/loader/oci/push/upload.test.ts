import { writeFileSync } from "node:fs";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import {
  withRetries,
  type RetryOptions,
} from "../../../../src/loader/transport/retries.js";
import type { Send } from "../../../../src/loader/transport/transport.js";
import { LoaderError } from "../../../../src/loader/error.js";
import { buildArtifact } from "../../../../src/loader/oci/images/artifact.js";
import { registryErrorText } from "../../../../src/loader/oci/registry-error-text.js";
import {
  pushArtifact,
  type PushProgress,
  type PushTarget,
} from "../../../../src/loader/oci/push/upload.js";
import { createRequestScope } from "../../../../src/common/request-scope.js";
import { realClock } from "../../../function/fixtures.js";
import { nodeSend } from "../node-send.js";
import {
  type Reply,
  PushRegistry,
  type Received,
  REPOSITORY,
  STATE,
  Store,
  TOKEN,
} from "../push-registry.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { sha256 } from "../../../support/digest.js";

/** Larger than one stream chunk. */
const MODULE = Buffer.alloc(200_000, "module ");
const MODULE_MANIFEST = Buffer.from('{"name":"greeter"}');
const ARTIFACT = buildArtifact({
  module: { digest: sha256(MODULE), sizeBytes: MODULE.length, abi: 1 },
  manifestJson: MODULE_MANIFEST,
  annotations: new Map([["org.opencontainers.image.title", "greeter"]]),
  created: new Date(0),
});
const DIGEST = ARTIFACT.imageDigest;
const PUSHED = {
  digest: DIGEST,
  mediaType: "application/vnd.oci.image.manifest.v1+json",
  sizeBytes: ARTIFACT.manifestBytes.length,
};
const BLOBS = [MODULE, MODULE_MANIFEST, Buffer.from(ARTIFACT.config.bytes)];
const BASE = `/v2/${REPOSITORY}`;
const OCI_INDEX = "application/vnd.oci.image.index.v1+json";
const OTHER = Buffer.from('{"schemaVersion":2}');

const SCOPE = createRequestScope({ deadlineAtMs: Infinity });

/** Records delays instead of waiting. */
const RETRY: RetryOptions = {
  clock: realClock,
  sleep(ms) {
    pausesMs.push(ms);
    return Promise.resolve();
  },
  random: () => 0,
};

let dir: string;
let store: Store;
let registry: PushRegistry;
/** Another origin that accepts uploads and rejects credentials. */
let elsewhere: PushRegistry;
let events: PushProgress[];
let pausesMs: number[];

describe("loader/oci/push/upload", () => {
  beforeEach(async () => {
    dir = tempDir();
    writeFileSync(path.join(dir, "fn.wasm"), MODULE);
    store = new Store();
    registry = await new PushRegistry(store, TOKEN).listen();
    elsewhere = await new PushRegistry(store, null).listen();
    events = [];
    pausesMs = [];
  });
  afterEach(async () => {
    await registry.close();
    await elsewhere.close();
  });

  it("pushes the blobs and the tagged manifest, then reads the manifest back", async () => {
    const pushed = await push({});

    expect(pushed).toEqual(PUSHED);
    expect([...store.blobs.keys()]).toEqual(BLOBS.map(sha256));
    expect(store.uploads.size).toBe(0);
    expect(store.manifests.get("v1")).toEqual({
      bytes: Buffer.from(ARTIFACT.manifestBytes),
      mediaType: "application/vnd.oci.image.manifest.v1+json",
    });
    const upload = ["POST uploads", "PUT uploads"];
    expect(registry.requestLines.map(withoutUploadId)).toEqual([
      `GET ${BASE}/manifests/v1`,
      ...BLOBS.flatMap((blob) => [
        `HEAD ${BASE}/blobs/${sha256(blob)}`,
        ...upload,
      ]),
      `PUT ${BASE}/manifests/v1`,
      `GET ${BASE}/manifests/v1`,
    ]);
    expect(events).toEqual([
      ...BLOBS.map((blob) => ({
        kind: "blob-pushed",
        digest: sha256(blob),
        sizeBytes: blob.length,
      })),
      {
        kind: "manifest-pushed",
        digest: DIGEST,
        sizeBytes: ARTIFACT.manifestBytes.length,
      },
    ]);
  });

  it("pushes by digest when there is no tag", async () => {
    const pushed = await push({ tag: null });

    expect(pushed).toEqual(PUSHED);
    expect([...store.manifests.keys()]).toEqual([DIGEST]);
    expect(
      registry.requestLines.filter((line) => line.includes("manifests")),
    ).toEqual([
      `PUT ${BASE}/manifests/${DIGEST}`,
      `GET ${BASE}/manifests/${DIGEST}`,
    ]);
  });

  it.each([
    { name: "a path with a query", location: (target: string) => target },
    {
      name: "a relative path",
      location: (target: string) =>
        target.slice(`${BASE}/blobs/uploads/`.length),
    },
    {
      name: "an absolute URL",
      location: (target: string) => `${registry.origin}${target}`,
    },
  ])(
    "sends the credential to an upload location on the registry: $name",
    async ({ location }) => {
      registry.location = location;

      await push({});

      expect([...store.blobs.keys()]).toEqual(BLOBS.map(sha256));
      expect(puts(registry).map(authorization)).toEqual([TOKEN, TOKEN, TOKEN]);
    },
  );

  it("uploads to another port without the registry's credential", async () => {
    registry.location = (target) => `${elsewhere.origin}${target}`;

    const pushed = await push({});

    expect(pushed).toEqual(PUSHED);
    expect([...store.blobs.keys()]).toEqual(BLOBS.map(sha256));
    expect(puts(registry)).toEqual([]);
    expect(puts(elsewhere).map(authorization)).toEqual([null, null, null]);
    expect(elsewhere.received).toHaveLength(BLOBS.length);
  });

  it("refuses an upload location with an unsupported scheme", async () => {
    registry.location = () => "ftp://reg.test/upload";

    await expect(push({})).rejects.toMatchObject({ code: "redirect-refused" });

    expect(puts(registry)).toEqual([]);
  });

  it("skips a blob that already exists", async () => {
    store.blobs.set(sha256(MODULE), MODULE);

    await push({});

    expect(puts(registry)).toHaveLength(2);
    expect(events[0]).toEqual({
      kind: "blob-exists",
      digest: sha256(MODULE),
      sizeBytes: MODULE.length,
    });
  });

  it.each([204, 302, 307, 404, 405, 429, 500])(
    "uploads a blob when the existence check returns HTTP %d",
    async (status) => {
      registry.override = ({ method }) =>
        method === "HEAD" ? { status } : null;

      await push({});

      expect(puts(registry)).toHaveLength(3);
    },
  );

  describe("a failed upload", () => {
    it.each(["POST uploads", "PUT uploads"])(
      'restarts from the blob existence check when the request "%s" fails',
      async (requestKind) => {
        store.blobs.set(sha256(MODULE_MANIFEST), MODULE_MANIFEST);
        store.blobs.set(
          ARTIFACT.config.digest,
          Buffer.from(ARTIFACT.config.bytes),
        );
        let attempts = 0;
        registry.override = respondingTo(requestKind, () => {
          if (++attempts > 2) return null;
          // Invalidate the open upload session.
          store.uploads.clear();
          return { status: 502 };
        });

        expect(await push({})).toEqual(PUSHED);

        const whole = ["HEAD", "POST", "PUT"];
        const broken = requestKind.startsWith("POST")
          ? whole.slice(0, 2)
          : whole;
        expect(
          registry.received
            .filter(({ target }) => !target.includes("manifests"))
            .map(({ method }) => method),
        ).toEqual([...broken, ...broken, ...whole, "HEAD", "HEAD"]);
      },
    );

    it("is not repeated if the blob was stored despite the error", async () => {
      let isFirst = true;
      registry.override = (request) => {
        if (kindOf(request) !== "PUT uploads" || !isFirst) return null;
        isFirst = false;
        store.blobs.set(sha256(request.body), request.body);
        return { status: 504 };
      };

      expect(await push({})).toEqual(PUSHED);

      expect(puts(registry)).toHaveLength(3);
      expect(events[0]?.kind).toBe("blob-exists");
    });

    it("reports the last response after three attempts", async () => {
      registry.override = respondingTo("PUT uploads", { status: 503 });

      await expect(push({})).rejects.toMatchObject({
        code: "registry-unreachable",
        message: `${registry.host}/${REPOSITORY}: HTTP 503 Service Unavailable`,
      });

      expect(puts(registry)).toHaveLength(3);
    });
  });

  describe("tags", () => {
    it("keeps a tag that points to the artifact, and pushes only missing blobs", async () => {
      await push({});
      store.blobs.delete(sha256(MODULE_MANIFEST));
      registry.received.length = 0;
      events = [];

      const pushed = await push({});

      expect(pushed).toEqual(PUSHED);
      expect(events.map(({ kind }) => kind)).toEqual([
        "blob-exists",
        "blob-pushed",
        "blob-exists",
        "manifest-exists",
      ]);
      expect(registry.requestLines).not.toContain(`PUT ${BASE}/manifests/v1`);
      expect(store.blobs.get(sha256(MODULE_MANIFEST))).toEqual(MODULE_MANIFEST);
    });

    it.each([
      {
        name: "another artifact",
        mediaType: "application/vnd.oci.image.manifest.v1+json",
      },
      { name: "an index", mediaType: OCI_INDEX },
      {
        name: "a Docker image",
        mediaType: "application/vnd.docker.distribution.manifest.v2+json",
      },
      {
        name: "a Docker manifest list",
        mediaType: "application/vnd.docker.distribution.manifest.list.v2+json",
      },
      { name: "an unknown media type", mediaType: "application/x-thing" },
    ])("does not move a tag that points to $name", async ({ mediaType }) => {
      store.manifests.set("v1", { bytes: OTHER, mediaType });

      await expect(push({})).rejects.toMatchObject({
        name: "LoaderError",
        code: "registry-refused",
        message: expect.stringMatching(
          `${sha256(OTHER)}.*${DIGEST}.*--overwrite`,
        ) as string,
      });

      expect(registry.requestLines).toEqual([`GET ${BASE}/manifests/v1`]);
    });

    it("moves a tag when overwrite is set", async () => {
      store.manifests.set("v1", { bytes: OTHER, mediaType: OCI_INDEX });

      const pushed = await push({ overwrite: true });

      expect(pushed).toEqual(PUSHED);
      expect(sha256(store.manifests.get("v1")?.bytes ?? OTHER)).toBe(DIGEST);
    });

    it("does not rewrite an up-to-date tag when overwrite is set", async () => {
      await push({});
      registry.received.length = 0;

      await push({ overwrite: true });

      expect(registry.requestLines).not.toContain(`PUT ${BASE}/manifests/v1`);
    });

    it("fails if a concurrent push moves the tag", async () => {
      registry.afterManifest = () => {
        store.manifests.set("v1", { bytes: OTHER, mediaType: OCI_INDEX });
      };

      await expect(push({})).rejects.toMatchObject({
        code: "digest-mismatch",
        message: `${registry.host}/${REPOSITORY}: the registry serves ${sha256(OTHER)} after ${DIGEST} was pushed`,
      });

      expect(events.map(({ kind }) => kind)).not.toContain("manifest-pushed");
    });

    it("fails if the tag is missing after the push", async () => {
      registry.afterManifest = () => {
        store.manifests.delete("v1");
      };

      await expect(push({})).rejects.toMatchObject({
        code: "registry-refused",
        message: `${registry.host}/${REPOSITORY}: ${DIGEST} was pushed, but the registry does not serve it`,
      });
      expect(pausesMs).toEqual([500, 1_000, 2_000, 4_000, 8_000]);
    });

    it.each([
      { name: "404", before: null },
      { name: "the previous manifest", before: OTHER },
    ])("polls while the registry still returns $name", async ({ before }) => {
      const old = before && { bytes: before, mediaType: OCI_INDEX };
      if (old !== null) store.manifests.set("v1", old);
      let readBacks = 0;
      registry.afterManifest = () => {
        registry.override = respondingTo("GET manifests", () =>
          ++readBacks > 3
            ? null
            : old === null
              ? { status: 404 }
              : { status: 200, body: old.bytes },
        );
      };

      expect(await push({ overwrite: true })).toEqual(PUSHED);

      expect(readBacks).toBe(4);
      expect(pausesMs).toEqual([500, 1_000, 2_000]);
    });
  });

  describe("a registry that serves only signed artifacts", () => {
    const tagged = () => sha256(store.manifests.get("v1").bytes);
    const lastEvents = () => events.slice(-2).map(({ kind }) => kind);
    beforeEach(() => {
      registry.signed = new Set();
    });

    it.each(["v1", null])(
      "accepts a push with the tag %s, and reports that it is unverified",
      async (tag) => {
        expect(await push({ tag })).toEqual(PUSHED);

        expect(lastEvents()).toEqual(["manifest-pushed", "manifest-withheld"]);
        expect(pausesMs).toEqual([]);
      },
    );

    it("repeats a push without writing the tag, and verifies it after signing", async () => {
      await push({});
      registry.received.length = 0;

      expect(await push({})).toEqual(PUSHED);
      expect(lastEvents()).toEqual(["blob-exists", "manifest-withheld"]);
      registry.signed.add(DIGEST);
      expect(await push({})).toEqual(PUSHED);
      expect(lastEvents()).toEqual(["blob-exists", "manifest-exists"]);
      expect(registry.requestLines.join()).not.toContain("PUT");
    });

    it.each([
      { name: "is new", isStored: false },
      { name: "is signed under another tag", isStored: true },
    ])(
      "moves an unsigned tag only with overwrite if the artifact $name",
      async ({ isStored }) => {
        store.manifests.set("v1", { bytes: OTHER, mediaType: OCI_INDEX });
        if (isStored) {
          await push({ tag: "v0" });
          registry.signed.add(DIGEST);
        }

        await expect(push({})).rejects.toThrow(/HTTP 412.*--overwrite/u);
        expect(tagged()).toBe(sha256(OTHER));
        expect(await push({ overwrite: true })).toEqual(PUSHED);
        expect(tagged()).toBe(DIGEST);
      },
    );

    it("fails if the upload itself gets HTTP 412", async () => {
      registry.override = respondingTo("PUT manifests", { status: 412 });

      await expect(push({})).rejects.toThrow("HTTP 412");
    });
  });

  it.each([400, 404])(
    "retries the manifest PUT once after HTTP %d, in case a blob is not indexed yet",
    async (status) => {
      let puts = 0;
      registry.override = respondingTo("PUT manifests", () =>
        ++puts === 1 ? { status } : null,
      );

      expect(await push({})).toEqual(PUSHED);

      expect(puts).toBe(2);
      expect(events.at(-1)?.kind).toBe("manifest-pushed");
    },
  );

  it("verifies the content of the manifest read back, not its digest header", async () => {
    registry.afterManifest = () => {
      registry.override = () => ({
        status: 200,
        headers: { "docker-content-digest": DIGEST },
        body: OTHER,
      });
    };

    await expect(push({ tag: null })).rejects.toMatchObject({
      code: "digest-mismatch",
      message: expect.stringContaining(sha256(OTHER)) as string,
    });
  });

  it("limits the size of a manifest response", async () => {
    const body = Buffer.alloc(4 * 1024 * 1024 + 1);
    registry.override = () => ({ status: 200, body });

    await expect(push({})).rejects.toMatchObject({ code: "answer-too-large" });
  });

  describe("errors", () => {
    const STEPS = [
      { step: "the tag lookup", requestKind: "GET manifests" },
      { step: "opening an upload", requestKind: "POST uploads" },
      { step: "a blob upload", requestKind: "PUT uploads" },
      { step: "the manifest upload", requestKind: "PUT manifests" },
    ];

    it.each(
      STEPS.flatMap(({ step, requestKind }) =>
        [
          { status: 400, code: "registry-refused" },
          { status: 401, code: "registry-auth-failed" },
          { status: 403, code: "registry-auth-failed" },
          { status: 404, code: "registry-refused" },
          { status: 408, code: "registry-unreachable" },
          { status: 413, code: "registry-refused" },
          { status: 429, code: "registry-unreachable" },
          { status: 500, code: "registry-unreachable" },
          { status: 307, code: "registry-refused" },
        ]
          // A 404 for the tag lookup is normal.
          .filter(
            ({ status }) => status !== 404 || !requestKind.startsWith("GET"),
          )
          .map((row) => ({ step, requestKind, ...row })),
      ),
    )(
      "maps HTTP $status from $step to $code",
      async ({ requestKind, status, code }) => {
        const body = '{"errors":[{"code":"DENIED","message":"no\\nway"}]}';
        registry.override = respondingTo(requestKind, { status, body });

        await expect(push({})).rejects.toMatchObject({
          name: "LoaderError",
          code,
          detail: "DENIED: no way",
          message: expect.stringMatching(
            new RegExp(
              `^${registry.host}/${REPOSITORY}: HTTP ${status}( [A-Za-z ]+)?$`,
              "u",
            ),
          ) as string,
        });
      },
    );

    it.each([
      {
        step: "the tag lookup",
        requestKind: "GET manifests",
        status: 204,
        want: 200,
      },
      {
        step: "opening an upload",
        requestKind: "POST uploads",
        status: 201,
        want: 202,
      },
      {
        step: "a blob upload",
        requestKind: "PUT uploads",
        status: 202,
        want: 201,
      },
      {
        step: "the manifest upload",
        requestKind: "PUT manifests",
        status: 200,
        want: 201,
      },
    ])(
      "refuses the unexpected success status $status from $step",
      async ({ requestKind, status, want }) => {
        registry.override = respondingTo(requestKind, { status });

        await expect(push({})).rejects.toMatchObject({
          code: "answer-invalid",
          message: `${registry.host}/${REPOSITORY}: expected HTTP ${want}, got ${status}`,
        });
      },
    );

    it("quotes neither another host's response nor the upload URL", async () => {
      registry.location = (target) => `${elsewhere.origin}${target}`;
      elsewhere.override = () => ({ status: 403, body: `hush ${STATE}` });

      await expect(push({})).rejects.toMatchObject({
        code: "registry-auth-failed",
        message: `${registry.host}/${REPOSITORY} redirected to ${elsewhere.host}: HTTP 403 Forbidden`,
      });
    });

    it("names the repository when an upload to another host fails", async () => {
      registry.location = (target) => `${elsewhere.origin}${target}`;
      const reason = new LoaderError("tls-failed", "up.test: TLS failed");

      await expect(
        push({}, () => Promise.reject(reason)),
      ).rejects.toMatchObject({
        code: "tls-failed",
        message: `${registry.host}/${REPOSITORY} redirected to up.test: TLS failed`,
      });
    });

    it("reports the registry's error when the module does not match its digest", async () => {
      writeFileSync(path.join(dir, "fn.wasm"), MODULE.toReversed());

      await expect(push({})).rejects.toMatchObject({
        code: "registry-refused",
        message: `${registry.host}/${REPOSITORY}: HTTP 400 Bad Request`,
        detail: "DIGEST_INVALID: said DIGEST_INVALID",
      });

      expect(store.manifests.size).toBe(0);
    });
  });

  it("uses https unless plainHttp is set", async () => {
    const urls: string[] = [];
    const send: Send = ({ url }) => {
      urls.push(url.href);
      return Promise.reject(new Error("stop"));
    };

    const pushing = pushArtifact(
      ARTIFACT,
      { modulePath: "fn.wasm" },
      {
        registry: "reg.test:5000",
        repository: "a/b",
        tag: "v1",
        overwrite: false,
        givenAnnotations: new Map(),
      },
      {
        send,
        sendElsewhere: send,
        retry: RETRY,
        errorTextOf,
        plainHttp: false,
        onProgress: () => undefined,
      },
      SCOPE,
    );

    await expect(pushing).rejects.toThrow("stop");
    expect(urls).toEqual(["https://reg.test:5000/v2/a/b/manifests/v1"]);
  });
});

function push(target: Partial<PushTarget>, sendElsewhere: Send = sendInScope) {
  return pushArtifact(
    ARTIFACT,
    { modulePath: path.join(dir, "fn.wasm") },
    {
      registry: registry.host,
      repository: REPOSITORY,
      tag: "v1",
      overwrite: false,
      givenAnnotations: new Map(),
      ...target,
    },
    {
      // Retry requests in the same way as the publisher's `send`.
      send: withRetries(
        (request, scope) =>
          sendInScope(
            {
              ...request,
              headers: { ...request.headers, authorization: TOKEN },
            },
            scope,
          ),
        RETRY,
      ),
      sendElsewhere,
      retry: RETRY,
      errorTextOf,
      plainHttp: true,
      onProgress: (event) => events.push(event),
    },
    SCOPE,
  );
}

function sendInScope(...[request, scope]: Parameters<Send>) {
  expect(scope).toBe(SCOPE);
  return nodeSend(request, scope);
}

/** The blob PUT requests that a server received. */
function puts({ received }: PushRegistry): Received[] {
  return received.filter((request) => kindOf(request) === "PUT uploads");
}

function authorization({ headers }: Received): string | null {
  return headers.authorization ?? null;
}

function respondingTo(
  requestKind: string,
  reply: Reply | (() => Reply | null),
) {
  return (request: Received) => {
    if (kindOf(request) !== requestKind) return null;
    return typeof reply === "function" ? reply() : reply;
  };
}

function kindOf({ method, target }: Received): string {
  const kind = /(?:blobs\/(uploads)|(manifests))\//u.exec(target);
  return `${method} ${kind?.[1] ?? kind?.[2] ?? ""}`;
}

function withoutUploadId(line: string): string {
  return line.replace(/ .*\/blobs\/uploads\/.*$/u, " uploads");
}

function errorTextOf(_: unknown, start: Uint8Array): string {
  return registryErrorText(start);
}
