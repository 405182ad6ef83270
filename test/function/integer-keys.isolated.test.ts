/** V8 takes 12 KB for an object with the key `1023`, unless `setMember` sets it. */
import { describe, expect, it } from "vitest";

import { parseYaml } from "../../src/admission/manifest/yaml-document.js";
import { encodeStruct } from "../../src/function/protobuf/encode-struct.js";
import { decodePart } from "../../src/function/protobuf/same-struct.js";
import {
  hideInStruct,
  restoreSecrets,
} from "../../src/function/secrets/hidden-secrets.js";
import { requestJson } from "../../src/function/secrets/request-json.js";
import { objectFrom } from "../../src/util/formats/json.js";
import { keptBytes } from "../support/heap.js";
import { requestBytes } from "./fixtures.js";

const COUNT = 1_000;
const SECRET = { kind: "Secret", data: { a: "b" } };
const byName = (value) =>
  Object.fromEntries(
    Array.from({ length: COUNT }, (_, at) => [`a${at}`, value]),
  );

function partOf(object) {
  const bytes = encodeStruct(object);
  return { bytes, pieces: [{ start: 0, end: bytes.length }] };
}

/** Each returns a function that builds `COUNT` objects with the key. */
const PLACES = {
  "a decoded Struct"(key) {
    const part = partOf(byName({ [key]: true }));
    return () => decodePart(part, "it");
  },
  "an object whose Secret is hidden"(key) {
    const part = partOf(byName({ [key]: true, secret: SECRET }));
    return () => hideInStruct(part);
  },
  "a returned object whose Secret is restored"(key) {
    const original = byName({ secret: SECRET });
    const returned = byName({ [key]: true });
    return () => restoreSecrets(original, returned);
  },
  "a restored Secret"(key) {
    const original = byName({ [key]: SECRET });
    return () => restoreSecrets(original, byName({}));
  },
  "connection details"(key) {
    const resources = byName({ connectionDetails: { [key]: Buffer.of(1) } });
    const bytes = requestBytes({ observed: { resources } });
    return () => requestJson(bytes);
  },
  "a module manifest in YAML": (key) => () =>
    parseYaml(`- ${key}: true\n`.repeat(COUNT)),
};

describe("an object with an integer key", () => {
  it.each(Object.keys(PLACES))("takes under 1 KB in %s", (place) => {
    const build = PLACES[place]("1023");
    build();

    expect(keptBytes(build)).toBeLessThan(COUNT * 1_000);
  });

  it("has the same members as any other object", () => {
    const keys = ["b", "1023", "4294967294", "0", "__proto__", "1a", "", "7"];
    const entries = keys.map((key) => [key, key]);

    expect(Object.entries(objectFrom(entries))).toEqual(
      Object.entries(Object.fromEntries(entries)),
    );
  });
});
