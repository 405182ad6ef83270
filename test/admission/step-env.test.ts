import { describe, expect, it } from "vitest";

import { checkStepEnv, readStepEnv } from "../../src/admission/step-env.js";
import { manifestWith } from "./manifest/fixtures.js";

describe("admission/step-env", () => {
  it("sorts the variables by name, and reads an absent value as empty", () => {
    expect(readStepEnv([{ name: "b", value: "1" }, { name: "B" }])).toEqual([
      { name: "B", value: "" },
      { name: "b", value: "1" },
    ]);
  });

  it("sets GOMAXPROCS to 1, after expanding references to it", () => {
    const env = [
      { name: "GOMAXPROCS", value: "4" },
      { name: "WORKERS", value: "$(GOMAXPROCS)" },
    ];

    expect(readStepEnv(env).map(({ value }) => value)).toEqual(["1", "4"]);
  });

  it.each([
    ["$(A)/$(A)", "$(B)/$(B)"],
    ["$$(A)", "$(A)"],
    ["$$$(A)", "$$(B)"],
    ["a$$b", "a$b"],
    ["$A ${A} $& $", "$A ${A} $& $"],
    ["$(A $$", "$(A $"],
  ])("expands %j to %j, as Kubernetes does", (value, want) => {
    const env = [
      { name: "A", value: "$$(B)" },
      { name: "B", value },
    ];

    expect(readStepEnv(env)[1]).toEqual({ name: "B", value: want });
  });

  it.each([
    {
      name: "valueFrom",
      env: [{ name: "A", valueFrom: { secretKeyRef: { name: "db" } } }],
      want: /^env\[0\]\.valueFrom: .*credential.*requires\.env/u,
    },
    {
      name: "an unquoted number",
      env: [{ name: "PORT", value: 8080 }],
      want: /^env\[0\]\.value: expected a string, got 8080: put it in quotes$/u,
    },
    {
      name: "an unquoted false",
      env: [{ name: "DEBUG", value: false }],
      want: /got false: put it in quotes$/u,
    },
    {
      name: "a duplicate name",
      env: [{ name: "A" }, { name: "A" }],
      want: /^env\[1\]\.name: "A" is in env\[0\]\.name already$/u,
    },
    {
      name: "a reference to a later variable",
      env: [{ name: "A", value: "$(B)" }, { name: "B" }],
      want: /^env\[0\]\.value: expected "\$\(B\)" to name an earlier variable.*write \$\$\(/u,
    },
    {
      name: "references that exceed the size limit",
      env: [
        { name: "A", value: "a".repeat(1_000) },
        { name: "B", value: "$(A)".repeat(16) },
      ],
      want: /^env\[1\]\.value: .* 17002 bytes .* at most 16384/u,
    },
    {
      name: "a misspelled field",
      env: [{ name: "A", vaule: "1" }],
      want: /^unknown field env\[0\]\.vaule/u,
    },
  ])("refuses $name", ({ env, want }) => {
    expect(() => readStepEnv(env)).toThrow(
      expect.objectContaining({
        message: expect.stringMatching(want),
        field: ["env"],
      }),
    );
  });

  it("refuses a variable that the module reads from a credential", () => {
    const env = [
      { name: "TOKEN", fromCredential: { name: "db", key: "token" } },
    ];
    const manifest = manifestWith({ requires: { env } });

    expect(() =>
      checkStepEnv([{ name: "TOKEN", value: "" }], manifest, "a"),
    ).toThrow(/sets TOKEN, .* credential "db"/u);
  });
});
