import {
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";

import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { LoaderError } from "../../../src/loader/error.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { createNetwork } from "../../../src/loader/transport/network.js";
import { createRegistry } from "../../../src/loader/oci/registry.js";
import type { Trust } from "../../../src/loader/signatures/evidence.js";
import { createSignatures } from "../../../src/loader/signatures/signatures.js";
import { createSignatureStore } from "../../../src/loader/store/signature-store.js";
import { readProxies } from "../../../src/util/proxies.js";
import type { SignatureRequirement } from "../../../src/common/ports.js";
import type { ScriptedResponse } from "../../support/harness/registry/registry-exchange.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { openScope, pinned } from "../loading.js";
import { createRig, type Rig } from "../pulling.js";
import { manualClock, recordingLogger } from "../store/fixtures.js";
import {
  attach,
  attachAnnotated,
  listReferrers,
  MODULE,
  REPOSITORY,
  tagReferrers,
  tagSignatures,
} from "./signed-module.js";
import {
  bundleOf,
  envelopeOf,
  newKey,
  signedBundle,
  signedPayload,
  statementFor,
  trustIn,
} from "./signing.js";
import { createTestVerifier } from "./keyless-thread.js";
import { startSigstore, withEndlessCertificate } from "./sigstore.js";
import { tenantScope } from "../../support/engine.js";
import { sha256 } from "../../support/digest.js";

const SIGNATURE = "https://sigstore.dev/cosign/sign/v1";
const PROVENANCE = "https://slsa.dev/provenance/v1";
const LIST = `/v2/${REPOSITORY}/referrers/${MODULE}`;
const DAY_MS = 86_400_000;
const ours = newKey();
const untrusted = newKey();
const good = signedBundle(MODULE, ours);
const foreign = signedBundle(MODULE, untrusted);

const IN_BUNDLE = { good: "a bundle that refers to the module" };
const UNDER_SIG_TAG = { good: "the .sig tag" };
const FROM_MEMORY = { good: "memory" };
const FROM_DISK = { good: "the cache directory" };
const MISSING = {
  code: "signature-missing",
  message:
    "it carries no cosign signature (neither a Sigstore bundle among its referrers nor a .sig tag): sign it with `cosign sign`, or if it is a copy, copy it again with its signatures (`oras cp -r`)",
};
const UNTRUSTED = {
  code: "signature-invalid",
  message: expect.stringMatching(
    /^no valid cosign signature: [^;]* the configured keys$/u,
  ) as string,
};

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

describe("loader/signatures: finds a valid signature", () => {
  it.each<{ name: string; publish: () => void; verdict: object }>([
    {
      name: "on the second page of referrers",
      publish() {
        const next = `${LIST}?last=x&n=1`;
        listReferrers(
          registry,
          {
            referrers: [attestation(0)],
            link: `<${next}>; rel="next"`,
          },
          { at: next, referrers: [attach(registry, good)] },
        );
      },
      verdict: IN_BUNDLE,
    },
    {
      name: "under the referrers tag, listed with the empty artifact type",
      publish() {
        const artifactType = "application/vnd.oci.empty.v1+json";
        tagReferrers(registry, { ...attach(registry, good), artifactType });
      },
      verdict: IN_BUNDLE,
    },
    {
      name: "under a .sig tag",
      publish: () => tagSignatures(registry, signedPayload(MODULE, ours)),
      verdict: UNDER_SIG_TAG,
    },
    {
      name: "under a .sig tag, after untrusted signatures",
      publish() {
        const others = [untrusted, untrusted, ours].map((key) =>
          signedPayload(MODULE, key),
        );
        tagSignatures(registry, ...others);
      },
      verdict: UNDER_SIG_TAG,
    },
    {
      name: "after 100 attestations, malformed bundles and untrusted signatures",
      publish() {
        const others = Array.from({ length: 98 }, (_, at) => attestation(at));
        const broken = attach(registry, { text: "{" });
        const referrers = [...others, broken, attach(registry, foreign)];
        listReferrers(registry, {
          referrers: [...referrers, attach(registry, good)],
        });
      },
      verdict: IN_BUNDLE,
    },
    {
      name: "whose annotation specifies another predicate type",
      publish() {
        const referrers = [attach(registry, good, PROVENANCE)];
        listReferrers(registry, { referrers });
      },
      verdict: IN_BUNDLE,
    },
    {
      name: "under a .sig tag when the referrers API denies access",
      publish() {
        tagSignatures(registry, signedPayload(MODULE, ours));
        respondWith({ status: 401 }, "/referrers/");
      },
      verdict: UNDER_SIG_TAG,
    },
  ])("$name", async ({ publish, verdict }) => {
    publish();

    expect(await createChecks().verdict()).toEqual(verdict);
  });

  it("among 200 other referrers, by reading the one annotated as a signature first", async () => {
    const others = Array.from({ length: 200 }, (_, at) => attestation(at));
    const referrers = [...others, attach(registry, good, SIGNATURE)];
    listReferrers(registry, { referrers });

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
    expect(registry.requests).toHaveLength(3);
  });

  it("in the upstream registry when the mirror has none", async () => {
    const mirror = await rig.registry();
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const registries = [mirror, registry];

    expect(await createChecks().verdict({ registries })).toEqual(IN_BUNDLE);
    expect(mirror.requests.length).toBeGreaterThan(0);
  });

  it("only in a blob that matches its digest", async () => {
    tagReferrers(registry, attach(registry, foreign));
    respondWith({ status: 200, body: good.text }, "/blobs/");

    expect((await createChecks().verdict()).message).toContain(
      "its bundle cannot be read",
    );
  });
});

describe("loader/signatures: refuses a module", () => {
  it("that has no signature", async () => {
    expect(await createChecks().verdict()).toEqual(MISSING);
  });

  it("whose only attestation is annotated as a signature", async () => {
    const { text } = attestationBy(PROVENANCE);
    const referrers = [attach(registry, { text }, SIGNATURE)];
    listReferrers(registry, { referrers });

    expect(await createChecks().verdict()).toEqual({
      code: "signature-invalid",
      message: `no valid cosign signature: signed statement's predicate type is "${PROVENANCE}", not ${SIGNATURE}`,
    });
  });

  it("with invalid signatures, and reports at most five distinct reasons", async () => {
    const broken = [{ text: "{" }, { text: "[" }];
    const others = [1, 2, 3, 4].map((n) => attestationBy(`type ${n}`));
    const bundles = [foreign, ...broken, foreign, ...others];
    listReferrers(registry, {
      referrers: bundles.map((bundle) => attach(registry, bundle)),
    });

    const verdict = await createChecks().verdict();

    const types = [1, 2, 3].map(
      (n) =>
        `signed statement's predicate type is "type ${n}", not ${SIGNATURE}`,
    );
    const reasons = [
      "signature does not verify with the configured keys",
      "its bundle cannot be read",
      ...types,
    ];
    expect(verdict).toEqual({
      code: "signature-invalid",
      message: `no valid cosign signature: ${reasons.join("; ")}`,
    });
  });

  it.each([400, 405, 501])(
    "with signature-missing when the referrers API returns %i",
    async (status) => {
      respondWith({ status }, "/referrers/");

      expect(await createChecks().verdict()).toEqual(MISSING);
    },
  );

  it.each<{
    name: string;
    fail: () => unknown;
    want: string;
    responseTimeoutMs?: number;
  }>([
    {
      name: "401",
      fail: () => respondWith({ status: 401 }),
      want: "the registry requires authentication",
    },
    {
      name: "403",
      fail: () => respondWith({ status: 403 }),
      want: "HTTP 403 Forbidden",
    },
    {
      name: "429",
      fail: () => respondWith({ status: 429 }),
      want: "HTTP 429 Too Many Requests",
    },
    {
      name: "500",
      fail: () => respondWith({ status: 500, headers: { "retry-after": 61 } }),
      want: "HTTP 500 Internal Server Error",
    },
    {
      name: "a refused connection",
      fail: () => registry.stop(),
      want: "connection refused (ECONNREFUSED)",
    },
    {
      name: "no response",
      fail: () => registry.intercept(() => "hang"),
      want: "no response in time",
      responseTimeoutMs: 100,
    },
  ])(
    "with signature-unchecked when the registry fails with $name",
    async (row) => {
      await row.fail();
      const checks = createChecks(trustIn(ours), row.responseTimeoutMs);

      expect(await checks.verdict()).toEqual({
        code: "signature-unchecked",
        message: expect.stringContaining(
          `its signature could not be checked: ${registry.authority}: ${row.want}`,
        ) as string,
      });
    },
  );

  it("with the highest-priority error from two repositories: signature-unchecked, then signature-invalid, then signature-missing", async () => {
    const mirror = await rig.registry();
    const registries = [mirror, registry];
    listReferrers(registry, { referrers: [attach(registry, foreign)] });

    expect(await createChecks().verdict({ registries })).toEqual(UNTRUSTED);
    mirror.intercept(() => ({ status: 403 }));
    expect(await createChecks().verdict({ registries })).toMatchObject({
      code: "signature-unchecked",
    });
  });
});

describe("loader/signatures: a module with years of attestations or signatures", () => {
  const times = <T>(length: number, create: (at: number) => T) =>
    Array.from({ length }, (_, at) => create(at));
  const scan = attestationBy(PROVENANCE).text;
  const nightly = (nights: number, label = PROVENANCE) =>
    times(nights, (night) =>
      attachAnnotated(registry, scan + " ".repeat(night), label),
    );
  /** As `cosign attest --signing-config` of cosign 3.0.4 writes them. */
  const mislabelled = (nights: number) => nightly(nights, SIGNATURE);
  const signature = () => attachAnnotated(registry, good.text, SIGNATURE);
  /** The annotations that a registry or ORAS copies into the list. */
  const listedAs = (predicateType: string) => (referrer) => ({
    ...referrer,
    annotations: {
      "dev.sigstore.bundle.content": "dsse-envelope",
      "dev.sigstore.bundle.predicateType": predicateType,
      "org.opencontainers.image.created": "2027-01-01T00:00:00Z",
    },
  });
  const annotatedList = (nights: number) => [
    ...nightly(nights).map(listedAs(PROVENANCE)),
    listedAs(SIGNATURE)(signature()),
  ];

  function listInPages(referrers, size: number): void {
    const count = Math.ceil(referrers.length / size);
    const urlOf = (page: number) => (page === 0 ? LIST : `${LIST}?p=${page}`);
    const pages = times(count, (page) => ({
      at: urlOf(page),
      referrers: referrers.slice(page * size, (page + 1) * size),
      link: page + 1 < count ? `<${urlOf(page + 1)}>; rel="next"` : undefined,
    }));
    listReferrers(registry, ...pages);
  }

  it("is accepted from a referrers tag without annotations, and only the first attestations are downloaded", async () => {
    tagReferrers(registry, ...nightly(1_023), signature());

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
    expect(requestPaths("/blobs/")).toHaveLength(102);
  });

  it("is accepted from a referrers tag with annotations, which is larger than an OCI manifest may be", async () => {
    tagReferrers(registry, ...annotatedList(1_500));

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
    expect(registry.requests).toHaveLength(4);
  });

  it("is accepted from a referrers API with 20 entries on a page", async () => {
    listInPages(annotatedList(1_000), 20);

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
  });

  it("is accepted without the further pages if the first one lists its signature", async () => {
    listInPages(annotatedList(40).toReversed(), 20);

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
    expect(requestPaths("/referrers/")).toHaveLength(1);
  });

  it("is accepted if its signature's OCI manifest specifies another predicate type", async () => {
    tagReferrers(registry, attachAnnotated(registry, good.text, PROVENANCE));

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
  });

  it.each([
    { name: "attestations", others: () => nightly(500) },
    {
      name: "attestations that are labelled as signatures",
      others: () => mislabelled(300),
    },
    {
      name: "signatures by a withdrawn key",
      others: () =>
        times(300, (at) =>
          attach(registry, { text: foreign.text + " ".repeat(at) }),
        ),
    },
  ])(
    "is accepted by a later lookup, if one has no time for all of its $name",
    async ({ others }) => {
      tagReferrers(registry, ...others(), signature());
      const checks = createChecks();
      registry.intercept(() => {
        checks.clock.advance(125);
        return "pass";
      });

      expect(await checks.verdict()).toEqual({
        code: "signature-unchecked",
        message: expect.stringMatching(
          /several calls .* delete its old attestations$/u,
        ),
      });
      checks.clock.advance(5_000);
      expect(await checks.verdict()).toEqual(IN_BUNDLE);
    },
  );

  it("is accepted once the key of a rejected signature is trusted", async () => {
    tagReferrers(registry, ...nightly(200), attach(registry, foreign));
    const checks = createChecks();
    expect((await checks.verdict()).code).toBe("signature-invalid");

    checks.trust(trustIn(untrusted));

    expect(await checks.verdict()).toEqual(IN_BUNDLE);
  });

  it("is accepted from a .sig tag before most of its referrers are read", async () => {
    tagReferrers(registry, ...mislabelled(500));
    tagSignatures(registry, signedPayload(MODULE, ours));

    expect(await createChecks().verdict()).toEqual(UNDER_SIG_TAG);
    expect(requestPaths("/manifests/sha256:")).toHaveLength(101);
  });

  it.each([
    { name: "last, after a key rotation", isLast: true, isKeyless: false },
    { name: "first, before keyless ones", isLast: false, isKeyless: true },
  ])(
    "is accepted from a .sig tag of 1,000 layers if the valid one is $name",
    async ({ isKeyless, isLast }) => {
      const other = { ...signedPayload(MODULE, untrusted), isKeyless };
      const layers = [...times(999, () => other), signedPayload(MODULE, ours)];
      tagSignatures(registry, ...(isLast ? layers : layers.toReversed()));

      expect(await createChecks().verdict()).toEqual(UNDER_SIG_TAG);
      expect(requestPaths("/blobs/")).toHaveLength(1);
    },
  );

  it("is refused above the limit on referrers, with the remedy and the same message each time", async () => {
    const others = [1, 2, 3, 4, 5].map((n) =>
      attach(registry, attestationBy(`type ${n}`)),
    );
    tagReferrers(registry, ...others, ...nightly(1_200), signature());
    const checks = createChecks();

    const first = await checks.verdict();
    checks.clock.advance(5_000);

    expect(first.code).toBe("signature-invalid");
    expect(first.message).toMatch(
      /; only its first 1024 referrers were checked: delete its old attestations$/u,
    );
    const requested = registry.requests.length;
    expect(await checks.verdict()).toEqual(first);
    // The two lists and the .sig tag.
    expect(registry.requests).toHaveLength(requested + 3);
  });

  it("is refused above the limit on a .sig tag, with the remedy", async () => {
    const other = signedPayload(MODULE, untrusted);
    tagSignatures(
      registry,
      signedPayload(MODULE, ours),
      ...times(1_024, () => other),
    );

    expect((await createChecks().verdict()).message).toMatch(
      /1024 signatures of its \.sig tag .*: delete that tag, and sign again$/u,
    );
  });

  it.each([
    {
      name: "pages",
      publish: () => listInPages(annotatedList(200), 1),
      limit: "200 pages",
    },
    {
      name: "bytes",
      publish: () => tagReferrers(registry, ...annotatedList(3_000)),
      limit: "1048576 bytes",
    },
  ])(
    "is refused above the limit on a list's $name, with the remedy",
    async ({ limit, publish }) => {
      publish();

      const { message } = await createChecks().verdict();

      expect(message).toContain(limit);
      expect(message).toMatch(/: delete its old attestations$/u);
    },
  );

  it("is refused above the size limit of a .sig tag, with the remedy", async () => {
    const keyless = { ...signedPayload(MODULE, untrusted), isKeyless: true };
    tagSignatures(registry, ...times(1_200, () => keyless));

    expect((await createChecks().verdict()).message).toMatch(
      /4194304 bytes: delete that tag, and sign again$/u,
    );
  });

  it("does not use up a rate limit", async () => {
    tagReferrers(registry, ...nightly(1_000), signature());
    respondWith({ status: 429 }, "/manifests/sha256:");

    expect((await createChecks().verdict()).message).toContain("HTTP 429");
    expect(registry.requests.length).toBeLessThan(250);
  });
});

describe("loader/signatures: referrers pagination", () => {
  const next = `${LIST}?n=1`;

  it.each<{ name: string; target: (other: ScriptedRegistry) => string }>([
    { name: "another server", target: ({ url }) => `${url}${next}` },
    {
      name: "another repository",
      target: () => next.replace(REPOSITORY, "a/c"),
    },
    {
      name: "another module",
      target: () => next.replace(MODULE, sha256("another module")),
    },
  ])("does not follow a next link to $name", async ({ target }) => {
    const other = await rig.registry();
    listReferrers(
      registry,
      { referrers: [], link: `<${target(other)}>; rel="next"` },
      // The link's path must not be requested from the original repository either.
      { at: next, referrers: [attach(registry, good)] },
    );

    expect(await createChecks().verdict()).toEqual(MISSING);
    expect(other.requests).toEqual([]);
    expect(requestPaths("/referrers/")).toEqual([LIST]);
  });

  it("follows only the link with rel=next", async () => {
    const link = `<${LIST}>; rel="first", <${next}>; title="a"; rel="next"`;
    listReferrers(
      registry,
      { referrers: [], link },
      { at: next, referrers: [attach(registry, good)] },
    );

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
  });

  it("reads a referrer once, even if repeated pages and the referrers tag list it", async () => {
    const referrers = [attach(registry, foreign)];
    tagReferrers(registry, ...referrers);
    listReferrers(registry, { referrers, link: `<${LIST}>; rel="next"` });

    expect(await createChecks().verdict()).toEqual(UNTRUSTED);
    expect(requestPaths("/blobs/")).toHaveLength(1);
  });
});

describe("loader/signatures: in-memory cache", () => {
  it("caches a refusal for five seconds", async () => {
    const checks = createChecks();
    expect(await checks.verdict()).toEqual(MISSING);
    const requested = registry.requests.length;
    listReferrers(registry, { referrers: [attach(registry, good)] });

    checks.clock.advance(4_999);
    expect(await checks.verdict()).toEqual(MISSING);
    expect(registry.requests).toHaveLength(requested);
    checks.clock.advance(1);
    expect(await checks.verdict()).toEqual(IN_BUNDLE);
  });

  it("shares one lookup between concurrent checks", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const { verdict } = createChecks();

    const verdicts = await Promise.all([verdict(), verdict(), verdict()]);

    expect(verdicts).toEqual([IN_BUNDLE, IN_BUNDLE, IN_BUNDLE]);
    expect(registry.requests).toHaveLength(3);
  });

  it("runs two lookups of a tenant at a time, without delaying another tenant's", async () => {
    const { verdict } = createChecks();
    const hanging = await rig.registry();
    hanging.intercept(() => "hang");
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const lookUp = (tenant: string, location: string, from: ScriptedRegistry) =>
      verdict({
        scope: tenantScope(tenant),
        demand: { location },
        registries: [from],
      });

    const waiting = ["a", "b", "c", "d"].map((name) =>
      lookUp("one", name, hanging),
    );
    await expect.poll(() => hanging.requests.length).toBe(2);

    expect(await lookUp("other", "e", registry)).toEqual(IN_BUNDLE);
    expect(hanging.requests).toHaveLength(2);
    await hanging.stop();
    for (const { code } of await Promise.all(waiting))
      expect(code).toBe("signature-unchecked");
  });

  it("does not count a lookup's queue time against its time limit", async () => {
    const { clock, verdict } = createChecks(trustIn(ours), DAY_MS);
    const hanging = await rig.registry();
    hanging.intercept(() => "hang");
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const lookUp = (tenant: string, location: string, from = hanging) =>
      verdict({
        scope: tenantScope(tenant),
        demand: { location },
        registries: [from],
      });
    const others = [lookUp("one", "a"), lookUp("one", "b")];
    await expect.poll(() => hanging.requests.length).toBe(2);
    const queued = lookUp("one", "c", registry);
    // When this later lookup reaches its registry, the one before it is in the queue.
    others.push(lookUp("other", "d"));
    await expect.poll(() => hanging.requests.length).toBe(3);

    clock.advance(DAY_MS);
    await hanging.stop();

    expect(await queued).toEqual(IN_BUNDLE);
    await Promise.all(others);
  });

  it("accepts a verified module without the registry or the cache directory", async () => {
    tagSignatures(registry, signedPayload(MODULE, ours));
    const checks = createChecks();
    expect(await checks.verdict()).toEqual(UNDER_SIG_TAG);
    await registry.stop();
    writeFileSync(recordFile(), "");

    expect(await checks.verdict()).toEqual(FROM_MEMORY);
  });

  it.each<{ name: string; change: (checks: Checks) => CheckOptions }>([
    {
      name: "the trust material",
      change({ trust }) {
        trust(trustIn(untrusted, ours));
        return {};
      },
    },
    { name: "the requirement", change: () => ({ demand: { key: "another" } }) },
  ])(
    "verifies the stored signature again when $name changes",
    async ({ change }) => {
      listReferrers(registry, { referrers: [attach(registry, good)] });
      const checks = createChecks();
      await checks.verdict();
      const requested = registry.requests.length;

      const options = change(checks);

      expect(await checks.verdict(options)).toEqual(FROM_DISK);
      expect(await checks.verdict(options)).toEqual(FROM_MEMORY);
      expect(registry.requests).toHaveLength(requested);
    },
  );

  it("marks a signature's record as used, and stores it again after its eviction", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const checks = createChecks();
    await checks.verdict();
    const file = recordFile();

    checks.clock.advance(600_000);
    expect(await checks.verdict()).toEqual(FROM_MEMORY);
    await expect
      .poll(() => Math.round(statSync(file).mtimeMs))
      .toBe(checks.clock.nowMs());

    checks.clock.advance(DAY_MS);
    rmSync(file);
    await checks.verdict();
    expect(statSync(file).isFile()).toBe(true);
  });

  it("refuses a module after its key is no longer trusted", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const checks = createChecks();
    await checks.verdict();

    checks.trust(trustIn(untrusted));

    expect(await checks.verdict()).toEqual(UNTRUSTED);
  });
});

describe("loader/signatures: a signature stored in the cache directory", () => {
  beforeEach(async () => {
    const signed = await rig.registry();
    tagSignatures(signed, signedPayload(MODULE, ours));
    await createChecks().verdict({ registries: [signed] });
  });

  it("is accepted after a restart, without the registry", async () => {
    await registry.stop();

    expect(await createChecks().verdict()).toEqual(FROM_DISK);
  });

  it.each<{ name: string; tamper: (kept: string) => string }>([
    {
      name: "was edited to name this module instead of another",
      tamper() {
        const another = sha256("another module");
        const signatures = [signedPayload(another, ours)];
        return JSON.stringify({ signatures }).replace(another, MODULE);
      },
    },
    {
      name: "was made with an untrusted key",
      tamper: () => JSON.stringify({ signatures: [foreign] }),
    },
    {
      name: "is a valid signature of another module",
      tamper() {
        const another = signedBundle(sha256("another module"), ours);
        return JSON.stringify({ signatures: [another] });
      },
    },
    {
      name: "is a forged verification result",
      tamper: () =>
        JSON.stringify({
          signatures: [{ kind: "by-key", fingerprint: ours.fingerprint }],
        }),
    },
    { name: "is truncated", tamper: (kept) => kept.slice(0, -1) },
  ])("is ignored when it $name", async ({ tamper }) => {
    const kept = readFileSync(recordFile(), "utf8");
    const tampered = tamper(kept);
    writeFileSync(recordFile(), tampered);

    expect(tampered).not.toBe(kept);
    expect(await createChecks().verdict()).toEqual(MISSING);
  });
});

describe("loader/signatures: signatures are scoped to a repository", () => {
  const copy = { demand: { location: "registry.example.test/acme/copy" } };

  it("refuses an unsigned copy after the signed original ran, also after a restart", async () => {
    const signed = await rig.registry();
    tagSignatures(signed, signedPayload(MODULE, ours));
    const checks = createChecks();

    expect(await checks.verdict({ registries: [signed] })).toEqual(
      UNDER_SIG_TAG,
    );

    expect(await checks.verdict(copy)).toEqual(MISSING);
    expect(await createChecks().verdict(copy)).toEqual(MISSING);
  });
});

describe("loader/signatures: a legacy record keyed only by digest", () => {
  const UNCHECKED = { code: "signature-unchecked" };
  let isDown: boolean;

  beforeEach(() => {
    isDown = false;
    registry.intercept(() =>
      isDown ? { status: 503, headers: { "retry-after": 61 } } : "pass",
    );
    mkdirSync(path.dirname(recordFile()), { recursive: true });
    writeFileSync(recordFile(MODULE), JSON.stringify({ signatures: [good] }));
  });

  it("is accepted during an outage, and cached for five minutes", async () => {
    const checks = createChecks();
    isDown = true;
    expect(await checks.verdict()).toEqual(FROM_DISK);
    isDown = false;

    checks.clock.advance(299_999);
    expect(await checks.verdict()).toEqual(FROM_MEMORY);
    checks.clock.advance(1);
    expect(await checks.verdict()).toEqual(MISSING);
  });

  it("is verified against the current keys", async () => {
    isDown = true;

    expect(await createChecks(trustIn(untrusted)).verdict()).toMatchObject(
      UNCHECKED,
    );
  });

  it("is not accepted when the registry refuses the credential", async () => {
    respondWith({ status: 401 });

    expect(await createChecks().verdict()).toMatchObject(UNCHECKED);
  });

  it("is never accepted again once the repository was found to have no signature", async () => {
    expect(await createChecks().verdict()).toEqual(MISSING);
    isDown = true;

    expect(await createChecks().verdict()).toMatchObject(UNCHECKED);
  });

  it("is never accepted again if that response arrives after its caller has left", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    registry.intercept(() => {
      scope.cancel();
      return "pass";
    });

    await createChecks().verdict({ scope });
    await expect.poll(() => existsSync(recordFile())).toBe(true);
    isDown = true;

    expect(await createChecks().verdict()).toMatchObject(UNCHECKED);
  });

  it("is accepted when a maintenance page replaces the signature's blob", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    registry.intercept(({ path: requested }) =>
      requested === "/v2/" || requested.includes("/blobs/")
        ? { status: 200, body: "<html>" }
        : "pass",
    );

    expect(await createChecks().verdict()).toEqual(FROM_DISK);
  });

  it("is migrated to the per-repository format by the next verification, and left in place for a rollback", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);

    const [migrated, legacy] = [recordFile(), recordFile(MODULE)].map((file) =>
      JSON.parse(readFileSync(file, "utf8")),
    );
    expect(migrated).toEqual(legacy);
  });
});

describe("loader/signatures: a keyless signature", () => {
  it("is accepted if the requirement trusts its signer, and otherwise refused with the signer's identity", async () => {
    const issuer = "https://token.example.test";
    const identity = "https://git.example.test/acme/fn@refs/heads/main";
    const sigstore = await startSigstore();
    const signed = await sigstore.sign(statementFor(MODULE), {
      issuer,
      identity,
    });
    const referrers = [attach(registry, { text: JSON.stringify(signed) })];
    listReferrers(registry, { referrers });
    const root = JSON.stringify(sigstore.trustedRoot);
    const checks = createChecks({ key: "", keys: null, root });
    const trusts: SignatureRequirement["trusts"] = (signer) =>
      Promise.resolve(signer.issuer === issuer && signer.identity === identity);

    expect(await checks.verdict()).toEqual({
      code: "signature-invalid",
      message: `no valid cosign signature: keyless signature by ${identity} (issuer ${issuer}) is not trusted for registry.example.test/acme/fn: no trustSigner rule in the operator policy permits it`,
    });
    expect(
      await checks.verdict({ demand: { key: "another", trusts } }),
    ).toEqual(IN_BUNDLE);

    // An error of the policy engine is no reason to try the next repository.
    const failsOnce = vi.fn(trusts).mockRejectedValueOnce(new Error("crash"));
    const demand = { key: "third", location: "other", trusts: failsOnce };
    await expect(
      checks.verdict({ demand, registries: [registry, registry] }),
    ).rejects.toThrow("crash");
  });

  describe("that exceeds its CPU limit", () => {
    const demand = { trusts: () => Promise.resolve(true) };
    const UNFINISHED = {
      code: "signature-unchecked",
      message:
        "its signature could not be checked: a keyless signature was not verified in time: it is malformed, or the runtime is busy",
    };
    const OVERRUN = { kind: "unfinished", detail: "", hasRun: true };
    const NO_TURN = { ...OVERRUN, hasRun: false };
    let valid: string;
    let forged: string;
    let checks: Checks;

    beforeEach(async () => {
      const sigstore = await startSigstore();
      const signer = { issuer: "https://a.test", identity: "https://b.test" };
      const bundle = await sigstore.sign(statementFor(MODULE), signer);
      valid = JSON.stringify(bundle);
      forged = JSON.stringify(withEndlessCertificate(bundle));
      const root = JSON.stringify(sigstore.trustedRoot);
      checks = createChecks({ key: "", keys: null, root });
    });

    const publish = (...texts: string[]) =>
      listReferrers(registry, {
        referrers: texts.map((text) => attach(registry, { text })),
      });
    const attempts = () =>
      checks.verify.mock.calls.map(
        ([{ bundle }, limitMs]) =>
          `${bundle === valid ? "valid" : "forged"} ${limitMs}`,
      );

    it("is one of at most 101 that a lookup sends to the thread", async () => {
      publish(
        ...Array.from({ length: 150 }, (_, at) => forged + " ".repeat(at)),
      );
      checks.verify.mockResolvedValue({ kind: "invalid", reason: "forged" });

      expect((await checks.verdict({ demand })).message).toMatch(
        /forged; only its first 101 keyless signatures were checked: delete /u,
      );
      expect(checks.verify).toHaveBeenCalledTimes(101);
    });

    it("is refused as a transient failure, after a second attempt", async () => {
      publish(forged);

      expect(await checks.verdict({ demand })).toEqual(UNFINISHED);
      expect(attempts()).toEqual(["forged 250", "forged 2000"]);
    });

    it("is tried after a valid one that has exceeded its limit less often", async () => {
      publish(forged, valid);
      // On a busy machine, both exceed the first limit, and the forged one uses up the rest of the time.
      for (const result of [OVERRUN, OVERRUN, OVERRUN, NO_TURN])
        checks.verify.mockResolvedValueOnce(result);
      expect(await checks.verdict({ demand })).toEqual(UNFINISHED);

      checks.verify.mockClear();
      const copy = { ...demand, location: "registry.example.test/acme/copy" };
      expect(await checks.verdict({ demand: copy })).toEqual(IN_BUNDLE);
      expect(attempts()).toEqual(["valid 2000"]);
    });

    it("does not hide a valid one, and is tried last from then on", async () => {
      publish(forged, valid);

      expect(await checks.verdict({ demand })).toEqual(IN_BUNDLE);
      expect(attempts().slice(0, 2)).toEqual(["forged 250", "valid 250"]);

      checks.verify.mockClear();
      const copy = { ...demand, location: "registry.example.test/acme/copy" };
      expect(await checks.verdict({ demand: copy })).toEqual(IN_BUNDLE);
      expect(attempts()).not.toContain("forged 250");
    });

    it("is accepted by a later call if only a busy machine slowed it down", async () => {
      publish(valid);
      checks.verify
        .mockResolvedValueOnce(OVERRUN)
        .mockResolvedValueOnce(OVERRUN);

      expect(await checks.verdict({ demand })).toEqual(UNFINISHED);
      checks.clock.advance(5_000);
      expect(await checks.verdict({ demand })).toEqual(IN_BUNDLE);
    });

    it("is not tried last if it only waited for a turn", async () => {
      publish(valid);
      checks.verify
        .mockResolvedValueOnce(NO_TURN)
        .mockResolvedValueOnce(NO_TURN);
      expect(await checks.verdict({ demand })).toEqual(UNFINISHED);

      checks.verify.mockClear();
      checks.clock.advance(5_000);
      expect(await checks.verdict({ demand })).toEqual(IN_BUNDLE);
      expect(attempts()[0]).toBe("valid 250");
    });

    it("is named as the cause, instead of the registry, if it uses up the lookup's time", async () => {
      publish(forged);
      checks.verify.mockImplementationOnce(() => {
        checks.clock.advance(120_000);
        return Promise.resolve(OVERRUN);
      });

      expect(await checks.verdict({ demand })).toEqual(UNFINISHED);
    });
  });
});

/** Overrides for one call of {@link Checks}. */
interface CheckOptions {
  readonly scope?: ReturnType<typeof openScope>;
  readonly demand?: Partial<SignatureRequirement>;
  /** Default: the test's registry. */
  readonly registries?: readonly ScriptedRegistry[];
}

type Checks = ReturnType<typeof createChecks>;

/**
 * Creates a signature checker on the shared cache directory. A second one simulates a restart.
 * @param responseTimeoutMs how long a registry may take to start responding
 */
function createChecks(
  trusted: Trust = trustIn(ours),
  responseTimeoutMs = 5_000,
) {
  let current = trusted;
  const clock = manualClock();
  const { logger, lines } = recordingLogger();
  const network = createNetwork(
    {
      insecureHosts: [],
      registryCas: new Map(),
      tokenServers: new Map(),
      credentialFiles: [],
      proxies: readProxies({}),
      timeouts: { budgetMs: responseTimeoutMs },
    },
    clock,
  );
  onTestFinished(() => network.close());
  const keyless = createTestVerifier(clock);
  const verify = vi.fn(keyless.verify);
  const signatures = createSignatures({
    keyless: { verify },
    trust: { current: () => current },
    registry: createRegistry(
      network.authorizer,
      network.isPlainHttp,
      network.sendWithRedirects,
    ),
    store: createSignatureStore(rig.cacheDir, clock, logger),
    clock,
    logger,
  });
  return {
    clock,
    verify,
    trust(next: Trust) {
      current = next;
    },
    /** Returns where a valid signature was found, or the error. */
    async verdict({
      demand,
      registries = [registry],
      scope = openScope(),
    }: CheckOptions = {}) {
      const before = lines.length;
      const pullers = registries.map(({ authority }) => {
        const { ref: at } = pinned(`${authority}/${REPOSITORY}`, MODULE);
        const puller = { at, credential: null, identity: "anonymous" };
        return () => Promise.resolve(puller);
      });
      const requirement = {
        key: "",
        location: "registry.example.test/acme/fn",
        trusts: () => Promise.resolve(false),
        ...demand,
      };
      try {
        await signatures.check(MODULE, pullers, requirement, scope);
      } catch (thrown) {
        if (!(thrown instanceof LoaderError)) throw thrown;
        return { code: thrown.code, message: thrown.message };
      }
      return { good: lines[before]?.fields["where"] ?? "memory" };
    },
  };
}

function recordFile(
  key = sha256(`registry.example.test/acme/fn@${MODULE}`),
): string {
  const hex = key.slice("sha256:".length);
  return path.join(rig.cacheDir, "signatures", `${hex}.json`);
}

/** A bundle signed by the trusted key, with a predicate type other than a signature. */
function attestationBy(predicateType: string) {
  const statement = statementFor(MODULE, predicateType);
  return { text: bundleOf(envelopeOf(statement, ours)) };
}

/** Attaches a distinct attestation to the module. */
function attestation(at: number) {
  const text = `${attestationBy(PROVENANCE).text}${" ".repeat(at)}`;
  return attach(registry, { text });
}

/** The paths of registry requests that contain `part`. */
function requestPaths(part: string): readonly string[] {
  return registry.requests
    .map((request) => request.path)
    .filter((requested) => requested.includes(part));
}

function respondWith(reaction: ScriptedResponse, where = "/v2/"): void {
  registry.intercept(({ path: requested }) =>
    requested.includes(where) ? reaction : "pass",
  );
}

describe("loader/signatures: a signature of a reusable workflow", () => {
  const issuer = "https://token.actions.githubusercontent.com";
  const workflowOf = (repository: string) =>
    `https://github.com/${repository}/.github/workflows/release.yml@refs/tags/v1`;
  const SIGNING = workflowOf("acme/workflows");
  const extension = (id: number, value: string) => ({
    oid: `1.3.6.1.4.1.57264.1.${id}`,
    value,
    legacy: id < 8,
  });
  const calledBy = (repository: string) => [
    extension(12, `https://github.com/${repository}`),
    extension(18, workflowOf(repository)),
  ];

  /** Returns a function that checks the signature under a policy that trusts the given identities. */
  async function signedWith(extensions, identity = SIGNING) {
    const sigstore = await startSigstore();
    const signed = await sigstore.sign(
      statementFor(MODULE),
      { issuer, identity },
      { extensions },
    );
    listReferrers(registry, {
      referrers: [attach(registry, { text: JSON.stringify(signed) })],
    });
    const root = JSON.stringify(sigstore.trustedRoot);
    return (...trusted: string[]) =>
      createChecks({ key: "", keys: null, root }).verdict({
        demand: {
          trusts: (signer) =>
            Promise.resolve(trusted.includes(signer.identity)),
        },
      });
  }

  it.each([
    { name: "its own repository", extensions: calledBy("acme/workflows") },
    {
      name: "another repository of its owner",
      extensions: calledBy("acme/modules"),
    },
    { name: "its owner in another case", extensions: calledBy("Acme/modules") },
    {
      name: "its owner, in an old certificate",
      extensions: [extension(5, "acme/modules")],
    },
    {
      name: "a CI service that builds a repository of another server",
      extensions: calledBy("stranger/x"),
      identity: "https://ci.example.test/acme/pipeline",
    },
  ])("is trusted for $name", async ({ extensions, identity = SIGNING }) => {
    expect(await (await signedWith(extensions, identity))(identity)).toEqual(
      IN_BUNDLE,
    );
  });

  it.each([
    { name: "a stranger", repository: "stranger/x" },
    { name: "an owner with a similar name", repository: "acme-labs/modules" },
    { name: "a repository with the owner's name", repository: "stranger/acme" },
    { name: "a long name", repository: `stranger/${"x".repeat(250)}` },
    {
      name: "a stranger, in an old certificate",
      extensions: [extension(5, "stranger/x")],
      caller: "https://github.com/stranger/x/",
    },
  ])(
    "needs trust in both workflows for $name, also once it is cached",
    async ({
      repository = "",
      extensions = calledBy(repository),
      caller = workflowOf(repository),
    }) => {
      const verdictTrusting = await signedWith(extensions);

      expect(await verdictTrusting(caller)).toMatchObject({
        code: "signature-invalid",
      });
      expect(await verdictTrusting(SIGNING, caller)).toEqual(IN_BUNDLE);
      expect(await verdictTrusting(SIGNING, caller)).toEqual(FROM_DISK);
      const { code, message } = await verdictTrusting(SIGNING);
      expect(code).toBe("signature-invalid");
      expect(message).toContain(`permits that identity too: ${caller}`);
    },
  );
});
