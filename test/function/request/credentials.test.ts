import { fromBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";

import {
  maxDataKeys,
  maxEntryNames,
  readCredentials,
  withholdCredentials,
} from "../../../src/function/request/credentials.js";
import { FunctionError } from "../../../src/function/error.js";
import { scanRequest } from "../../../src/function/request/request.js";
import { bytesField } from "../../../src/function/protobuf/wire.js";
import { RunFunctionRequestSchema } from "../../../src/gen/run_function_pb.js";
import { concat, deepStruct, requestBytes } from "../fixtures.js";
import { decodePlain, mapOf, samePlain } from "../plain-decoder.js";
import {
  group,
  join,
  message,
  mistyped,
  part,
  shuffled,
  some,
  text,
  unknownField,
  varint,
  type Part,
} from "../wire-parts.js";

const names = ["db", "cmdb", "registry", "ü", "__proto__", "constructor", ""];
const anyName = fc.constantFrom(...names);
const granting = (...granted: string[]) => new Set(granted);

/** Replaced with a unique secret of the same length once the entry's position is known. */
const placeholder = "hunter2-000";

/** A request field with the field number of `credentials`. */
interface CredentialField {
  readonly part: Part;
  /** Every key in the entry; null if the field is malformed and must never be forwarded. */
  readonly names: readonly string[] | null;
}

const strayInData = some(unknownField, 1);
const anyDataEntry = shuffled(
  some(
    anyName.map((name) => text(1, name)),
    2,
  ),
  some(fc.constantFrom(text(2, placeholder), text(2, ""))),
  strayInData,
).map((parts) => message(1, parts));
const anyCredentialData = shuffled(some(anyDataEntry), strayInData).map(
  (parts) => message(1, parts),
);
const anyValue = shuffled(some(anyCredentialData, 2), strayInData).map(
  (parts) => message(2, parts),
);

/** A map entry with `stray` fields among its keys and values, and a one- or two-byte tag. */
function anyEntry(stray: fc.Arbitrary<Part>): fc.Arbitrary<CredentialField> {
  return fc
    .tuple(
      fc.oneof(
        { weight: 4, arbitrary: anyName.map((name) => [name]) },
        { weight: 1, arbitrary: fc.array(anyName, { maxLength: 3 }) },
      ),
      some(anyValue),
      some(stray, 1),
      fc.boolean(),
    )
    .chain(([keys, values, strays, longTag]) => {
      const parts = [...keys.map((key) => text(1, key)), ...values, ...strays];
      return fc
        .shuffledSubarray(parts, { minLength: parts.length })
        .map((fields) => {
          const entry = message(7, fields);
          return {
            part: longTag
              ? {
                  wire: withPaddedTag(entry.wire),
                  typed: withPaddedTag(entry.typed),
                }
              : entry,
            names: keys.length === 0 ? [""] : keys,
          };
        });
    });
}

/** Re-encodes a field with its tag padded by one byte. */
function withPaddedTag(field: Uint8Array): Uint8Array {
  return concat(Uint8Array.of(0xba, 0x00), field.subarray(1));
}

/** Malformed fields that a conforming decoder skips, but a lax one might read as a credential. */
const anyMalformedField: fc.Arbitrary<CredentialField> = fc
  .oneof(
    mistyped(7),
    fc.constantFrom(
      group(7, text(2, placeholder).wire),
      group(7, concat(group(7, text(1, placeholder).wire).wire)),
    ),
    // A key with the wrong wire type.
    mistyped(1).map(({ wire }) =>
      part(bytesField(7, concat(text(1, "db").wire, wire, secretOf("db")))),
    ),
  )
  .map(({ wire }) => ({
    part: { wire, typed: new Uint8Array() },
    names: null,
  }));

const anyOtherField: fc.Arbitrary<Part> = fc.oneof(
  unknownField,
  fc.constantFrom(
    part(requestBytes({ meta: { tag: "t" } })),
    part(requestBytes({ desired: { resources: { a: { ready: 1 } } } })),
    part(requestBytes({ input: { credentials: { db: "x" } } })),
    part(requestBytes({ requiredResources: { registry: { items: [] } } })),
    message(2, [message(1, [text(1, "")]), unknownPart()]),
    // An unknown group, and a credential nested in another unknown group.
    part(Uint8Array.of(0xc3, 0x3e, 0x08, 0x01, 0xc4, 0x3e)),
    group(1000, message(7, [text(1, "x")]).wire),
  ),
);

interface AnyRequest {
  readonly fields: readonly {
    readonly part: Part;
    /** Undefined if the field is not a credential. */
    readonly names: CredentialField["names"] | undefined;
    readonly secret: string;
  }[];
  readonly bytes: Uint8Array;
}

/** Requests in which every credential has a unique secret. */
function anyRequest(
  field: fc.Arbitrary<CredentialField>,
): fc.Arbitrary<AnyRequest> {
  const other = anyOtherField.map((other) => ({
    part: other,
    names: undefined,
  }));
  return fc
    .array(fc.oneof(field, other), { maxLength: 12 })
    .map((generated) => {
      const fields = generated.map(({ part, names }, index) => {
        const secret = `hunter2-${String(index + 1).padStart(3, "0")}`;
        return { part: withSecret(part, secret), names, secret };
      });
      return { fields, bytes: join(fields.map((each) => each.part)).wire };
    });
}

function withSecret({ wire, typed }: Part, secret: string): Part {
  const plant = (bytes: Uint8Array) => {
    const latin1 = Buffer.from(bytes).toString("latin1");
    return new Uint8Array(
      Buffer.from(latin1.replaceAll(placeholder, secret), "latin1"),
    );
  };
  return { wire: plant(wire), typed: plant(typed) };
}

function unknownPart(): Part {
  return group(1023, varint(7, 1).wire);
}

function secretOf(name: string, key = "password"): Uint8Array {
  const data = message(1, [text(1, key), text(2, `${placeholder}-${name}`)]);
  return message(2, [message(1, [data])]).wire;
}

/** Encodes an entry of `credentials`. */
function credential(...fields: readonly (Part | Uint8Array)[]): Uint8Array {
  return bytesField(
    7,
    concat(...fields.map((each) => ("wire" in each ? each.wire : each))),
  );
}

function includes(bytes: Uint8Array, what: string): boolean {
  return Buffer.from(bytes).includes(what);
}

describe("function/credentials", () => {
  describe("withholdCredentials", () => {
    it("removes every byte of ungranted credentials and keeps all other bytes in order", async () => {
      const field = fc.oneof(
        { weight: 5, arbitrary: anyEntry(unknownField) },
        { weight: 1, arbitrary: anyMalformedField },
      );
      await fc.assert(
        fc.property(
          anyRequest(field),
          fc.subarray(names),
          ({ fields, bytes }, granted) => {
            const isKept = ({ names }: (typeof fields)[number]) =>
              names === undefined ||
              (names?.every((name) => granted.includes(name)) ?? false);

            const forwarded = withholdCredentials(
              scanRequest(bytes),
              new Set(granted),
            );

            const kept = fields.filter(isKept);
            expect(Buffer.from(forwarded).toString("hex")).toBe(
              Buffer.from(join(kept.map((each) => each.part)).wire).toString(
                "hex",
              ),
            );
            for (const each of fields) {
              if (!isKept(each))
                expect(includes(forwarded, each.secret)).toBe(false);
            }
          },
        ),
        { numRuns: 500 },
      );
    });

    it("decodes to the same request with only the granted credentials", async () => {
      await fc.assert(
        fc.property(
          anyRequest(anyEntry(unknownField)),
          fc.subarray(names),
          ({ fields, bytes }, granted) => {
            const forwarded = decodePlain(
              withholdCredentials(scanRequest(bytes), new Set(granted)),
            );

            const original = decodePlain(bytes);
            const carried = mapOf(forwarded.credentials);
            expect(granted).toEqual(
              expect.arrayContaining([...carried.keys()]),
            );
            const isUnambiguous = fields.every(
              (each) => new Set(each.names ?? []).size <= 1,
            );
            for (const name of isUnambiguous ? granted : []) {
              expect(carried.get(name)).toEqual(
                mapOf(original.credentials).get(name),
              );
            }
            original.credentials = [];
            forwarded.credentials = [];
            expect(samePlain(original, forwarded)).toBe(true);
          },
        ),
        { numRuns: 500 },
      );
    });

    it("forwards no ungranted credential from a truncated request", async () => {
      await fc.assert(
        fc.property(
          anyRequest(fc.oneof(anyEntry(unknownField), anyMalformedField)),
          fc.subarray(names),
          fc.nat(),
          ({ fields, bytes }, granted, at) => {
            const cut = bytes.subarray(0, at % (bytes.length + 1));
            let forwarded: Uint8Array;
            try {
              forwarded = withholdCredentials(
                scanRequest(cut),
                new Set(granted),
              );
            } catch (thrown) {
              expect(thrown).toBeInstanceOf(FunctionError);
              expect(thrown).toMatchObject({ code: "wire-malformed" });
              return;
            }
            for (const { names, secret } of fields) {
              if (names === undefined) continue;
              if (names?.every((name) => granted.includes(name))) continue;
              expect(includes(forwarded, secret)).toBe(false);
            }
          },
        ),
        { numRuns: 500 },
      );
    });

    it.each([
      { name: "no credential", bytes: requestBytes(), granted: granting() },
      {
        name: "only granted credentials",
        bytes: concat(
          credential(text(1, "db"), secretOf("db")),
          requestBytes(),
          credential(secretOf("db"), text(1, "db")),
        ),
        granted: granting("db"),
      },
    ])("does not copy a request with $name", ({ bytes, granted }) => {
      expect(withholdCredentials(scanRequest(bytes), granted)).toBe(bytes);
    });

    it.each([
      {
        name: "forwards an entry with one granted name",
        fields: [text(1, "db")],
        kept: true,
      },
      {
        name: "withholds an entry with an ungranted name",
        fields: [text(1, "registry")],
        kept: false,
      },
      { name: "withholds an entry without a name", fields: [], kept: false },
      {
        name: "withholds an entry with an empty name",
        fields: [text(1, "")],
        kept: false,
      },
      {
        name: "forwards an entry with two granted names",
        fields: [text(1, "db"), text(1, "cmdb")],
        kept: true,
      },
      {
        name: "withholds an entry with a granted name after an ungranted one",
        fields: [text(1, "registry"), text(1, "db")],
        kept: false,
      },
      {
        name: "withholds an entry with a granted name before an ungranted one",
        fields: [text(1, "db"), text(1, "registry")],
        kept: false,
      },
      {
        name: "withholds an entry named like an inherited property",
        fields: [text(1, "__proto__")],
        kept: false,
      },
      {
        name: "withholds an entry with a name encoded as a varint",
        fields: [text(1, "db"), varint(1, 2)],
        kept: false,
      },
      {
        name: "withholds an entry with a name encoded as a group",
        fields: [group(1, text(1, "db").wire), text(1, "db")],
        kept: false,
      },
      {
        name: "forwards a granted entry whose value is encoded as a varint",
        fields: [text(1, "db"), varint(2, 2)],
        kept: true,
      },
      {
        name: "forwards a granted entry that has an ungranted name inside an unknown group",
        fields: [group(1023, text(1, "registry").wire), text(1, "db")],
        kept: true,
      },
    ])("$name", ({ fields, kept }) => {
      for (const bytes of [
        credential(...fields, secretOf("x")),
        credential(secretOf("x"), ...fields),
      ]) {
        const forwarded = withholdCredentials(
          scanRequest(concat(bytes, requestBytes())),
          granting("db", "cmdb"),
        );

        expect(includes(forwarded, "hunter2")).toBe(kept);
      }
    });

    it("treats an entry without a key as the credential with the empty name", () => {
      const bytes = credential(secretOf("x"));

      expect(withholdCredentials(scanRequest(bytes), granting(""))).toBe(bytes);
    });

    it.each([
      {
        name: "a name that is not UTF-8",
        entry: Uint8Array.of(10, 1, 0xff),
        want: "a string is not UTF-8",
      },
      {
        name: "a truncated field",
        entry: concat(text(1, "db").wire, Uint8Array.of(0x12, 5, 1)),
        want: "a field is truncated",
      },
      {
        name: "an unterminated group",
        entry: concat(text(1, "db").wire, Uint8Array.of(0xc3, 0x3e)),
        want: "a varint is truncated",
      },
    ])(
      "refuses an entry with $name, and never forwards it",
      ({ entry, want }) => {
        const request = scanRequest(bytesField(7, entry));

        expect(() => withholdCredentials(request, granting("db"))).toThrow(
          `not a protobuf message: ${want}`,
        );
        // With no grants, the entry is removed without being parsed.
        expect(withholdCredentials(request, granting())).toHaveLength(0);
      },
    );

    it("removes a credential that follows an unknown group", () => {
      const unknown = Uint8Array.of(0xc3, 0x3e, 0x08, 0x01, 0xc4, 0x3e);
      const bytes = concat(
        unknown,
        credential(text(1, "registry"), secretOf("registry")),
        unknown,
        requestBytes(),
      );

      const forwarded = withholdCredentials(scanRequest(bytes), granting("db"));

      expect(new Uint8Array(forwarded)).toEqual(
        concat(unknown, unknown, requestBytes()),
      );
    });

    it("leaves no credential for the generated decoder to find", () => {
      const bytes = concat(
        requestBytes(),
        credential(text(1, "db"), secretOf("db")),
      );

      const forwarded = withholdCredentials(scanRequest(bytes), granting());

      const decoded = fromBinary(RunFunctionRequestSchema, forwarded);
      expect(decoded.credentials).toEqual({});
      expect(decoded.meta?.tag).toBe("a-tag");
    });

    it.each([
      {
        name: "stops decoding an entry's names at the first ungranted one",
        names: ["registry", "db"],
        decodes: 1,
        kept: false,
      },
      {
        name: "decodes each name of a granted entry once",
        names: new Array<string>(maxEntryNames).fill("db"),
        decodes: maxEntryNames,
        kept: true,
      },
    ])("$name", ({ names, decodes, kept }) => {
      const parts = names.map((name) => text(1, name));
      const more = kept ? [] : new Array<Part>(1000).fill(text(1, "db"));
      const request = scanRequest(credential(...parts, ...more));
      const decode = vi.spyOn(TextDecoder.prototype, "decode");
      try {
        const forwarded = withholdCredentials(request, granting("db"));

        expect(forwarded.length > 0).toBe(kept);
        expect(decode).toHaveBeenCalledTimes(decodes);
      } finally {
        decode.mockRestore();
      }
    });

    it("refuses an entry with more than 8 granted names", () => {
      const parts = new Array<Part>(maxEntryNames + 1).fill(text(1, "db"));
      const request = scanRequest(credential(...parts));

      expect(() => withholdCredentials(request, granting("db"))).toThrow(
        "key occurs more than 8 times",
      );
      expect(withholdCredentials(request, granting())).toHaveLength(0);
    });

    it("does not parse observed state, however deeply nested", () => {
      const deep = bytesField(2, bytesField(1, bytesField(1, deepStruct(1e5))));
      const bytes = concat(requestBytes(), deep);

      expect(withholdCredentials(scanRequest(bytes), granting("db"))).toBe(
        bytes,
      );
    });
  });

  describe("readCredentials", () => {
    it("reads the same data as a protobuf decoder, for any request encoding", async () => {
      const stray = fc.oneof(unknownField, mistyped(1), mistyped(2));
      let found = 0;
      await fc.assert(
        fc.property(
          anyRequest(anyEntry(stray)),
          fc.subarray(names),
          ({ fields, bytes }, requested) => {
            const typed = join(fields.map((each) => each.part)).typed;
            const want = mapOf(decodePlain(typed).credentials);

            const got = readCredentials(scanRequest(bytes), requested);

            const present = requested.filter((name) => want.has(name));
            expect([...got.keys()].sort()).toEqual(present.sort());
            for (const [name, data] of got) {
              const entries = want.get(name)?.source.value?.data ?? [];
              const decoded = mapOf(entries);
              expect(sortedEntries(data)).toEqual(sortedEntries(decoded));
              found += data.size;
            }
          },
        ),
        { numRuns: 500 },
      );
      expect(found).toBeGreaterThan(100);
    });

    it("distinguishes an empty credential from a missing one", () => {
      const request = scanRequest(credential(text(1, "db")));

      const got = readCredentials(request, ["db", "cmdb"]);

      expect([...got]).toEqual([["db", new Map()]]);
    });

    it("merges a split value, and keeps the last of two equal keys", () => {
      const piece = (key: string, value: string) =>
        message(2, [message(1, [message(1, [text(1, key), text(2, value)])])]);
      const request = scanRequest(
        credential(
          piece("user", "a"),
          piece("password", "b"),
          text(1, "db"),
          piece("user", "c"),
        ),
      );

      const got = readCredentials(request, ["db"]);

      expect(sortedEntries(got.get("db") ?? new Map())).toEqual([
        ["password", "b"],
        ["user", "c"],
      ]);
    });

    it("uses only the last of two entries with the same name", () => {
      const request = scanRequest(
        concat(
          credential(text(1, "db"), secretOf("db", "old")),
          credential(text(1, "db"), secretOf("db", "new")),
        ),
      );

      expect([
        ...(readCredentials(request, ["db"]).get("db")?.keys() ?? []),
      ]).toEqual(["new"]);
    });

    it("does not parse the request when no names are requested", () => {
      const request = scanRequest(bytesField(7, Uint8Array.of(0xff)));

      expect(readCredentials(request, []).size).toBe(0);
      expect(() => readCredentials(request, ["db"])).toThrow(
        "not a protobuf message",
      );
    });

    it.each([
      { name: "a varint", bytes: varint(7, 1).wire },
      { name: "a group", bytes: group(7, text(1, "db").wire).wire },
    ])("ignores a credentials field that is encoded as $name", ({ bytes }) => {
      expect(readCredentials(scanRequest(bytes), ["db"]).size).toBe(0);
    });

    it("limits the total number of keys across all requested credentials", () => {
      const keys = (count: number) =>
        bytesField(
          2,
          bytesField(1, Buffer.alloc(2 * count, bytesField(1, Buffer.of()))),
        );
      const request = scanRequest(
        concat(
          credential(text(1, "db"), keys(maxDataKeys - 1)),
          credential(text(1, "cmdb"), keys(1)),
          credential(text(1, "api"), keys(2)),
        ),
      );

      expect(readCredentials(request, ["db", "cmdb"]).size).toBe(2);
      expect(() => readCredentials(request, ["db", "api"])).toThrow(
        "the step's credentials have more than 16384 keys",
      );
    });

    it.each([
      { name: "value", piece: bytesField(2, Buffer.of()) },
      {
        name: "credential_data",
        piece: bytesField(2, Buffer.alloc(2 * 65, bytesField(1, Buffer.of()))),
      },
    ])(
      "refuses a credential in which $name occurs more than 64 times",
      ({ name, piece }) => {
        const count = name === "value" ? 65 : 1;
        const pieces = new Array<Uint8Array>(count).fill(piece);
        const request = scanRequest(credential(text(1, "db"), ...pieces));

        expect(() => readCredentials(request, ["db"])).toThrow(
          `${name} occurs more than 64 times`,
        );
      },
    );

    it("refuses a malformed credential", () => {
      const broken = bytesField(2, Uint8Array.of(0xff));
      const request = scanRequest(credential(text(1, "db"), broken));

      expect(() => readCredentials(request, ["db"])).toThrow(
        "not a protobuf message",
      );
    });
  });
});

function sortedEntries(
  data: ReadonlyMap<string, Uint8Array | null>,
): string[][] {
  return [...data]
    .map(([key, value]) => [key, Buffer.from(value ?? []).toString("latin1")])
    .sort(([a = ""], [b = ""]) => (a < b ? -1 : 1));
}
