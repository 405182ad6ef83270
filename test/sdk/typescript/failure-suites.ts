/** Tests of logging and failures, for the module that conversion.toolchain.test.ts builds. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { root } from "../../support/committed-files.js";
import {
  type CallOptions,
  createLogCollector,
  refusal,
} from "../../support/engine.js";

/** Each runs a probe of failures.ts, and returns its value. */
interface Probes {
  inModule(input: object, options?: CallOptions): Promise<unknown>;
  inNode(input: object): Promise<unknown>;
}

const SOURCE = join(root, "test/guests/typescript/function/src/failures.ts");

export function describeLogging(probes: Probes): void {
  describe("pino", () => {
    it("applies the options of the function's own logger as in Node.js", async () => {
      const input = { probe: "pinoOptions" };

      expect(await probes.inModule(input)).toEqual(await probes.inNode(input));
    });

    it("applies the options of the received logger's children as in Node.js", async () => {
      const native = await probes.inNode({ probe: "pinoChildren" });

      const { lines } = await observe(probes, { probe: "loggerChildren" });

      expect(lines).toEqual((native as string[]).map(toRuntimeLine));
    });

    it.each([
      { probe: "topLevelPino" },
      { probe: "pinoStdout" },
      { probe: "pinoUnsetLevel" },
      { probe: "pinoMultistream" },
      { probe: "pinoReady" },
      { transport: pretty({ messageFormat: "{name}: {msg}" }) },
      { transport: { target: "pino-pretty" } },
      { transport: pretty({ colorize: true, ignore: "pid,hostname" }) },
      {
        transport: {
          targets: [{ target: "pino/file", level: "error" }, pretty({})],
        },
      },
    ])("prints one redacted line with %j", async (input) => {
      const { lines } = await observe(probes, {
        probe: "pinoOutput",
        ...input,
      });

      expect(lines.map(({ guest }) => JSON.parse(guest))).toEqual([
        {
          level: 30,
          time: expect.any(Number),
          db: { user: "app", password: "[Redacted]" },
        },
      ]);
    });

    it.each([
      ["audit.log", { file: "audit.log" }],
      ["pretty.log", { transport: pretty({ destination: "pretty.log" }) }],
      ["ignore", { transport: pretty({ ignore: "pid,db" }) }],
      ["hideObject", { transport: pretty({ hideObject: true }) }],
      ["messageFormat", { transport: pretty({ messageFormat: "{name}" }) }],
      ["end", { probe: "pinoEnd" }],
      ["multistream", { probe: "pinoMultistream", isBare: true }],
      ["pino-loki", { transport: { target: "pino-loki" } }],
      ["pipeline", { transport: { pipeline: [pretty({})] } }],
    ])("reports a denial that names %s", async (name, input) => {
      const { reasons } = await observe(probes, {
        probe: "pinoOutput",
        ...input,
      });

      expect(reasons).toEqual([expect.stringContaining(`"${name}"`)]);
    });
  });
}

export function describeFailures(probes: Probes): void {
  describe("failures", () => {
    const logOf = async (kind: string, sink: string) =>
      JSON.stringify(await observe(probes, { probe: "error", kind, sink }));

    it.each([
      "plain",
      "captured",
      "topLevel",
      "dom",
      "subtle",
      "json",
      "cause",
      "member",
      "circular",
    ])("logs the source line of the error %s", async (kind) => {
      for (const sink of ["throw", "logger", "field", "pino", "console"]) {
        const log = await logOf(kind, sink);

        expect(log, sink).toContain(locationOf(kind));
        expect(log, sink).not.toMatch(/function\.js:\d/u);
      }
    });

    it.each([
      ["properties", "logger", "E_REQUEST"],
      ["properties", "console", "E_REQUEST"],
      ["getters", "logger", "E_REQUEST"],
      ["getters", "console", "E_REQUEST"],
      ["views", "field", "JSON view"],
      ["views", "console", "console view"],
      ["views", "nested", "console view"],
    ])("logs no secret of an error with %s: %s", async (kind, sink, text) => {
      const log = await logOf(kind, sink);

      expect(log).toContain(text);
      expect(log).not.toContain("example2");
    });

    it("prints source lines for a nested error and for console.trace", async () => {
      expect(await logOf("cause", "nested")).toContain(locationOf("cause"));
      expect(await logOf("plain", "stack")).toContain(locationOf("trace"));
    });

    it.each([
      [
        "neverSettles",
        "run-trap",
        /failed: it awaited a promise that never settles[^;]*$/u,
      ],
      ["fillHeap", "run-memory", /JavaScript heap, which holds 32Mi/u],
      ["hugeBuffer", "run-memory", /limits\.memory is 128Mi$/u],
      ["fillMemory", "run-memory", /limits\.memory is 128Mi$/u],
    ])(
      "explains %s, also for a request with secrets",
      async (probe, code, message) => {
        const error = await refusal(
          probes.inModule({ probe }, { hasSecrets: true }),
        );

        expect(error.message).toMatch(message);
        expect(error.code).toBe(code);
      },
    );

    it("has the engine whose function numbers javascript-failures.ts matches", async () => {
      const { detail } = await refusal(
        probes.inModule({ probe: "neverSettles" }),
      );

      expect(detail).toContain("function 4541 < function 3806 < run");
    });

    it("rejects a failed fetch with the error of Node.js and the caller's line", async () => {
      // Without a grant, the runtime sends no request.
      const input = { probe: "failedFetch", url: "http://127.0.0.1/" };

      expect(await probes.inModule(input)).toEqual([
        "TypeError: fetch failed",
        true,
        true,
      ]);
    });
  });
}

/** Returns a run's log and denials, whether or not it fails. */
async function observe(probes: Probes, input: object) {
  const { lines, logger } = createLogCollector();
  const reasons: string[] = [];
  const options: CallOptions = {
    logger,
    onDenials: (denials) =>
      reasons.push(...denials.map(({ reason }) => reason)),
  };
  await Promise.allSettled([probes.inModule(input, options)]);
  return {
    lines: lines.map(({ level, fields }) => ({ level, ...Object(fields) })),
    reasons,
  };
}

function toRuntimeLine(pinoLine: string) {
  const { level, msg, ...fields } = JSON.parse(pinoLine);
  const pairs = Object.entries(fields).map(([name, value]) => [
    name,
    typeof value === "string" ? value : JSON.stringify(value),
  ]);
  return {
    level: level === 30 ? "info" : "warn",
    guest: msg,
    kv: Object.fromEntries(pairs),
  };
}

function pretty(options: object) {
  return { target: "pino-pretty", options };
}

function locationOf(name: string): string {
  const lines = readFileSync(SOURCE, "utf8").split("\n");
  return `@src/failures.ts:${lines.findIndex((line) => line.includes(`"${name}"`)) + 1}`;
}
