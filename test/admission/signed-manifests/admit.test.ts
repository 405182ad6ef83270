import { describe, expect, it } from "vitest";

import {
  admitManifest,
  checkAlias,
} from "../../../src/admission/signed-manifests/admit.js";
import {
  canonicalBytes,
  digestOf,
} from "../../../src/admission/signed-manifests/canonical.js";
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
    ["A1", "accepts the first manifest of a binding", null, wiki, "accept"],
    [
      "A2",
      "accepts a withdrawal as the first manifest of a binding",
      null,
      withdrawn,
      "accept",
    ],
    ["A3", "treats the applied manifest as a replay", wiki, wiki, "replay"],
    [
      "A4",
      "refuses different content with the applied generation",
      wiki,
      { ...wiki, workloads: [{ service: "backend", container: "backend2" }] },
      "rewritten-generation",
    ],
    [
      "A5",
      "refuses an older generation",
      wiki,
      { ...wiki, generation: 6 },
      "stale-generation",
    ],
    [
      "A6",
      "accepts the maximum generation with a new alias",
      wiki,
      { ...wiki, generation: "=18446744073709551615", alias: "other" },
      "accept",
    ],
    [
      "A7",
      "accepts the withdrawal of an applied manifest",
      wiki,
      withdrawn,
      "accept",
    ],
    [
      "A8",
      "refuses a newer manifest after a withdrawal",
      withdrawn,
      { ...wiki, generation: 9 },
      "withdrawn",
    ],
    [
      "A9",
      "treats the applied withdrawal as a replay",
      withdrawn,
      withdrawn,
      "replay",
    ],
    [
      "A10",
      "refuses a generation older than the applied withdrawal",
      withdrawn,
      wiki,
      "stale-generation",
    ],
    [
      "A11",
      "refuses a live manifest with the applied withdrawal's generation",
      withdrawn,
      { ...wiki, generation: 8 },
      "rewritten-generation",
    ],
    [
      "A12",
      "refuses a manifest for another host",
      null,
      { ...wiki, host: elsewhere },
      "wrong-host",
    ],
    [
      "A13",
      "refuses a manifest when the applied one is for another host",
      { ...wiki, host: elsewhere },
      { ...wiki, generation: 8 },
      "wrong-host",
    ],
    [
      "A14",
      "refuses a newer manifest from another domain",
      wiki,
      { ...wiki, host: acme, generation: 8 },
      "wrong-domain",
    ],
    [
      "A14",
      "refuses a withdrawal from another domain",
      wiki,
      { ...withdrawn, host: acme },
      "wrong-domain",
    ],
    [
      "A15",
      "reports an older manifest from another domain as wrong-domain, not as stale",
      wiki,
      { ...wiki, host: acme, generation: 6 },
      "wrong-domain",
    ],
    [
      "A16",
      "refuses a manifest when the applied record belongs to another binding",
      { ...wiki, binding: "another" },
      wiki,
      "applied-unusable",
    ],
    [
      "A17",
      "compares generations above 2^53 exactly",
      { ...wiki, generation: "=9007199254740993" },
      { ...wiki, generation: "=9007199254740992" },
      "stale-generation",
    ],
  ] as [string, string, Fields | null, Fields, string][])(
    "[%s] %s",
    (_id, _name, previous, candidate, want) => {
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
    ["L1", "refuses a reserved alias", null, { alias: "codefly" }, "collision"],
    [
      "L1",
      "refuses an alias below a reserved one",
      null,
      { alias: "codefly.admin" },
      "collision",
    ],
    [
      "L2",
      "allows an alias that only starts with a reserved one",
      null,
      { alias: "codeflyer" },
      undefined,
    ],
    [
      "L2",
      "allows a reserved alias with a hyphenated suffix",
      null,
      { alias: "codefly-x" },
      undefined,
    ],
    [
      "L3",
      "refuses an alias that another live binding uses",
      other,
      {},
      "collision",
    ],
    [
      "L4",
      "allows the alias of a withdrawn binding",
      { ...withdrawn, binding: "acme.local.other" },
      {},
      undefined,
    ],
    [
      "L5",
      "allows an alias that is used on another host",
      { ...other, host: elsewhere },
      {},
      undefined,
    ],
    ["L6", "lets a binding keep its alias", wiki, {}, undefined],
    [
      "L6",
      "lets a binding change its alias",
      wiki,
      { alias: "wiki2" },
      undefined,
    ],
    [
      "L7",
      "allows an unused alias when another binding holds a reserved one",
      { ...other, alias: "codefly.old" },
      { alias: "fresh" },
      undefined,
    ],
    [
      "L8",
      "allows a withdrawal whose alias another binding uses",
      other,
      { ...withdrawn },
      undefined,
    ],
  ] as [string, string, Fields | null, Fields, string | undefined][])(
    "[%s] %s",
    (_id, _name, applied, change, want) => {
      const others = applied === null ? [] : [read(applied)];
      const candidate = read({ ...wiki, ...change });

      expect(outcome(() => checkAlias(["codefly"], others, candidate))).toBe(
        want,
      );
    },
  );
});
