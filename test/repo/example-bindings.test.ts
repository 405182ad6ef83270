import { describe, expect, it } from "vitest";

import { file_run_function as contract } from "../../src/gen/run_function_pb.js";
import { textOf } from "./committed-files.js";

/**
 * The Rust example includes its messages, so that nobody needs protoc. When the test fails, generate
 * them from proto/run_function.proto again, and keep the first lines of the file:
 * prost_build::Config::new().btree_map(["."]).compile_protos(…), and rustfmt
 */
describe("repo/example-bindings", () => {
  it("Rust has every message, field and number", () => {
    const numbers = [
      ...contract.messages.flatMap(({ name, fields }) =>
        fields.map((field) => `${name}.${field.name} = ${field.number}`),
      ),
      ...contract.enums.flatMap(({ name, values }) =>
        values.map((value) => `${name}.${value.localName} = ${value.number}`),
      ),
    ];

    const bindings = rustNumbers(textOf("examples/rust/src/fnv1.rs"));

    expect(bindings.sort()).toEqual(numbers.map(plain).sort());
  });
});

/** Every field and every value of an enum in bindings of prost, as `message.field = 1`. */
function rustNumbers(bindings: string): string[] {
  // A oneof of a message is an enum in a module of that message's name.
  const items = bindings.split(/^(?=pub (?:struct|mod|enum) )/m);
  return items.flatMap((item) => {
    const name = /^pub \w+ (?<name>\w+)/.exec(item)?.groups?.["name"] ?? "";
    const fields = item.matchAll(
      /\btag = "(?<number>\d+)"\)\]\n +(?:pub )?(?:r#)?(?<field>\w+)/g,
    );
    const values = item.matchAll(/^ {4}(?<field>\w+) = (?<number>\d+),$/gm);
    return [...fields, ...values].map(({ groups }) =>
      plain(`${name}.${groups?.["field"]} = ${groups?.["number"]}`),
    );
  });
}

/** Languages write the same name in different ways. */
function plain(name: string): string {
  return name.replaceAll("_", "").toLowerCase();
}
