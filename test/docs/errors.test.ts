import { readdirSync } from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";
import {
  AdmissionError,
  type AdmissionErrorCode,
} from "../../src/admission/index.js";
import { EngineError, type EngineErrorCode } from "../../src/engine/index.js";
import type { WasmFunctionError } from "../../src/common/errors.js";
import {
  FunctionError,
  type FunctionErrorCode,
} from "../../src/function/error.js";
import { fatalFrom } from "../../src/function/response/fatal.js";
import { expectedEncoding } from "../../src/function/server/grpc-encoding.js";
import { expectedTimeout } from "../../src/function/server/grpc-timeout.js";
import { LoaderError, type LoaderErrorCode } from "../../src/loader/index.js";
import { root, textOf } from "../support/committed-files.js";

interface Row {
  readonly section: string;
  readonly code: string;
  readonly cause: string;
  readonly fix: string;
  readonly transient: string;
}

const DOC = textOf("docs/errors.md");
const ROWS = documentedRows(DOC);

/** Constructors of the error classes that can fail a request, by class name. */
const CONSTRUCT: Readonly<
  Record<string, (code: string) => WasmFunctionError<string>>
> = {
  AdmissionError: (code) => new AdmissionError(code as AdmissionErrorCode, ""),
  EngineError: (code) => new EngineError(code as EngineErrorCode, ""),
  FunctionError: (code) => new FunctionError(code as FunctionErrorCode, ""),
  LoaderError: (code) => new LoaderError(code as LoaderErrorCode, ""),
};

/** The error classes allowed in each request phase's section, in the order of docs/errors.md. */
const PHASES: Readonly<Record<string, readonly string[]>> = {
  "Input validation": ["FunctionError", "AdmissionError"],
  "Module selection": ["AdmissionError"],
  "Module resolution": ["LoaderError"],
  "Signature verification": ["LoaderError", "AdmissionError"],
  "Configuration and capabilities": ["AdmissionError"],
  Compilation: ["EngineError", "AdmissionError"],
  Execution: ["EngineError", "FunctionError"],
  "Response checks": ["AdmissionError", "FunctionError"],
};

/** All sections: the request phases, then those for errors that never appear on an XR. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  ...PHASES,
  Startup: ["ConfigError", "FunctionError", "AdmissionError", "LoaderError"],
  "CLI commands": ["FileError", "RenderError"],
  "Signed manifest documents": ["PresenceError"],
};

/** The codes of each error class in the source. */
const DECLARED: ReadonlyMap<string, readonly string[]> = new Map(
  readdirSync(path.join(root, "src"), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .sort()
    .flatMap((file) => declaredCodes(textOf(path.join("src", file)))),
);

const REQUEST_ROWS = ROWS.filter(({ section }) => section in PHASES);

describe("docs/errors.md", () => {
  it("groups the codes by request phase", () => {
    expect([...new Set(ROWS.map(({ section }) => section))]).toEqual(
      Object.keys(SECTIONS),
    );
  });

  it("lists every code of every error class exactly once", () => {
    const documented = ROWS.map((row) => `${classOf(row)} ${row.code}`);
    const declared = [...DECLARED].flatMap(([name, codes]) =>
      codes.map((code) => `${name} ${code}`),
    );

    expect(documented.sort()).toEqual(declared.sort());
  });

  it("lists the gRPC errors for invalid request headers", () => {
    for (const [header, message] of [
      ["grpc-timeout", expectedTimeout],
      ["grpc-encoding", expectedEncoding],
    ]) {
      expect(message).toContain(header);
      expect(DOC).toMatch(
        new RegExp(`^- \`INVALID_ARGUMENT\`: .*\`${header}\``, "m"),
      );
    }
  });

  it.each(ROWS)(
    "error code $code under $section has a cause and a fix",
    (row) => {
      expect(row.cause).not.toBe("");
      expect(row.fix).not.toBe("");
    },
  );

  it.each(REQUEST_ROWS)(
    "error code $code under $section is marked transient if and only if the runtime treats it as transient",
    (row) => {
      const error = CONSTRUCT[classOf(row)]?.(row.code);

      const fatal = fatalFrom(error);
      expect(fatal.code).toBe(row.code);
      expect(row.transient).toBe(
        fatal.permanence === "transient" ? "yes" : "no",
      );
    },
  );

  it.each(ROWS.filter(({ section }) => !(section in PHASES)))(
    "error code $code under $section has no Transient column, because it is never returned as a function result",
    ({ transient }) => {
      expect(transient).toBe("");
    },
  );

  it("documents the code of unexpected errors as transient", () => {
    const { code, permanence } = fatalFrom(new Error("broken"));

    expect(permanence).toBe("transient");
    expect(DOC).toMatch(
      new RegExp(`^\\W${code}\\W is the code of .* is transient`, "m"),
    );
  });
});

/** Some codes exist in two classes; the section determines which one a row documents. */
function classOf({ section, code }: Row): string {
  return (
    SECTIONS[section]?.find((name) => DECLARED.get(name)?.includes(code)) ??
    "unknown"
  );
}

/** Finds the error classes in a file, each with its codes. */
function declaredCodes(source: string): [string, string[]][] {
  const classes = source.matchAll(
    /class (?<name>\w+) extends WasmFunctionError<(?<codes>\w+|"[a-z-]+")>/g,
  );
  return Array.from(classes, ({ groups }) => {
    const { name = "", codes = "" } = groups ?? {};
    const union = codes.startsWith('"') ? codes : unionOf(codes, source);
    const members = Array.from(
      union.matchAll(/"([a-z-]+)"/g),
      ([, m = ""]) => m,
    );
    expect(members.length, `codes of ${name}`).toBeGreaterThan(0);
    return [name, members];
  });
}

function unionOf(type: string, source: string): string {
  const code = source.replaceAll(/\/\*\*.*?\*\//gs, "");
  return new RegExp(`type ${type} =([^;]*);`).exec(code)?.[1] ?? "";
}

function documentedRows(markdown: string): Row[] {
  let section = "";
  const rows: Row[] = [];
  for (const line of markdown.split("\n")) {
    section = /^## (.+)$/.exec(line)?.[1] ?? section;
    const cells = line.split("|").map((cell) => cell.trim());
    const code = /^`([^`]+)`$/.exec(cells[1] ?? "")?.[1];
    if (code === undefined) continue;
    const [, , cause = "", fix = "", transient = ""] = cells;
    rows.push({ section, code, cause, fix, transient });
  }
  return rows;
}
