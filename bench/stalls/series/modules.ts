/** Series of distinct modules, whose metadata the addon keeps outside the JavaScript heap. */
import { customSection } from "../../guests.js";
import { assembleCoreModule } from "../../../test/support/wasm-binary.js";
import type { SweepRegistry } from "../registry.js";
import { distinctSeries } from "./distinct.js";
import { fixedModule } from "./guest.js";
import type { Series } from "./series.js";
import { stepRequest } from "./step.js";

type Build = (index: number) => Promise<Uint8Array>;

const TABLES = 20;
const TABLE_ENTRIES = 100_000;
const TYPES = 5_000;
/** Each parameter is one bit of a type's number, so that no two modules share a type. */
const TYPE_BITS = 24;
/** The size limit of compiled code grows with the size of the module. */
const PADDING = `(data "${"x".repeat(100_000)}")`;

export function moduleSeries(registry: SweepRegistry): Series[] {
  const requestFor = (build: Build) => async (index: number) =>
    stepRequest({
      step: "restricted",
      module: { ref: registry.publishModule(await build(index)) },
    });
  return [
    distinctSeries({
      name: "modules: table entries",
      count: 50,
      request: requestFor(versionsOf(tableEntries)),
      isNative: true,
    }),
    distinctSeries({
      name: "modules: many types",
      count: 50,
      request: requestFor((index) =>
        fixedModule({ declarations: types(index) + PADDING }),
      ),
      isNative: true,
    }),
    distinctSeries({
      name: "modules: long export names",
      count: 90,
      request: requestFor(versionsOf(longExportNames)),
      isNative: true,
    }),
    distinctSeries({
      name: "modules: tiny ones",
      count: 270,
      request: requestFor(versionsOf(() => "")),
      isNative: true,
      // A low limit stands in for a pod's, which takes many thousands of modules to reach.
      maxOpenFiles: 512,
    }),
    distinctSeries({
      name: "modules: refused for long import names",
      count: 110,
      request: requestFor((index) =>
        Promise.resolve(withUnknownImports(index)),
      ),
      response: /import/u,
    }),
  ];
}

/** Assembles a module once, and gives each version its own digest. */
function versionsOf(declarations: () => string): Build {
  let module: Promise<Uint8Array> | undefined;
  return async (index) => {
    module ??= fixedModule({ declarations: declarations() });
    return Buffer.concat([await module, customSection(`version ${index}`)]);
  };
}

function tableEntries(): string {
  return `(table funcref (elem ${"1 ".repeat(TABLE_ENTRIES)}))`.repeat(TABLES);
}

function types(version: number): string {
  return Array.from({ length: TYPES }, (_, at) => {
    const bits = (version * TYPES + at).toString(2).padStart(TYPE_BITS, "0");
    const parameters = bits.replace(/./gu, (bit) =>
      bit === "0" ? " i32" : " i64",
    );
    return `(type (func (param${parameters})))`;
  }).join("\n");
}

function longExportNames(): string {
  return longNames(40, "export")
    .map((name) => `(export "${name}" (memory 0))`)
    .join("\n");
}

function withUnknownImports(version: number): Uint8Array {
  const imports = longNames(20, String(version)).map((name) => ({
    module: "env",
    name,
  }));
  return assembleCoreModule({ imports });
}

/** A name may have 100,000 bytes. */
function longNames(count: number, prefix: string): string[] {
  return Array.from({ length: count }, (_, at) =>
    `${prefix}-${at}`.padEnd(99_000, "x"),
  );
}
