import type { DescMessage } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

import { RunFunctionRequestSchema } from "../src/gen/run_function_pb.js";

/**
 * Reorders the entries of every map in a RunFunctionRequest, as Crossplane does on each call.
 * @param random returns numbers from 0 up to but excluding 1
 */
export function shuffleMaps(
  request: Uint8Array,
  random: () => number = Math.random,
): Uint8Array {
  const copy = Uint8Array.from(request);
  shuffleMessage(copy, RunFunctionRequestSchema, random);
  return copy;
}

interface Field {
  readonly number: number;
  /** The whole field, including its tag. */
  readonly whole: Uint8Array;
  /** The payload of a length-delimited field; otherwise null. */
  readonly content: Uint8Array | null;
}

/** Shuffles in place, which is possible because no length changes. */
function shuffleMessage(
  bytes: Uint8Array,
  type: DescMessage,
  random: () => number,
): void {
  const others: Uint8Array[] = [];
  const entries: Uint8Array[] = [];
  for (const { number, whole, content } of fieldsOf(bytes)) {
    const field = type.fields.find((each) => each.number === number);
    const isEntry = content !== null && field?.fieldKind === "map";
    const value = isEntry
      ? fieldsOf(content).find((each) => each.number === 2)?.content
      : content;
    if (value && field?.message) shuffleMessage(value, field.message, random);
    if (!isEntry) others.push(whole);
    else entries.splice(Math.floor(random() * (entries.length + 1)), 0, whole);
  }
  if (entries.length > 1) bytes.set(Buffer.concat([...others, ...entries]));
}

function fieldsOf(bytes: Uint8Array): Field[] {
  const reader = new BinaryReader(bytes);
  const fields: Field[] = [];
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const [number, wireType] = reader.tag();
    const isDelimited = wireType === WireType.LengthDelimited;
    const content = isDelimited ? reader.bytes() : null;
    if (!isDelimited) reader.skip(wireType, number);
    fields.push({ number, whole: bytes.subarray(start, reader.pos), content });
  }
  return fields;
}
