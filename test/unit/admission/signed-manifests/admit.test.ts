import { describe, expect, it } from "vitest";

import {
  admitManifest,
  checkAlias,
} from "../../../../src/admission/signed-manifests/admit.js";
import {
  canonicalBytes,
  digestOf,
} from "../../../../src/admission/signed-manifests/canonical.js";
import { type Fields, read, wiki, withdrawn } from "./documents.js";

const HOST = "obin/local/dev";
const candidateOf = (fields: Fields) => {
  const manifest = read(fields);
  return { manifest, digest: digestOf(canonicalBytes(manifest)) };
};
const elsewhere = { coordinate: "obin/local/prod", domain: "obin" };
const acme = { coordinate: HOST, domain: "acme" };

function outcome(work: () => unknown): unknown {
  try {
    return work();
  } catch (thrown) {
    return (thrown as { code: string }).code;
  }
}

describe("admission/signed-manifests/admit", () => {
  it.each([
    ["A1", null, wiki, "accept"],
    ["A2", null, withdrawn, "accept"],
    ["A3", wiki, wiki, "replay"],
    [
      "A4",
      wiki,
      { ...wiki, workloads: [{ service: "backend", container: "backend2" }] },
      "rewritten-generation",
    ],
    ["A5", wiki, { ...wiki, generation: 6 }, "stale-generation"],
    [
      "A6",
      wiki,
      { ...wiki, generation: "=18446744073709551615", alias: "other" },
      "accept",
    ],
    ["A7", wiki, withdrawn, "accept"],
    ["A8", withdrawn, { ...wiki, generation: 9 }, "withdrawn"],
    ["A9", withdrawn, withdrawn, "replay"],
    ["A10", withdrawn, wiki, "stale-generation"],
    ["A11", withdrawn, { ...wiki, generation: 8 }, "rewritten-generation"],
    ["A12", null, { ...wiki, host: elsewhere }, "wrong-host"],
    [
      "A13",
      { ...wiki, host: elsewhere },
      { ...wiki, generation: 8 },
      "wrong-host",
    ],
    ["A14", wiki, { ...wiki, host: acme, generation: 8 }, "wrong-domain"],
    ["A14", wiki, { ...withdrawn, host: acme }, "wrong-domain"],
    ["A15", wiki, { ...wiki, host: acme, generation: 6 }, "wrong-domain"],
    ["A16", { ...wiki, binding: "another" }, wiki, "applied-unusable"],
    [
      "A17",
      { ...wiki, generation: "=9007199254740993" },
      { ...wiki, generation: "=9007199254740992" },
      "stale-generation",
    ],
  ] as [string, Fields | null, Fields, string][])(
    "[%s] accepts, replays or refuses a manifest based on the one already applied",
    (_id, previous, candidate, want) => {
      const applied = previous && candidateOf(previous);

      expect(
        outcome(() => admitManifest(HOST, applied, candidateOf(candidate))),
      ).toBe(want);
    },
  );
});

describe("admission/signed-manifests/admit alias", () => {
  const other = { ...wiki, binding: "acme.local.other" };

  it.each([
    ["L1", null, { alias: "codefly" }, "collision"],
    ["L1", null, { alias: "codefly.admin" }, "collision"],
    ["L2", null, { alias: "codeflyer" }, undefined],
    ["L2", null, { alias: "codefly-x" }, undefined],
    ["L3", other, {}, "collision"],
    ["L4", { ...withdrawn, binding: "acme.local.other" }, {}, undefined],
    ["L5", { ...other, host: elsewhere }, {}, undefined],
    ["L6", wiki, {}, undefined],
    ["L6", wiki, { alias: "wiki2" }, undefined],
    ["L7", { ...other, alias: "codefly.old" }, { alias: "fresh" }, undefined],
    ["L8", other, { ...withdrawn }, undefined],
  ] as [string, Fields | null, Fields, string | undefined][])(
    "[%s] allows an alias only if it is not reserved or used by another live binding",
    (_id, applied, change, want) => {
      const others = applied === null ? [] : [read(applied)];
      const candidate = read({ ...wiki, ...change });

      expect(outcome(() => checkAlias(["codefly"], others, candidate))).toBe(
        want,
      );
    },
  );
});
