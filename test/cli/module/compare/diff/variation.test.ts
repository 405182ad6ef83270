import { createHash } from "node:crypto";

import { create, type JsonObject, type JsonValue } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { compareResponses } from "../../../../../src/cli/module/compare/diff/responses.js";
import { createSampler } from "../../../../../src/cli/module/compare/verdict/sampler.js";
import { RunFunctionResponseSchema } from "../../../../../src/gen/run_function_pb.js";

const SEEDS = Number(process.env["PROPERTY_RUNS"] ?? 3);
const DAY_MS = 86_400_000;
const LETTERS = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const DAYS = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday"];

function createRandom(seed: string) {
  let bytes = Buffer.alloc(0);
  let blocks = 0;
  function int(limit: number) {
    if (bytes.length === 0) {
      blocks += 1;
      bytes = createHash("sha512").update(`${seed} ${blocks}`).digest();
    }
    const value = bytes.readUInt32BE();
    bytes = bytes.subarray(4);
    return value % limit;
  }
  return {
    int,
    text: (length: number, alphabet = `${LETTERS}0123456789`) =>
      Array.from({ length }, () => alphabet[int(alphabet.length)]).join(""),
    /** Iterates like a small Go map, from a random one of its eight slots. */
    mapOrder<T>(items: T[]) {
      const start = int(8);
      return [...items.slice(start), ...items.slice(0, start)];
    },
  };
}

interface Inputs {
  readonly isChanged: boolean;
  readonly nowMs: number;
  readonly random: ReturnType<typeof createRandom>;
  /** Gives the same numbers in every call until a restart. */
  readonly startup: ReturnType<typeof createRandom>;
}

interface Case {
  readonly name: string;
  readonly value?: (inputs: Inputs) => JsonValue;
  readonly resources?: (inputs: Inputs) => Record<string, JsonObject>;
  readonly moduleCallMs?: number;
  /** The causes of variation that equal versions may report. */
  readonly causes: string[];
  readonly change?: RegExp;
}

/** Compares a simulated server with a simulated module. */
function simulate(
  { moduleCallMs = 3, resources, value }: Case,
  seed: number,
  hasChange: boolean,
) {
  const random = createRandom(`calls ${seed}`);
  // The first seeds start just before midnight, when every digit changes.
  let nowMs = Date.parse("2026-12-31T23:59:59.990Z") - seed * 37;
  function call(side: string, start = "first") {
    const startUnixMs = nowMs;
    nowMs += side === "new" ? moduleCallMs : 1;
    const startup = createRandom(`${side} ${start} ${seed}`);
    const inputs = {
      isChanged: hasChange && side === "new",
      nowMs,
      random,
      startup,
    };
    const composed = Object.entries(
      resources?.(inputs) ?? { a: { field: value(inputs) } },
    );
    const desired = {
      resources: Object.fromEntries(
        composed.map(([name, resource]) => [name, { resource }]),
      ),
    };
    return [
      {
        value: create(RunFunctionResponseSchema, { desired }),
        call: { startUnixMs, endUnixMs: nowMs, isRestart: start !== "first" },
      },
    ];
  }
  return createSampler()({
    minRounds: hasChange ? 48 : 0,
    call: () => Promise.resolve({ old: call("old"), new: call("new") }),
    restart: (index) =>
      Promise.resolve({ old: [], new: call("new", String(index)) }),
    nextSecond() {
      nowMs += 1_000;
      return Promise.resolve();
    },
    evaluate: (responses) => compareResponses(responses),
  });
}

const wholeSeconds = (unixMs: number) =>
  new Date(unixMs).toISOString().replace(/\.\d+/u, "");

const CASES: Case[] = [
  {
    name: "a password's length",
    value: ({ isChanged, random }) => random.text(isChanged ? 23 : 24),
    causes: ["generated"],
    change: /length/u,
  },
  {
    name: "a range of lengths",
    value: ({ isChanged, random }) =>
      random.text(12 + random.int(isChanged ? 6 : 12)),
    causes: ["generated"],
    change: /length/u,
  },
  {
    name: "an alphabet",
    value: ({ isChanged, random }) =>
      random.text(16, isChanged ? LETTERS : `${LETTERS}!`),
    causes: ["generated"],
    change: /alphabet|constant text/u,
  },
  {
    name: "a constant prefix",
    value: ({ isChanged, random }) =>
      `${isChanged ? "px" : "pw"}${random.text(5)}`,
    causes: ["generated"],
    change: /constant text/u,
  },
  {
    name: "a password that is sometimes empty",
    value: ({ isChanged, random }) =>
      isChanged && random.int(16) === 0 ? "" : random.text(8),
    causes: ["generated"],
    change: /empty/u,
  },
  {
    name: "a password that is drawn only at startup",
    value: ({ isChanged, random, startup }) =>
      (isChanged ? startup : random).text(8),
    causes: ["generated"],
    change: /varies only in old/u,
  },
  {
    name: "a random number's type",
    value: ({ isChanged, random }) =>
      isChanged ? String(random.int(1e6)) : random.int(1e6),
    causes: ["generated"],
    change: /type/u,
  },
  {
    name: "a random boolean",
    value: ({ isChanged, random }) => isChanged || random.int(2) === 0,
    causes: ["generated"],
    change: /varies only in old/u,
  },
  {
    name: "one of six weekdays",
    value: ({ isChanged, random }) => DAYS[random.int(isChanged ? 5 : 6)],
    causes: ["generated"],
    change: /possible values|alphabet/u,
  },
  {
    name: "the hours of a cron schedule",
    value: ({ isChanged, random }) =>
      `${random.int(60)} ${10 + random.int(isChanged ? 12 : 8)} * * *`,
    causes: ["generated"],
    change: /differ in/u,
  },
  {
    name: "the first key of a Go map",
    value: ({ isChanged, random }) =>
      isChanged ? "a" : random.mapOrder(["a", "b"])[0],
    causes: ["generated"],
    change: /varies only in old/u,
  },
  {
    name: "the joined keys of a Go map",
    value: ({ isChanged, random }) =>
      random.mapOrder(["a", "b", "c"]).join(isChanged ? ";" : ","),
    causes: ["generated"],
    change: /constant text/u,
  },
  {
    name: "settings in base64 beside a password",
    value: ({ isChanged, random }) =>
      btoa(
        `a=${random.text(4 + random.int(9))} tls=${isChanged} debug=${!isChanged} b=${random.text(4 + random.int(9))}`,
      ),
    causes: ["generated"],
    change: /constant text/u,
  },
  {
    name: "an expiry in whole seconds",
    value: ({ isChanged, nowMs }) =>
      wholeSeconds(nowMs + (isChanged ? 1 : 365) * DAY_MS),
    causes: ["time"],
    change: /offset/u,
  },
  {
    name: "a timestamp of a slow module",
    value: ({ isChanged, nowMs }) =>
      wholeSeconds(nowMs + (isChanged ? 60_000 : 0)),
    moduleCallMs: 7_300,
    causes: ["time"],
    change: /offset/u,
  },
  {
    name: "a Unix time",
    value: ({ isChanged, nowMs }) =>
      Math.floor(nowMs / 1_000) + (isChanged ? 5 : 0),
    causes: ["time"],
    change: /offset/u,
  },
  {
    name: "an HTTP date",
    value: ({ isChanged, nowMs }) =>
      new Date(nowMs + (isChanged ? 60_000 : 0)).toUTCString(),
    causes: ["time"],
    change: /offset/u,
  },
  {
    name: "a timestamp's precision",
    value: ({ isChanged, nowMs }) =>
      isChanged ? wholeSeconds(nowMs) : new Date(nowMs).toISOString(),
    causes: ["time"],
    change: /precision/u,
  },
  {
    name: "a stable field in JSON with a timestamp",
    value: ({ isChanged, nowMs }) =>
      JSON.stringify({
        day: isChanged ? "Sat" : "Sun",
        created: "2020-01-01T00:00:00Z",
        written: wholeSeconds(nowMs),
      }),
    causes: ["time"],
    change: /constant text/u,
  },
  {
    name: "an expiry with jitter",
    value: ({ isChanged, nowMs, random }) =>
      wholeSeconds(nowMs + random.int(DAY_MS) + (isChanged ? DAY_MS : 0)),
    causes: ["generated"],
    change: /offset/u,
  },
  {
    name: "a list in the order of a Go map",
    value: ({ isChanged, random }) =>
      isChanged ? ["a", "b"] : random.mapOrder(["a", "b"]),
    causes: ["order"],
    change: /order varies only in old/u,
  },
  {
    name: "a missing item of a shuffled list",
    value: ({ isChanged, random }) =>
      random.mapOrder(isChanged ? ["x", "z"] : ["x", "y", "z"]),
    causes: ["order"],
    change: /removed/u,
  },
  {
    name: "a fixed item of a shuffled list",
    value: ({ isChanged, random }) =>
      random.mapOrder(["a", "b"]).toSpliced(isChanged ? 2 : 0, 0, "deny"),
    causes: ["order"],
    change: /swapped/u,
  },
  {
    name: "a shuffled nested list",
    value: ({ isChanged, random }) => [
      random.mapOrder(["x", "y"]),
      [isChanged],
    ],
    causes: ["order"],
    change: /field\[1\]\[0\]: changed/u,
  },
  {
    name: "shuffled items with random fields",
    value: ({ isChanged, random }) =>
      random.mapOrder(["x", "y", "z"]).map((name) => ({
        id: random.text(8),
        limit: isChanged && name === "y" ? 5 : 1,
        name,
      })),
    causes: ["order", "generated"],
    change: /limit: changed/u,
  },
  {
    name: "a list of random items",
    value: ({ isChanged, random }) => [
      random.text(8),
      random.text(isChanged ? 9 : 8),
    ],
    causes: ["generated"],
    change: /field\[1\].*length/u,
  },
  {
    name: "an order that is chosen at startup",
    value: ({ isChanged, startup }) =>
      startup.mapOrder([{ name: "a" }, { name: "b", isChanged }]),
    causes: ["order"],
    change: /isChanged: changed/u,
  },
  {
    name: "a value that is chosen at startup",
    value: ({ startup }) => startup.text(8),
    causes: ["startup"],
  },
  {
    name: "a random key",
    value: ({ isChanged, random }) => ({
      [`run-${random.text(5)}`]: isChanged,
    }),
    causes: ["generated"],
    change: /varying name.*: changed/u,
  },
  {
    name: "an omitted random field",
    value: ({ isChanged, random }) =>
      isChanged ? {} : { password: random.text(8) },
    causes: ["generated"],
    change: /password: removed/u,
  },
  {
    name: "a field whose type varies",
    value: ({ isChanged, random }) =>
      isChanged || random.int(2) === 0 ? "a" : { b: 1 },
    causes: ["unknown"],
    change: /varies only in old/u,
  },
  {
    name: "a resource that is sometimes returned",
    resources: ({ isChanged, random }) =>
      isChanged || random.int(2) === 0 ? {} : { a: {} },
    causes: ["unknown"],
    change: /presence varies only in old/u,
  },
  {
    name: "the content of a resource with a random name",
    resources: ({ isChanged, random }) => ({ [random.text(8)]: { isChanged } }),
    causes: ["generated"],
    change: /isChanged: changed/u,
  },
  {
    name: "an omitted resource with a random name",
    resources: ({ isChanged, random }) =>
      isChanged ? {} : { [random.text(8)]: {} },
    causes: ["generated"],
    change: /removed/u,
  },
  {
    name: "the prefix of a name with a timestamp",
    resources: ({ isChanged, nowMs }) => ({
      [`${isChanged ? "job" : "run"}-${wholeSeconds(nowMs)}`]: {},
    }),
    causes: ["time"],
    change: /names differ in constant text/u,
  },
];

describe("cli/module/compare/diff", () => {
  it.each(CASES)(
    "finds no change between equal versions: $name",
    async (row) => {
      for (let seed = 0; seed < SEEDS; seed += 1) {
        const { differences, unstable } = await simulate(row, seed, false);

        expect(differences, `seed ${seed}`).toEqual([]);
        for (const { cause } of unstable)
          expect(row.causes, `seed ${seed}`).toContain(cause);
      }
    },
  );

  it.each(CASES.filter(({ change }) => change))(
    "finds a change: $name",
    async (row) => {
      const { differences } = await simulate(row, 1, true);

      expect(
        differences.map(
          ({ change, field, reason }) => `${field}: ${reason ?? change}`,
        ),
      ).toEqual([expect.stringMatching(row.change)]);
    },
  );
});
