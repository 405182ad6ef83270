import { toJson } from "@bufbuild/protobuf";
import { fileDesc } from "@bufbuild/protobuf/codegenv2";
import {
  file_google_protobuf_duration,
  file_google_protobuf_struct,
  FileDescriptorProtoSchema,
} from "@bufbuild/protobuf/wkt";
import { describe, expect, it } from "vitest";

import { file_run_function as contract } from "../../src/gen/run_function_pb.js";
import { textOf } from "./committed-files.js";

/**
 * These examples bring their messages along, so that nobody needs protoc. When a test fails, make
 * them from proto/run_function.proto again, and keep the first lines of each file:
 *
 * - python -m grpc_tools.protoc -I proto --python_out=. --pyi_out=. run_function.proto
 * - prost_build::Config::new().btree_map(["."]).compile_protos(…), and rustfmt
 */
describe("repo/example-bindings", () => {
  const python = "examples/python/run_function_pb2";

  it("Python has the descriptor of proto/run_function.proto", () => {
    const literal = /AddSerializedFile\(b'(?<bytes>.*)'\)$/m.exec(
      textOf(`${python}.py`),
    );
    const bytes = pythonBytes(literal?.groups?.["bytes"] ?? "");

    const { proto } = fileDesc(bytes.toString("base64"), [
      file_google_protobuf_duration,
      file_google_protobuf_struct,
    ]);

    expect(toJson(FileDescriptorProtoSchema, proto)).toEqual(
      toJson(FileDescriptorProtoSchema, contract.proto),
    );
  });

  it("Python's types have every field", () => {
    const typed = [
      ...textOf(`${python}.pyi`).matchAll(
        /^class (?<message>\w+)\(_message\.Message\):\n {4}__slots__ = \((?<fields>.*)\)$/gm,
      ),
    ].flatMap(({ groups }) =>
      [...(groups?.["fields"] ?? "").matchAll(/\w+/g)].map(
        ([field]) => `${groups?.["message"]}.${field}`,
      ),
    );

    expect(typed.sort()).toEqual(
      contract.messages
        .flatMap(({ name, fields }) => fields.map((f) => `${name}.${f.name}`))
        .sort(),
    );
  });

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

/** Reads what is between the quotes of a Python literal of bytes. */
function pythonBytes(literal: string): Buffer {
  const named: Record<string, string> = { n: "\n", r: "\r", t: "\t" };
  const text = literal.replace(
    /\\(?:x(?<hex>[0-9a-f]{2})|(?<octal>[0-7]{1,3})|(?<other>.))/g,
    (...match) => {
      const { hex, octal, other } = match.at(-1) as Record<string, string>;
      if (hex !== undefined) return String.fromCharCode(parseInt(hex, 16));
      if (octal !== undefined) return String.fromCharCode(parseInt(octal, 8));
      return named[other ?? ""] ?? other ?? "";
    },
  );
  return Buffer.from(text, "latin1");
}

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
