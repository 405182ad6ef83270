/** Findings of made-up responses, and their reports. */
import { differencesOf } from "../../../../../src/cli/module/compare/diff/responses.js";
import { REPORTS } from "../../../../../src/cli/module/compare/report/report.js";

const VERSION = { name: "a.wasm", found: { module: {} } };

export const nameOf = (at) => `store-${at}`;
export const hashOf = (at) =>
  (Math.imul(at + 1, 0x9e3779b1) >>> 0).toString(16);

/** The differences between two sets of resources, by name. */
export function changedResources(old, next) {
  const response = (resources) => ({
    desired: {
      resources: Object.fromEntries(
        Object.entries(resources).map(([name, resource]) => [
          name,
          { resource },
        ]),
      ),
    },
  });
  return {
    verdict: "changed",
    differences: differencesOf(response(old), response(next)),
  };
}

/** The differences in the fields of a Bucket. */
export const changes = (old, next, name = "bucket") =>
  changedResources(
    { [name]: { kind: "Bucket", ...old } },
    { [name]: { kind: "Bucket", ...next } },
  );

export const effect = (action, name, kind = "Bucket", fields = {}) => ({
  verdict: "changed",
  effects: [{ action, name, kind, object: "", detail: "", ...fields }],
});
export const fails = (reason) => ({ verdict: "fails", reason });

export function fleetReport(format, findingOf, count = 300, fields = {}) {
  const findings = Array.from({ length: count }, (_, at) => ({
    name: `Store/team-${Math.floor(at / 30)}/${nameOf(at)}`,
    verdict: "same",
    reason: null,
    resources: 1,
    differences: [],
    notes: [],
    ...findingOf(at),
  }));
  return REPORTS[format]({
    versions: { old: VERSION, new: VERSION },
    findings,
    notes: [],
    isInFull: false,
    ...fields,
  });
}

/** A report's lines without its summary, with wrapped rows joined and Markdown's markup removed. */
export function linesOf(format, report) {
  const rows = report.trimEnd();
  return format === "text"
    ? rows.replaceAll("\n    ", " ").split("\n").slice(0, -1)
    : rows
        .replace(/`|\*\*/gu, "")
        .split("\n")
        .slice(4);
}
