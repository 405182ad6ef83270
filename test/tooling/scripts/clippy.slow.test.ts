import { describe, expect, it } from "vitest";

import { filesToLint, findings } from "../../../scripts/lib/clippy.mjs";

const NEW = "host/src/new.rs";
const OLD = "host/src/old.rs";

describe("scripts/clippy", () => {
  it("lints the Rust files that are not exempt", () => {
    const files = [NEW, OLD, "engine/src/old.rs", "host/Cargo.toml"];

    expect(filesToLint(files, `# A comment\n${OLD}\n`)).toEqual(
      new Set([NEW, "engine/src/old.rs"]),
    );
  });

  it.each([
    {
      outcome: "reported",
      name: "a warning in a new file",
      spans: [span(NEW)],
    },
    {
      outcome: "ignored",
      name: "a warning in an exempt file",
      spans: [span(OLD)],
    },
    {
      outcome: "ignored",
      name: "a warning that only refers to a new file",
      spans: [span(OLD), { ...span(NEW), is_primary: false }],
    },
    {
      outcome: "reported",
      name: "a warning in a macro that a new file calls",
      spans: [span("/registry/macros.rs", span(OLD, span(NEW)))],
    },
    {
      outcome: "ignored",
      name: "a warning without a location",
      spans: [],
    },
    {
      outcome: "reported",
      name: "a compile error in an exempt file",
      level: "error",
      spans: [span(OLD)],
    },
  ])("$name is $outcome", ({ level = "warning", spans, outcome }) => {
    expect(findings(diagnostic(level, spans), new Set([NEW]))).toEqual(
      outcome === "reported" ? ["the finding"] : [],
    );
  });

  it("reports a finding once and skips cargo's other output", () => {
    const output = [
      JSON.stringify({ reason: "compiler-artifact" }),
      diagnostic("warning", [span(NEW)]),
      "output of a procedural macro",
      diagnostic("warning", [span(NEW)]),
      "",
    ].join("\n");

    expect(findings(output, new Set([NEW]))).toEqual(["the finding"]);
  });
});

function span(file: string, calledAt?: object): object {
  return {
    file_name: file,
    is_primary: true,
    expansion: calledAt === undefined ? null : { span: calledAt },
  };
}

function diagnostic(level: string, spans: object[]): string {
  return JSON.stringify({
    reason: "compiler-message",
    message: { level, spans, rendered: "the finding" },
  });
}
