import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";

import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";

import { LoaderError } from "../../../../src/loader/error.js";
import { createNetwork } from "../../../../src/loader/transport/network.js";
import { createRegistry } from "../../../../src/loader/oci/registry.js";
import type { Trust } from "../../../../src/loader/signatures/evidence.js";
import { openTrustedRoot } from "../../../../src/loader/signatures/keyless.js";
import { createSignatures } from "../../../../src/loader/signatures/signatures.js";
import { createSignatureStore } from "../../../../src/loader/store/signature-store.js";
import { readProxies } from "../../../../src/util/proxies.js";
import type { SignatureDemand } from "../../../../src/common/ports.js";
import type { Answer } from "../../../support/registry-exchange.js";
import type { ScriptedRegistry } from "../../../support/scripted-registry.js";
import { openScope, pinned } from "../loading.js";
import { createRig, type Rig } from "../pulling.js";
import { handClock, recordingLogger } from "../store/fixtures.js";
import { digestOf } from "../store/store-content.js";
import {
  attach,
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
import { startSigstore } from "./sigstore.js";

const SIGNATURE = "https://sigstore.dev/cosign/sign/v1";
const PROVENANCE = "https://slsa.dev/provenance/v1";
const LIST = `/v2/${REPOSITORY}/referrers/${MODULE}`;
const DAY_MS = 86_400_000;
const ours = newKey();
const strangers = newKey();
const good = signedBundle(MODULE, ours);
const foreign = signedBundle(MODULE, strangers);

const IN_BUNDLE = { good: "a bundle that refers to the module" };
const UNDER_SIG_TAG = { good: "the .sig tag" };
const REMEMBERED = { good: "memory" };
const KEPT = { good: "the cache directory" };
const MISSING = {
  code: "signature-missing",
  message:
    "it carries no cosign signature (neither a Sigstore bundle among its referrers nor a .sig tag): sign it with `cosign sign`, or if it is a copy, copy it again with its signatures (`oras cp -r`)",
};
const OF_STRANGERS = {
  code: "signature-invalid",
  message:
    "no valid cosign signature: signature does not verify with the configured keys",
};

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

afterEach(() => rig.close());

describe("loader/signatures: a good signature is found", () => {
  it.each<{ name: string; publish: () => void; verdict: object }>([
    {
      name: "on the second page of what refers to the module",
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
      name: "under the tag that stands in for the list, called an empty artifact",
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
      name: "under a .sig tag, after others",
      publish() {
        const others = [strangers, strangers, ours].map((key) =>
          signedPayload(MODULE, key),
        );
        tagSignatures(registry, ...others);
      },
      verdict: UNDER_SIG_TAG,
    },
    {
      name: "after a hundred attestations, broken bundles and those of strangers",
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
      name: "where it is said to be something else",
      publish() {
        const referrers = [attach(registry, good, PROVENANCE)];
        listReferrers(registry, { referrers });
      },
      verdict: IN_BUNDLE,
    },
    {
      name: "under a .sig tag, where this puller may not have the list",
      publish() {
        tagSignatures(registry, signedPayload(MODULE, ours));
        answer({ status: 401 }, "/referrers/");
      },
      verdict: UNDER_SIG_TAG,
    },
  ])("$name", async ({ publish, verdict }) => {
    publish();

    expect(await createChecks().verdict()).toEqual(verdict);
  });

  it("first, when it is said to be one, whatever else refers to the module", async () => {
    const others = Array.from({ length: 200 }, (_, at) => attestation(at));
    const referrers = [...others, attach(registry, good, SIGNATURE)];
    listReferrers(registry, { referrers });

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
    expect(registry.requests).toHaveLength(3);
  });

  it("in the registry itself, when its mirror has none", async () => {
    const mirror = await rig.registry();
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const places = [mirror, registry];

    expect(await createChecks().verdict({ places })).toEqual(IN_BUNDLE);
    expect(mirror.requests.length).toBeGreaterThan(0);
  });
});

describe("loader/signatures: a module is refused", () => {
  it("that has no signature", async () => {
    expect(await createChecks().verdict()).toEqual(MISSING);
  });

  it("with an attestation that is said to be a signature", async () => {
    const { text } = attestationBy(PROVENANCE);
    const referrers = [attach(registry, { text }, SIGNATURE)];
    listReferrers(registry, { referrers });

    expect(await createChecks().verdict()).toEqual({
      code: "signature-invalid",
      message: `no valid cosign signature: signed statement's predicate type is "${PROVENANCE}", not ${SIGNATURE}`,
    });
  });

  it("with at most five of the reasons why its signatures are bad, each once", async () => {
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

  it("when more refers to it than is looked at", async () => {
    const all = Array.from({ length: 102 }, (_, at) => attestation(at));
    listReferrers(registry, { referrers: all });

    expect(await createChecks().verdict()).toMatchObject({
      message: expect.stringMatching(
        /; it has more referrers than the 101 looked at$/u,
      ) as unknown,
    });
  });

  it.each([400, 405, 501])(
    "as unsigned by a registry that says %i where others have the list",
    async (status) => {
      answer({ status }, "/referrers/");

      expect(await createChecks().verdict()).toEqual(MISSING);
    },
  );

  it.each<{
    name: string;
    spoil: () => unknown;
    said: string;
    answerMs?: number;
  }>([
    {
      name: "401",
      spoil: () => answer({ status: 401 }),
      said: "the registry wants a credential and there is none for it",
    },
    {
      name: "403",
      spoil: () => answer({ status: 403 }),
      said: "HTTP 403 Forbidden",
    },
    {
      name: "429",
      spoil: () => answer({ status: 429 }),
      said: "HTTP 429 Too Many Requests",
    },
    {
      name: "500",
      spoil: () => answer({ status: 500, headers: { "retry-after": 61 } }),
      said: "HTTP 500 Internal Server Error",
    },
    {
      name: "nothing",
      spoil: () => registry.stop(),
      said: "connection refused (ECONNREFUSED)",
    },
    {
      name: "nothing for ever",
      spoil: () => registry.intercept(() => "hang"),
      said: "no response in time",
      answerMs: 100,
    },
  ])("as unchecked when its registry says $name", async (row) => {
    await row.spoil();
    const checks = createChecks(trustIn(ours), row.answerMs);

    expect(await checks.verdict()).toEqual({
      code: "signature-unchecked",
      message: `its signature could not be checked: ${registry.authority}: ${row.said}`,
    });
  });

  it("with the word of two places that says more: unchecked, badly signed, unsigned", async () => {
    const mirror = await rig.registry();
    const places = [mirror, registry];
    listReferrers(registry, { referrers: [attach(registry, foreign)] });

    expect(await createChecks().verdict({ places })).toEqual(OF_STRANGERS);
    mirror.intercept(() => ({ status: 403 }));
    expect(await createChecks().verdict({ places })).toMatchObject({
      code: "signature-unchecked",
    });
  });
});

describe("loader/signatures: the next page of what refers to a module", () => {
  const next = `${LIST}?n=1`;

  it.each<{ name: string; target: (other: ScriptedRegistry) => string }>([
    { name: "at another server", target: ({ url }) => `${url}${next}` },
    {
      name: "in another repository",
      target: () => next.replace(REPOSITORY, "a/c"),
    },
    {
      name: "of another module",
      target: () => next.replace(MODULE, digestOf("another module")),
    },
  ])("is not asked for $name", async ({ target }) => {
    const other = await rig.registry();
    listReferrers(
      registry,
      { referrers: [], link: `<${target(other)}>; rel="next"` },
      // Nor here, by what was said of another place.
      { at: next, referrers: [attach(registry, good)] },
    );

    expect(await createChecks().verdict()).toEqual(MISSING);
    expect(other.requests).toEqual([]);
    expect(askedFor("/referrers/")).toEqual([LIST]);
  });

  it("is the one that is called the next, whatever other pages are named", async () => {
    const link = `<${LIST}>; rel="first", <${next}>; title="a"; rel="next"`;
    listReferrers(
      registry,
      { referrers: [], link },
      { at: next, referrers: [attach(registry, good)] },
    );

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);
  });

  it("may be the same again, as what the tag has, and is looked at once", async () => {
    const referrers = [attach(registry, foreign)];
    tagReferrers(registry, ...referrers);
    listReferrers(registry, { referrers, link: `<${LIST}>; rel="next"` });

    expect(await createChecks().verdict()).toEqual(OF_STRANGERS);
    expect(askedFor("/blobs/")).toHaveLength(1);
  });
});

describe("loader/signatures: what is remembered", () => {
  it("is a refusal, for five seconds", async () => {
    const checks = createChecks();
    expect(await checks.verdict()).toEqual(MISSING);
    const asked = registry.requests.length;
    listReferrers(registry, { referrers: [attach(registry, good)] });

    checks.clock.advance(4_999);
    expect(await checks.verdict()).toEqual(MISSING);
    expect(registry.requests).toHaveLength(asked);
    checks.clock.advance(1);
    expect(await checks.verdict()).toEqual(IN_BUNDLE);
  });

  it("is what others ask at the same time", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const { verdict } = createChecks();

    const verdicts = await Promise.all([verdict(), verdict(), verdict()]);

    expect(verdicts).toEqual([IN_BUNDLE, IN_BUNDLE, IN_BUNDLE]);
    expect(registry.requests).toHaveLength(3);
  });

  it("is a good signature, without registry and cache directory", async () => {
    tagSignatures(registry, signedPayload(MODULE, ours));
    const checks = createChecks();
    expect(await checks.verdict()).toEqual(UNDER_SIG_TAG);
    await registry.stop();
    writeFileSync(keptFile(), "");

    expect(await checks.verdict()).toEqual(REMEMBERED);
  });

  it.each<{ name: string; change: (checks: Checks) => Question }>([
    {
      name: "what is trusted",
      change({ trust }) {
        trust(trustIn(strangers, ours));
        return {};
      },
    },
    { name: "the demand", change: () => ({ demand: { key: "another" } }) },
  ])(
    "is not good enough when $name changes, and what was kept is",
    async ({ change }) => {
      listReferrers(registry, { referrers: [attach(registry, good)] });
      const checks = createChecks();
      await checks.verdict();
      const asked = registry.requests.length;

      const question = change(checks);

      expect(await checks.verdict(question)).toEqual(KEPT);
      expect(await checks.verdict(question)).toEqual(REMEMBERED);
      expect(registry.requests).toHaveLength(asked);
    },
  );

  it("is a good signature whose file is marked as used once a day, or it would be removed", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const checks = createChecks();
    await checks.verdict();
    const usedAtMs = () => Math.round(statSync(keptFile()).mtimeMs);
    const keptAtMs = usedAtMs();

    checks.clock.advance(DAY_MS - 1);
    await checks.verdict();
    expect(usedAtMs()).toBe(keptAtMs);
    checks.clock.advance(1);
    expect(await checks.verdict()).toEqual(REMEMBERED);
    expect(usedAtMs()).toBe(checks.clock.nowMs());
  });

  it("is nothing of a key that is trusted no more", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });
    const checks = createChecks();
    await checks.verdict();

    checks.trust(trustIn(strangers));

    expect(await checks.verdict()).toEqual(OF_STRANGERS);
  });
});

describe("loader/signatures: a signature that was kept in the cache directory", () => {
  beforeEach(async () => {
    const signed = await rig.registry();
    tagSignatures(signed, signedPayload(MODULE, ours));
    await createChecks().verdict({ places: [signed] });
  });

  it("is good after a restart, without the registry", async () => {
    await registry.stop();

    expect(await createChecks().verdict()).toEqual(KEPT);
  });

  it.each<{ name: string; tamper: (kept: string) => string }>([
    {
      name: "was another module's and changed to name this one",
      tamper() {
        const another = digestOf("another module");
        const signatures = [signedPayload(another, ours)];
        return JSON.stringify({ signatures }).replace(another, MODULE);
      },
    },
    {
      name: "was made up with another key",
      tamper: () => JSON.stringify({ signatures: [foreign] }),
    },
    {
      name: "is a good one of another module",
      tamper() {
        const another = signedBundle(digestOf("another module"), ours);
        return JSON.stringify({ signatures: [another] });
      },
    },
    {
      name: "only says that it is good",
      tamper: () =>
        JSON.stringify({
          signatures: [{ kind: "by-key", fingerprint: ours.fingerprint }],
        }),
    },
    { name: "is cut off", tamper: (kept) => kept.slice(0, -1) },
  ])("is worth nothing when it $name", async ({ tamper }) => {
    const kept = readFileSync(keptFile(), "utf8");
    const tampered = tamper(kept);
    writeFileSync(keptFile(), tampered);

    expect(tampered).not.toBe(kept);
    expect(await createChecks().verdict()).toEqual(MISSING);
  });
});

describe("loader/signatures: a signature counts per repository", () => {
  const copy = { demand: { location: "registry.example.test/acme/copy" } };

  it("refuses an unsigned copy after the signed original ran, also after a restart", async () => {
    const signed = await rig.registry();
    tagSignatures(signed, signedPayload(MODULE, ours));
    const checks = createChecks();

    expect(await checks.verdict({ places: [signed] })).toEqual(UNDER_SIG_TAG);

    expect(await checks.verdict(copy)).toEqual(MISSING);
    expect(await createChecks().verdict(copy)).toEqual(MISSING);
  });
});

describe("loader/signatures: a record of 464d28f, keyed by digest", () => {
  const UNCHECKED = { code: "signature-unchecked" };
  let isDown: boolean;

  beforeEach(() => {
    isDown = false;
    registry.intercept(() =>
      isDown ? { status: 503, headers: { "retry-after": 61 } } : "pass",
    );
    mkdirSync(path.dirname(keptFile()), { recursive: true });
    writeFileSync(keptFile(MODULE), JSON.stringify({ signatures: [good] }));
  });

  it("counts during an outage, and for five minutes after it", async () => {
    const checks = createChecks();
    isDown = true;
    expect(await checks.verdict()).toEqual(KEPT);
    isDown = false;

    checks.clock.advance(299_999);
    expect(await checks.verdict()).toEqual(REMEMBERED);
    checks.clock.advance(1);
    expect(await checks.verdict()).toEqual(MISSING);
  });

  it("is verified against the current keys", async () => {
    isDown = true;

    expect(await createChecks(trustIn(strangers)).verdict()).toMatchObject(
      UNCHECKED,
    );
  });

  it("does not count when the registry refuses the credential", async () => {
    answer({ status: 401 });

    expect(await createChecks().verdict()).toMatchObject(UNCHECKED);
  });

  it("never counts again for a repository that had no signature", async () => {
    expect(await createChecks().verdict()).toEqual(MISSING);
    isDown = true;

    expect(await createChecks().verdict()).toMatchObject(UNCHECKED);
  });

  it("is migrated by the next verification, and left in place for a rollback", async () => {
    listReferrers(registry, { referrers: [attach(registry, good)] });

    expect(await createChecks().verdict()).toEqual(IN_BUNDLE);

    const [migrated, legacy] = [keptFile(), keptFile(MODULE)].map((file) =>
      JSON.parse(readFileSync(file, "utf8")),
    );
    expect(migrated).toEqual(legacy);
  });
});

describe("loader/signatures: a keyless signature", () => {
  it("is good when the demand trusts its signer, whom it names otherwise", async () => {
    const issuer = "https://token.example.test";
    const identity = "https://git.example.test/acme/fn@refs/heads/main";
    const sigstore = await startSigstore();
    const signed = await sigstore.sign(statementFor(MODULE), {
      issuer,
      identity,
    });
    const referrers = [attach(registry, { text: JSON.stringify(signed) })];
    listReferrers(registry, { referrers });
    const root = openTrustedRoot(JSON.stringify(sigstore.trustedRoot));
    const checks = createChecks({ key: "", keys: null, root });
    const trusts: SignatureDemand["trusts"] = (signer) =>
      Promise.resolve(signer.issuer === issuer && signer.identity === identity);

    expect(await checks.verdict()).toEqual({
      code: "signature-invalid",
      message: `no valid cosign signature: keyless signature by ${identity} (issuer ${issuer}) is not trusted for registry.example.test/acme/fn: no trustSigner rule in the operator policy permits it`,
    });
    expect(
      await checks.verdict({ demand: { key: "another", trusts } }),
    ).toEqual(IN_BUNDLE);
  });
});

/** What is asked of {@link Checks}, where it is not as usual. */
interface Question {
  readonly demand?: Partial<SignatureDemand>;
  /** Default the one registry. */
  readonly places?: readonly ScriptedRegistry[];
}

type Checks = ReturnType<typeof createChecks>;

/**
 * Checks on the network and the cache directory; several are as good as restarts.
 * @param answerMs how long a registry has to begin an answer
 */
function createChecks(trusted: Trust = trustIn(ours), answerMs = 5_000) {
  let current = trusted;
  const clock = handClock();
  const { logger, lines } = recordingLogger();
  const network = createNetwork(
    {
      insecureHosts: [],
      registryCas: new Map(),
      tokenServers: new Map(),
      credentialFiles: [],
      proxies: readProxies({}),
      resolveBudgetMs: answerMs,
    },
    clock,
  );
  onTestFinished(() => network.close());
  const signatures = createSignatures({
    trust: { current: () => current },
    registry: createRegistry(network.authorizer, network.isPlainHttp),
    store: createSignatureStore(rig.cacheDir, clock, logger),
    clock,
    logger,
  });
  return {
    clock,
    trust(next: Trust) {
      current = next;
    },
    /** Where a good signature was found, or the refusal. */
    async verdict({ demand, places = [registry] }: Question = {}) {
      const before = lines.length;
      const pullers = places.map(({ authority }) => {
        const { ref: at } = pinned(`${authority}/${REPOSITORY}`, MODULE);
        const puller = { at, credential: null, identity: "anonymous" };
        return () => Promise.resolve(puller);
      });
      const whole = {
        key: "",
        location: "registry.example.test/acme/fn",
        trusts: () => Promise.resolve(false),
        ...demand,
      };
      try {
        await signatures.check(MODULE, pullers, whole, openScope());
      } catch (thrown) {
        if (!(thrown instanceof LoaderError)) throw thrown;
        return { code: thrown.code, message: thrown.message };
      }
      return { good: lines[before]?.fields["where"] ?? "memory" };
    },
  };
}

function keptFile(
  key = digestOf(`registry.example.test/acme/fn@${MODULE}`),
): string {
  const hex = key.slice("sha256:".length);
  return path.join(rig.cacheDir, "signatures", `${hex}.json`);
}

/** A bundle of our own key that states something else than that the module is signed. */
function attestationBy(predicateType: string) {
  const statement = statementFor(MODULE, predicateType);
  return { text: bundleOf(envelopeOf(statement, ours)) };
}

/** One of many that refer to the module. */
function attestation(at: number) {
  const text = `${attestationBy(PROVENANCE).text}${" ".repeat(at)}`;
  return attach(registry, { text });
}

/** Paths of requests to the registry that have `part` in them. */
function askedFor(part: string): readonly string[] {
  return registry.requests
    .map((request) => request.path)
    .filter((asked) => asked.includes(part));
}

function answer(reaction: Answer, where = "/v2/"): void {
  registry.intercept(({ path: asked }) =>
    asked.includes(where) ? reaction : "pass",
  );
}
