import { createHash } from "node:crypto";

import { beforeAll, describe, expect, it } from "vitest";

import { Severity } from "../../../../../src/gen/run_function_pb.js";
import { serve } from "../compared-server.js";
import { useInProcessWorkspace } from "../../../../support/harness/in-process.js";
import { xr } from "../../../../support/buckets.js";

let passwords = 0;
function password() {
  passwords += 1;
  return `hunter2-${createHash("sha256").update(String(passwords)).digest("hex")}`;
}

const inDays = (days) => new Date(Date.now() + days * 86_400_000).toISOString();
const thing = (spec) => ({
  desired: { resources: { thing: { resource: { kind: "Thing", spec } } } },
});

describe("cli/module/compare/diff compare with varying fields", () => {
  const { compare, write } = useInProcessWorkspace();
  beforeAll(() => {
    for (const name of ["one", "two"])
      write(`requests/${name}.json`, {
        observed: { composite: { resource: xr(`a/${name}`) } },
      });
  });

  async function compareServers(respond, args) {
    const old = await serve((_, call) => respond(false, call));
    const next = await serve((_, call) => respond(true, call));
    return await compare(`${old.url} ${next.url} --requests ${args}`);
  }

  it.each([
    [
      "an empty password",
      (isNew) => thing({ password: isNew ? "" : password() }),
      "value varies only in old",
    ],
    [
      "a rotating password",
      (isNew) => thing({ password: isNew ? password() : "hunter2" }),
      "value varies only in new",
    ],
    [
      "a shorter expiry",
      (isNew) => thing({ expires: inDays(isNew ? 1 : 365) }),
      "differ in offset",
    ],
    [
      "a lost resource",
      (isNew, call) => (isNew && call % 2 ? {} : thing({})),
      "presence varies only in new",
    ],
    [
      "shuffled rules",
      (isNew, call) =>
        thing({
          rules: isNew && call % 2 ? ["allow", "deny"] : ["deny", "allow"],
        }),
      "order varies only in new",
    ],
    [
      "another type",
      (isNew) => thing({ login: isNew ? "none" : { password: password() } }),
      "spec.login: (none) → none",
    ],
    [
      "another value in one of eight calls",
      (isNew, call) => thing({ zone: isNew && call % 8 === 0 ? "b" : "a" }),
      "value varies only in new",
    ],
    [
      "an unknown field",
      (isNew) => Uint8Array.from(isNew ? [] : [0x42, 2, 0x0a, 0]),
      "field 8: (secret) → (none)",
    ],
    [
      "a nested unknown field",
      (isNew) => Uint8Array.from([0x12, 2, 0x48, Number(isNew)]),
      "field 9 of desired",
    ],
  ])(
    "reports %s as a change, even with --allow-generated",
    async (_name, respond, want) => {
      const { code, stdout } = await compareServers(
        respond,
        "requests/one.json --allow-generated",
      );

      expect(stdout).toContain(want);
      expect(stdout).not.toContain("hunter2");
      expect(code).toBe(1);
    },
  );

  it.each([
    ["the current time", () => thing({ at: inDays(0) })],
    [
      "a field that Crossplane ignores",
      () => ({
        desired: {
          composite: {
            resource: {
              metadata: { annotations: { at: inDays(0), id: password() } },
            },
          },
        },
      }),
    ],
    [
      "the order of results",
      (isNew) => ({
        results: (isNew ? ["a", "b"] : ["b", "a"]).map((message) => ({
          severity: Severity.NORMAL,
          message,
        })),
      }),
    ],
    ["an equal unknown field", () => Uint8Array.from([0x42, 2, 0x0a, 0])],
  ])("needs no flag for %s", async (_name, respond) => {
    expect(await compareServers(respond, "requests/one.json")).toMatchObject({
      code: 0,
      lines: ["requests/one.json | the same", "1 of 1 the same"],
    });
  });

  it("accepts a generated value only with --allow-generated, and lists its field once", async () => {
    const report = (args) =>
      compareServers(() => thing({ password: password() }), `requests ${args}`);

    const without = await report("");
    const text = await report("--allow-generated");
    const json = await report("--allow-generated --output json");
    const markdown = await report("--allow-generated --output markdown");

    expect([without.code, text.code]).toEqual([2, 0]);
    expect(without.stdout).toContain("note: --allow-generated accepts");
    expect(text.lines.slice(2)).toEqual([
      "accepted as generated:",
      "Thing | spec.password (2 of 2)",
      "2 of 2 the same",
    ]);
    expect(JSON.parse(json.stdout)).toMatchObject({
      summary: { same: 2, unstable: 0 },
      generated: [
        {
          part: "resource",
          kind: "Thing",
          field: "spec.password",
          requests: 2,
        },
      ],
    });
    expect(markdown.stdout.match(/spec\.password/gu)).toHaveLength(1);
  });

  it("does not accept a resource that both versions return only sometimes", async () => {
    const { code, stdout } = await compareServers(
      (_, call) => (call % 2 ? {} : thing({})),
      "requests/one.json --allow-generated",
    );

    expect(stdout).toContain("presence varies in old and new");
    expect(code).toBe(2);
  });
});
