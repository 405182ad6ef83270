/** XRs, Compositions, modules and recordings of an example API, for the tests of the CLI. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

import { goGuest } from "./go-guests.js";

export const TIME = "2026-12-24T10:11:12.345Z";
export const REDACTED_BASE64 = Buffer.from("(left out)").toString("base64");

/** Adds the helpers for this example to a workspace. */
export function withBuckets(workspace) {
  const { at, write } = workspace;
  return {
    ...workspace,
    /** Builds a version of `test/guests/go-buckets`. */
    build: async (name: string, version: 1 | 2) =>
      write(name, await goGuest("go-buckets", `-X main.version=${version}`)),
    /**
     * Writes a recording as a server would. Each request ran `old.wasm` unless it names another
     * module.
     */
    record: (file: string, ...requests: readonly Recorded[]) => {
      const lines = requests.map(
        ({
          name = "team-a/logs",
          spec,
          input,
          observed,
          request,
          module = "old.wasm",
          ...about
        }) => {
          const hash = createHash("sha256").update(readFileSync(at(module)));
          return JSON.stringify({
            kind: "RecordedRequest",
            version: 1,
            time: TIME,
            outcome: "ok",
            resource: `XBucket/${name}`,
            leftOut: [],
            ...about,
            module: {
              type: "Path",
              location: module,
              digest: `sha256:${hash.digest("hex")}`,
            },
            request: {
              observed: {
                composite: { resource: xr(name, spec) },
                resources: observed,
              },
              input: inputOf({
                module: { type: "Path", path: module },
                ...input,
              }),
              ...request,
            },
          });
        },
      );
      write(file, `${lines.join("\n")}\n`);
    },
  };
}

export interface Recorded {
  readonly name?: string;
  readonly spec?: object;
  readonly input?: object;
  readonly observed?: object;
  readonly request?: object;
  readonly module?: string;
  readonly time?: string;
  readonly step?: string;
  readonly generation?: number;
  readonly outcome?: string;
  readonly leftOut?: readonly string[];
}

export function xr(path: string, spec = {}, metadata = {}) {
  const [namespace = "", name = ""] = path.split("/");
  return {
    apiVersion: "example.org/v1",
    kind: "XBucket",
    metadata: { namespace, name, uid: `uid-${name}`, ...metadata },
    spec: { region: "us-east-1", ...spec },
  };
}

export function inputOf(fields = {}) {
  return {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "Path", path: "old.wasm" },
    ...fields,
  };
}

/** A Composition with one step per named Input. Null creates a step for another function. */
export function composition(inputs: Record<string, object | null>, step = {}) {
  return {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "buckets" },
    spec: {
      compositeTypeRef: { apiVersion: "example.org/v1", kind: "XBucket" },
      pipeline: Object.entries(inputs).map(([name, input]) => ({
        step: name,
        functionRef: { name: input ? "function-wasm" : "function-other" },
        ...(input && { input: inputOf(input), ...step }),
      })),
    },
  };
}

export const TMP_MANIFEST = {
  abi: 1,
  name: "buckets",
  version: "1.0.0",
  requires: { filesystem: { privateTmp: true } },
};
export const TMP_FOR_ALL = `@id("tmp-for-all") permit (principal, action == Action::"usePrivateTmp", resource);\n`;
export const NOT_FOR_C = `${TMP_FOR_ALL}@id("not-for-c") forbid (principal, action == Action::"usePrivateTmp", resource) when { principal.namespace == "team-c" };\n`;
