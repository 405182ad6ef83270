import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach } from "vitest";
import { parseAllDocuments } from "yaml";

import { addRenderCommand } from "../../../src/cli/render.js";
import type { RunFunctionRequest } from "../../../src/gen/run_function_pb.js";
import type { Clock } from "../../../src/common/ports.js";
import {
  type FunctionServer,
  type Script,
  serveFunction,
} from "../function-server.js";
import { tempDir } from "../../support/harness/workspace.js";
import { runCommander } from "../../support/harness/commander.js";
import type { CommandResult } from "../../support/harness/command.js";

/** The system clock. */
export const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

export const xrYaml = `
apiVersion: example.org/v1
kind: XThing
metadata:
  name: thing
  namespace: team-a
spec:
  size: 3
status:
  old: true
`;
export const functionsYaml = `
apiVersion: pkg.crossplane.io/v1
kind: Function
metadata:
  name: fn
  annotations:
    render.crossplane.io/runtime: Development
`;

/**
 * A Composition with one step per argument. Each step calls `fn`, and the argument is its
 * additional YAML.
 */
export function compositionYaml(...steps: string[]): string {
  const pipeline = steps.map(
    (fields, i) =>
      `  - step: step-${i + 1}\n    functionRef: {name: fn}\n${fields.replace(/^/gm, "    ")}`,
  );
  return `
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: {name: things, labels: {channel: stable}}
spec:
  compositeTypeRef: {apiVersion: example.org/v1, kind: XThing}
  mode: Pipeline
  pipeline:
${pipeline.join("\n")}
`;
}

/** The XRD of `xrYaml`. By default its spec accepts any field. */
export function xrdJson(properties = {}, fields = {}): string {
  const spec = { "x-kubernetes-preserve-unknown-fields": true };
  const openAPIV3Schema = { properties: { spec, ...properties } };
  return JSON.stringify({
    apiVersion: "apiextensions.crossplane.io/v2",
    kind: "CompositeResourceDefinition",
    spec: {
      group: "example.org",
      names: { kind: "XThing" },
      versions: [{ name: "v1", schema: { openAPIV3Schema } }],
      ...fields,
    },
  });
}

/** The current test's directory and its fake function server, if any. */
export const rig: { dir: string; server: FunctionServer | undefined } = {
  dir: "",
  server: undefined,
};

/** Creates an XR, a Composition and a Functions file before each test, and cleans up afterwards. */
export function useRig(): void {
  beforeEach(async () => {
    rig.dir = tempDir();
    await write("xr.yaml", xrYaml);
    await write("composition.yaml", compositionYaml(""));
    await write("functions.yaml", functionsYaml);
  });

  afterEach(async () => {
    await rig.server?.close();
    rig.server = undefined;
  });
}

/** Writes a file into the test's directory. */
export async function write(name: string, content: string): Promise<string> {
  const file = join(rig.dir, name);
  await writeFile(file, content);
  return file;
}

/** Starts a fake function. Later commands use it as `--target`. */
export async function serve(
  script: Script,
  version?: "v1" | "v1beta1",
): Promise<RunFunctionRequest[]> {
  rig.server = await serveFunction(script, version);
  return rig.server.requests;
}

interface Outcome extends CommandResult {
  readonly documents: unknown[];
}

/** Runs `render` in-process on the default files, against the fake function if one is running. */
export async function run(...flags: string[]): Promise<Outcome> {
  const files = ["xr.yaml", "composition.yaml", "functions.yaml"];
  return await runWith(
    files.map((name) => join(rig.dir, name)),
    flags,
  );
}

/** Like {@link run}, with the given files. */
export async function runWith(
  files: readonly string[],
  flags: readonly string[] = [],
): Promise<Outcome> {
  const host = {
    clock,
    env: {},
    openLocalHost: () => Promise.reject(new Error("nothing runs here")),
  };
  const { server } = rig;
  const target = server && ["--target", `127.0.0.1:${server.port}`];
  const result = await runCommander(
    (program) => addRenderCommand(program, host),
    ["render", ...files, ...(target ?? []), ...flags],
  );
  const parsed = parseAllDocuments(result.stdout);
  const documents =
    "empty" in parsed ? [] : parsed.map((document): unknown => document.toJS());
  return { ...result, documents };
}

export function withoutPlan(stderr: string): string {
  return stderr.replace(/^render: plan: .*\n/gmu, "");
}

/** The warnings on stderr, without their prefix and code. */
export function warningsIn(stderr: string): string[] {
  return [...stderr.matchAll(/^render: warning: (.*) \[[a-z-]+\]$/gmu)].map(
    ([, text]) => text,
  );
}

/** Writes objects as a List, in JSON. */
export function writeList(name: string, ...items: object[]): Promise<string> {
  return write(name, JSON.stringify({ apiVersion: "v1", kind: "List", items }));
}

/** An existing composed resource of the XR in `xrYaml`. */
export function observedAs(name: string, resource, metadata = {}) {
  const annotations = { "crossplane.io/composition-resource-name": name };
  return {
    ...resource,
    metadata: {
      name: `${name}-1`,
      namespace: "team-a",
      annotations,
      ...metadata,
    },
  };
}

/** The desired state of a response with these resources. */
export function desiring(resources: Record<string, object>) {
  const entries = Object.entries(resources).map(([name, resource]) => [
    name,
    { resource },
  ]);
  return { desired: { resources: Object.fromEntries(entries) } };
}

export const configMap = { apiVersion: "v1", kind: "ConfigMap" };
export const identity: Script = ({ desired, context }) => ({
  ...(desired && { desired }),
  ...(context && { context }),
});
