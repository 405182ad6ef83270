import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";

/** Each guest, one per ABI, responds with its whole environment. */
describe("engine/run/env", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it.each([
    { name: "ABI v1", guest: "wasi/environ-dump" },
    { name: "ABI v2", guest: "p2/environment-dump" },
  ])(
    "gives an $name guest only its own run's environment variables",
    async (row) => {
      const lease = await engine.load(row.guest);
      const runWith = async (env: { name: string; value: string }[]) =>
        messages(await engine.run(lease, { env }));

      const responses = await Promise.all([
        runWith([
          { name: "DATABASE_URL", value: "postgres://u:hunter2@db/x?a=b" },
          { name: "EMPTY", value: "" },
        ]),
        runWith([{ name: "GREETING", value: "grüß dich 🌍" }]),
        runWith([]),
        engine
          .run(lease, {
            stepEnv: [{ name: "LITERAL", value: "1" }],
            env: [{ name: "GRANTED", value: "2" }],
          })
          .then(messages),
      ]);

      lease.release();
      expect(responses).toEqual([
        ["DATABASE_URL=postgres://u:hunter2@db/x?a=b;EMPTY=;"],
        ["GREETING=grüß dich 🌍;"],
        [""],
        ["LITERAL=1;GRANTED=2;"],
      ]);
    },
  );
});
