import { describe, expect, it } from "vitest";

import { scanRequest } from "../../../src/function/request/request.js";
import { hasUnmetRequirements } from "../../../src/function/response/response-requirements.js";
import { finishResponse } from "../../../src/function/response/response.js";
import { bytesField } from "../../../src/function/protobuf/wire.js";
import { countFieldsRead } from "../fields-read.js";
import { concat, requestBytes, responseBytes } from "../fixtures.js";

const name = (text: string) => bytesField(1, new TextEncoder().encode(text));
const empty = new Uint8Array();

/** Each Requirements field, and the request field that satisfies it. */
const kinds = [
  { required: "extraResources", provided: "extraResources" },
  { required: "resources", provided: "requiredResources" },
  { required: "schemas", provided: "requiredSchemas" },
] as const;

function requiring(field: string, ...names: string[]): Uint8Array {
  const selector = { apiVersion: "v1", kind: "ConfigMap" };
  const entries = names.map((each) => [each, selector] as const);
  return responseBytes({
    requirements: { [field]: Object.fromEntries(entries) },
  });
}

function providing(field: string, ...names: string[]): Uint8Array {
  const entries = names.map((each) => [each, {}] as const);
  return requestBytes({
    meta: { tag: "t" },
    [field]: Object.fromEntries(entries),
  });
}

describe("function/response-requirements", () => {
  for (const { required, provided } of kinds) {
    it.each([
      { name: "no keys", request: providing(provided) },
      { name: "another key", request: providing(provided, "b") },
      {
        name: "a key with the same prefix",
        request: providing(provided, "aa", ""),
      },
    ])(
      `reports required ${required} as unmet when the request has $name`,
      ({ request }) => {
        expect(hasUnmetRequirements(requiring(required, "a"), request)).toBe(
          true,
        );
      },
    );

    it.each([
      { name: "the required key", request: providing(provided, "a") },
      {
        name: "the required key among others",
        request: providing(provided, "b", "a", "c"),
      },
    ])(
      `reports required ${required} as met when the request has $name`,
      ({ request }) => {
        expect(hasUnmetRequirements(requiring(required, "a"), request)).toBe(
          false,
        );
      },
    );

    for (const other of kinds.filter((kind) => kind.provided !== provided)) {
      it(`does not accept ${other.provided} for required ${required}`, () => {
        const request = providing(other.provided, "a");

        expect(hasUnmetRequirements(requiring(required, "a"), request)).toBe(
          true,
        );
      });
    }
  }

  // Bit masks with one bit per kind.
  const subsets = [0, 1, 2, 3, 4, 5, 6, 7];
  const chosen = (subset: number) =>
    kinds.filter((_, index) => (subset >> index) & 1);
  const namesOf = (subset: number) =>
    chosen(subset)
      .map(({ required }) => required)
      .join(", ") || "nothing";
  it.each(
    subsets.flatMap((requiredMask) =>
      subsets.map((providedMask) => ({
        requiredMask,
        providedMask,
        required: namesOf(requiredMask),
        provided: namesOf(providedMask),
        outcome:
          (requiredMask & providedMask) === requiredMask ? "met" : "unmet",
      })),
    ),
  )(
    "reports requirements for $required as $outcome when the request provides $provided",
    ({ requiredMask, providedMask, outcome }) => {
      const response = concat(
        ...chosen(requiredMask).map(({ required }) => requiring(required, "a")),
      );
      const request = concat(
        ...chosen(providedMask).map((kind) => providing(kind.provided, "a")),
      );

      expect(hasUnmetRequirements(response, request)).toBe(outcome === "unmet");
    },
  );

  it.each([
    { name: "no requirements", response: responseBytes({ desired: {} }) },
    {
      name: "empty requirements",
      response: responseBytes({ requirements: {} }),
    },
    {
      name: "an unknown Requirements field",
      response: bytesField(5, bytesField(15, name("a"))),
    },
    {
      name: "a mistyped requirements field",
      response: Uint8Array.of(5 * 8, 1),
    },
    {
      name: "a mistyped selector map",
      response: bytesField(5, Uint8Array.of(2 * 8, 1)),
    },
  ])("finds no unmet requirement in a response with $name", ({ response }) => {
    expect(hasUnmetRequirements(response, requestBytes())).toBe(false);
  });

  it.each([
    {
      name: "the last of an entry's two keys wins",
      response: bytesField(5, bytesField(2, concat(name("a"), name("b")))),
      request: providing("requiredResources", "b"),
    },
    {
      name: "an entry without a key has the empty key",
      response: bytesField(5, bytesField(2, empty)),
      request: bytesField(8, bytesField(2, empty)),
    },
    {
      name: "split requirements merge",
      response: concat(
        requiring("resources", "a"),
        requiring("resources", "b"),
      ),
      request: providing("requiredResources", "a", "b"),
    },
    {
      name: "a key may follow its value",
      response: requiring("schemas", "a"),
      request: bytesField(9, concat(bytesField(2, empty), name("a"))),
    },
    {
      name: "a key need not be UTF-8",
      response: bytesField(
        5,
        bytesField(2, bytesField(1, Uint8Array.of(0xff))),
      ),
      request: bytesField(8, bytesField(1, Uint8Array.of(0xff))),
    },
    {
      name: "a key without items satisfies its requirement",
      response: requiring("resources", "a"),
      request: bytesField(8, name("a")),
    },
  ])("matches keys as a decoder does: $name", ({ response, request }) => {
    expect(hasUnmetRequirements(response, request)).toBe(false);
    expect(hasUnmetRequirements(response, providing("context"))).toBe(true);
  });

  it.each([
    {
      name: "a truncated response",
      response: bytesField(5, Uint8Array.of(0x0a)),
      request: providing("requiredResources", "a"),
    },
    {
      name: "a truncated request",
      response: requiring("resources", "a"),
      request: bytesField(8, concat(name("a"), Uint8Array.of(0x12))),
    },
  ])("treats requirements as unmet for $name", ({ response, request }) => {
    expect(hasUnmetRequirements(response, request)).toBe(true);
  });

  const entry = bytesField(2, empty);
  it.each([
    {
      name: "a response",
      response: (count: number) =>
        bytesField(5, Buffer.alloc(entry.length * count, entry)),
      request: () => bytesField(8, empty),
      // The enclosing field is the 100,000th.
      last: 99_999,
    },
    {
      name: "a request",
      response: () => requiring("resources", "a"),
      request: (count: number) =>
        concat(
          Buffer.alloc(entry.length * count, entry),
          bytesField(8, name("a")),
        ),
      // The matching entry and its key are the last two fields.
      last: 99_998,
    },
  ])("scans at most 100,000 fields of $name", ({ response, request, last }) => {
    const isUnmet = (count: number) =>
      hasUnmetRequirements(response(count), request(count));

    expect(isUnmet(last)).toBe(false);
    expect(isUnmet(last + 1)).toBe(true);
  });

  it("stops reading millions of fields at the limit", () => {
    const response = requiring("resources", "a");
    const entries = Buffer.alloc(entry.length * 2_000_000, entry);

    const fieldsRead = countFieldsRead();
    expect(hasUnmetRequirements(response, entries)).toBe(true);
    expect(hasUnmetRequirements(bytesField(5, entries), entries)).toBe(true);

    expect(fieldsRead()).toBeLessThan(500_000);
  });

  it("does not read the request for a response with meta or without requirements", () => {
    const request = {
      ...scanRequest(requestBytes()),
      get bytes(): Uint8Array {
        throw new Error("request was read");
      },
    };
    const finish = (response: Uint8Array) =>
      finishResponse(response, { request, ttlNanos: 1n }, "Path a.wasm");

    expect(() => finish(requiring("resources", "a"))).toThrow(
      "request was read",
    );
    expect(() => finish(responseBytes({ desired: {} }))).not.toThrow();
    expect(() =>
      finish(
        concat(
          requiring("resources", "a"),
          responseBytes({ meta: { tag: "" } }),
        ),
      ),
    ).not.toThrow();
  });

  it("does not take an internal error for an unmet requirement", () => {
    expect(() => hasUnmetRequirements(null, empty)).toThrow(TypeError);
  });
});
