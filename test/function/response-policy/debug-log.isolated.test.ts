/** What the log of a call takes, in memory and in output. */
import { afterAll, describe, expect, it, vi } from "vitest";

import { createLogger } from "../../../src/function/log/index.js";
import { usedBytes } from "../../support/heap.js";
import { readLogLine } from "../../support/log-lines.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  realClock,
  requestBytes,
  responseBytes,
  testAdmission,
} from "../fixtures.js";
import { configMap, namespacedXr } from "./pipeline.js";

const policies = createTestPolicyEngine();
afterAll(() => policies.close());

const PASSWORD = "hunter2-password";
const MIB = 1024 * 1024;
const compositionPolicy = `
  @id("any") permit (principal, action == Action::"composeResource", resource);
  @id("no-admin") forbid (principal, action == Action::"composeResource", resource)
  when { context.name like "*admin" || context.labelKeys.contains("admin") };`;

/** The index of this Secret takes 14 MiB. */
const secret = {
  kind: "Secret",
  stringData: {
    password: PASSWORD,
    filler: `\u0100 <${"\x01".repeat(240_000)}`,
  },
};

/** Calls a module that logs the password. Null instead of resources makes its run fail. */
async function call(
  resources,
  { debug, explainer, onDecision = () => undefined },
) {
  const log = [];
  const destination = { write: (line) => log.push(line) };
  const engine = fakeEngine(async ({ redact }) => {
    redact(PASSWORD);
    if (resources === null) throw new Error("the run failed");
    return responseBytes({ desired: { resources } });
  });
  const decide = (...args) => {
    onDecision();
    return policies.decide(...args);
  };
  const run = pipelineAround(engine, {
    admission: testAdmission({ engine: { ...policies, decide } }),
    logger: createLogger({ debug, destination }, realClock),
    explainer,
  });
  const request = requestBytes({
    observed: { composite: namespacedXr },
    context: { secret },
    input: { ...greeterInput, compositionPolicy },
  });
  await run(request, openScope());
  const entries = log.map((line) => readLogLine(line.trimEnd()));
  const decisions = entries.filter((entry) => entry?.msg === "policy decision");
  return { engine, decisions, text: log.join("") };
}

describe("the index of secrets", () => {
  const resources = { [PASSWORD]: configMap(), "the-admin": configMap() };

  it.each([{ debug: false }, { debug: true }])(
    "is not kept while a check waits for a decision, with debug=$debug",
    async ({ debug }) => {
      const used = [];
      const before = usedBytes();

      const { decisions } = await call(resources, {
        debug,
        onDecision: () => used.push(usedBytes() - before),
      });

      expect(used).toHaveLength(2);
      expect(Math.max(...used)).toBeLessThan(5 * MIB);
      expect(decisions.map(({ request }) => request.name)).toEqual(
        debug ? ["(redacted)", "the-admin"] : [],
      );
    },
  );

  it.each([
    { name: "a refusal", composed: resources },
    { name: "a failed run", composed: null },
  ])(
    "is not kept after $name, when the call may wait",
    async ({ composed }) => {
      const before = usedBytes();

      const { engine } = await call(composed, { debug: true });

      expect(usedBytes() - before).toBeLessThan(5 * MIB);
      // The engine still refers to the run's redactor.
      expect(engine.runs).toHaveLength(1);
    },
  );

  it("is not kept while a check waits for its memory", async () => {
    const { engine } = await call({}, { debug: false });
    const [{ redact, responseCheck }] = engine.runs;
    const before = usedBytes();
    redact(PASSWORD);

    responseCheck.memoryBytesFor(new Uint8Array(MIB));

    expect(usedBytes() - before).toBeLessThan(5 * MIB);
  });
});

describe("the debug log of a check", () => {
  it("is limited, has no part of a secret, and names the rule that refuses the 900th resource", async () => {
    const key = (at) => `${"\x7f".repeat(1_000 + at)}${PASSWORD}`;
    const labels = Object.fromEntries([0, 1, 2].map((at) => [key(at), ""]));
    const names = Array.from({ length: 899 }, (_, at) => `a${at}`);
    const resources = Object.fromEntries(
      [...names, "the-admin"].map((name, at) => [
        name,
        configMap(at < 50 ? { labels } : {}),
      ]),
    );
    const explainer = { shouldExplain: () => true, report: vi.fn() };

    const { decisions, text } = await call(resources, {
      debug: true,
      explainer,
    });

    expect(decisions).toHaveLength(33);
    expect(decisions.at(-1)).toMatchObject({
      request: { name: "the-admin" },
      allowed: false,
      rules: ["no-admin"],
    });
    const [[{ answer }]] = explainer.report.mock.calls;
    expect(answer.at(-1).rules).toEqual(["no-admin"]);
    expect(text.length).toBeLessThan(32 * 1024);
    expect(text).not.toContain("hunt");
  });
});
