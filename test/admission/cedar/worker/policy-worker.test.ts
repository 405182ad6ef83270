import { afterEach, beforeEach, describe, expect, it } from "vitest";

import type {
  PolicyJob,
  WorkerMessage,
} from "../../../../src/admission/cedar/worker/messages.js";
import type { PolicyWorker } from "../../../../src/admission/cedar/worker/start-worker.js";
import { startSourceWorker } from "../../../support/policy-engine.js";

const MEBIBYTE = 1024 * 1024;
const PERMIT_ALL = "permit (principal, action, resource);";

let worker: PolicyWorker;

describe("admission/cedar/worker/policy-worker", () => {
  beforeEach(async () => {
    worker = startSourceWorker();
    expect(await nextMessage()).toEqual({ kind: "ready" });
  });
  afterEach(async () => {
    await worker.terminate();
  });

  it("replies to each job in order, and reports its memory size", async () => {
    const compiled = await runJob(compileJob(PERMIT_ALL));
    expect(compiled).toMatchObject({
      reply: {
        kind: "compiled",
        report: { rules: [{ id: "policy0", effect: "permit" }] },
      },
    });
    expect(compiled.memoryBytes).toBeGreaterThan(MEBIBYTE);

    await expect(
      runJob({
        kind: "decide",
        hash: PERMIT_ALL,
        text: null,
        principal: { namespace: "", xrKind: "", claimKind: "" },
        request: { action: "pullModule", location: "ghcr.io/a" },
      }),
    ).resolves.toMatchObject({
      reply: { kind: "decided", verdict: { allowed: true } },
    });
  });

  it('replies "trapped" after a stack overflow, and to every later job', async () => {
    await expect(
      runJob(
        compileJob(when(`${"(".repeat(10_000)}true${")".repeat(10_000)}`)),
      ),
    ).resolves.toMatchObject({ reply: { kind: "trapped" } });

    // This is why the queue replaces the worker after every trap.
    await expect(runJob(compileJob(PERMIT_ALL))).resolves.toMatchObject({
      reply: { kind: "trapped" },
    });
  });
});

/** Builds a compile job that uses the policy text as its hash. */
function compileJob(text: string): PolicyJob {
  return { kind: "compile", hash: text, text, layer: "composition" };
}

function when(condition: string): string {
  return `permit (principal, action, resource) when { ${condition} };`;
}

async function runJob(job: PolicyJob) {
  const next = nextMessage();
  worker.postMessage(job);
  const message = await next;
  if (message.kind !== "reply") throw new Error("expected a reply");
  return message;
}

function nextMessage(): Promise<WorkerMessage> {
  return new Promise((resolve, reject) => {
    worker.on("message", resolve);
    worker.on("error", reject);
  });
}
