import { describe, expect, it } from "vitest";

import { file_run_function as contract } from "../../src/gen/run_function_pb.js";
import { textOf } from "../support/committed-files.js";

/**
 * The Rust template includes its generated messages, so that users need no protoc. If this test
 * fails, regenerate them from proto/run_function.proto with
 * `prost_build::Config::new().btree_map(["."]).compile_protos(…)` and rustfmt, and keep the file's
 * header.
 */
describe("sdk/bindings", () => {
  it("the Rust bindings have every field and enum value of the protocol, with its number", () => {
    const numbers = [
      ...contract.messages.flatMap(({ name, fields }) =>
        fields.map((field) => `${name}.${field.name} = ${field.number}`),
      ),
      ...contract.enums.flatMap(({ name, values }) =>
        values.map((value) => `${name}.${value.localName} = ${value.number}`),
      ),
    ];

    const bindings = rustNumbers(textOf("sdk/rust/guest/fnv1.rs"));

    expect(bindings.sort()).toEqual(numbers.map(normalize).sort());
  });
});

/** Lists every field and enum value in prost bindings, as `message.field = 1`. */
function rustNumbers(bindings: string): string[] {
  // prost generates a oneof as an enum, in a module named after its message.
  const items = bindings.split(/^(?=pub (?:struct|mod|enum) )/m);
  return items.flatMap((item) => {
    const name = /^pub \w+ (?<name>\w+)/.exec(item)?.groups?.["name"] ?? "";
    const fields = item.matchAll(
      /\btag = "(?<number>\d+)"\)\]\n +(?:pub )?(?:r#)?(?<field>\w+)/g,
    );
    const values = item.matchAll(/^ {4}(?<field>\w+) = (?<number>\d+),$/gm);
    return [...fields, ...values].map(({ groups }) =>
      normalize(`${name}.${groups?.["field"]} = ${groups?.["number"]}`),
    );
  });
}

/** Removes case and underscores, which differ between languages. */
function normalize(name: string): string {
  return name.replaceAll("_", "").toLowerCase();
}
