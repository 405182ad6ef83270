import { beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";

import { RequestDemand } from "../../../src/common/demand.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { sha256 } from "../../support/digest.js";
import { manualClock } from "../store/fixtures.js";
import { createTestVerifier } from "./keyless-thread.js";
import { statementFor } from "./signing.js";
import { startSigstore, withEndlessCertificate } from "./sigstore.js";

const HOUR_MS = 3_600_000;
const signer = { issuer: "https://a.test", identity: "https://b.test" };
const VERIFIED = { kind: "by-signer", signer };

const scopeOf = (tenant = null, deadlineAtMs = Infinity) =>
  createRequestScope({
    deadlineAtMs,
    logFields: {},
    demand: new RequestDemand(tenant),
  });

let valid;
let forged;

beforeAll(async () => {
  const sigstore = await startSigstore();
  const bundle = await sigstore.sign(statementFor(sha256("a")), signer);
  const trustedRoot = JSON.stringify(sigstore.trustedRoot);
  valid = { bundle: JSON.stringify(bundle), trustedRoot };
  forged = {
    bundle: JSON.stringify(withEndlessCertificate(bundle)),
    trustedRoot,
  };
});

describe("loader/signatures/keyless-verifier", () => {
  it("stops a bundle at its CPU limit, and verifies the next one", async () => {
    const verifier = createTestVerifier(manualClock());

    expect(await verifier.verify(forged, 50, scopeOf())).toEqual({
      kind: "unfinished",
      detail: "it needs more than 50 ms of CPU time",
      hasRun: true,
    });
    expect(await verifier.verify(valid, HOUR_MS, scopeOf())).toEqual(VERIFIED);
  });

  it("verifies against each job's own trusted root", async () => {
    const verifier = createTestVerifier(manualClock());
    const trustedRoot = JSON.stringify((await startSigstore()).trustedRoot);
    await verifier.verify(valid, HOUR_MS, scopeOf());

    expect(
      await verifier.verify({ ...valid, trustedRoot }, HOUR_MS, scopeOf()),
    ).toMatchObject({ kind: "invalid" });
  });

  it("lets another tenant wait for one forged bundle, however many are queued", async () => {
    const verifier = createTestVerifier(manualClock());
    let refused = 0;
    for (let count = 0; count < 50; count++)
      void verifier.verify(forged, 50, scopeOf("a")).then(() => refused++);

    expect(await verifier.verify(valid, HOUR_MS, scopeOf("b"))).toEqual(
      VERIFIED,
    );
    expect(refused).toBe(1);
  });

  it("verifies more bundles of one tenant than its queue holds", async () => {
    const verifier = createTestVerifier(manualClock());

    const results = await Promise.all(
      Array.from({ length: 70 }, () =>
        verifier.verify(valid, HOUR_MS, scopeOf("a")),
      ),
    );

    expect(results).toEqual(Array(70).fill(VERIFIED));
  });

  it("starts no thread before the first bundle, or for a lookup that has timed out", async () => {
    const onWorker = vi.fn();
    process.on("worker", onWorker);
    onTestFinished(() => void process.off("worker", onWorker));
    const clock = manualClock();
    const verifier = createTestVerifier(clock);

    const late = scopeOf(null, clock.monotonicMs());
    expect(await verifier.verify(valid, HOUR_MS, late)).toMatchObject({
      kind: "unfinished",
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(onWorker).not.toHaveBeenCalled();

    await verifier.verify(valid, HOUR_MS, scopeOf());
    expect(onWorker).toHaveBeenCalledOnce();
  });

  it("reports a thread that cannot start, and one that is closed during a job", async () => {
    const broken = createTestVerifier(manualClock(), "/no/such/program.js");
    const verifier = createTestVerifier(manualClock());
    await verifier.verify(valid, HOUR_MS, scopeOf());
    const running = verifier.verify(forged, HOUR_MS, scopeOf());

    expect(await broken.verify(valid, HOUR_MS, scopeOf())).toMatchObject({
      kind: "unfinished",
    });
    await verifier.close();
    expect(await running).toMatchObject({ kind: "unfinished" });
  });
});
