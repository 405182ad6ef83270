/** Runs the gate on applied triples, and reads the XR that it plans for each. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../../support/committed-files.js";
import { cannedModule } from "../../support/canned-module.js";
import { API_VERSION } from "../definitions.js";
import { publishCanned, stepOf } from "../modules.js";
import { runOptions } from "../options.js";
import { inWorkspace } from "../workspace.js";
import {
  COMPOSITION,
  definitionOf,
  kindOf,
  manifestOf,
  PAUSED,
  type Variant,
} from "./cluster.js";
import { COPY_TYPE, copyModule } from "./copy-module.js";

/** The pull request also replaces a module that copies nothing, so the report has each whole XR. */
export async function publishGateModules(): Promise<void> {
  const desired = { resources: { copy: { resource: COPY_TYPE } } };
  publishCanned("empty-copy", await cannedModule({ desired }));
  publishCanned("xr-copy", await copyModule());
}

/** Adds the planned XR to each result, or the reason why the gate is inconclusive. */
export function withPlans(variant: Variant, results) {
  const cwd = mkdtempSync(inWorkspace("applied-xr-"));
  const file = (name: string, items: object[]) => {
    const list = { apiVersion: "v1", kind: "List", items };
    writeFileSync(join(cwd, name), JSON.stringify(list));
    return name;
  };
  const exports = results.map(({ exported }) => unpaused(exported));
  const earlierFiles = results.map(({ name, earlier }) =>
    manifestOf(variant, name, earlier, "earlier"),
  );
  const newFiles = results.map(({ name, file }) =>
    manifestOf(variant, name, file, "new"),
  );
  const args = [
    ["--xrs", file("export.json", exports), file("new.json", newFiles)],
    ["--deployed-xrs", file("earlier.json", earlierFiles)],
    ["--observed-resources", file("observed.json", exports.map(composedBy))],
    ["--xrd", file("xrd.json", [definitionOf(variant)])],
    ["--composition", file("old.json", [composition(variant, "empty-copy")])],
    ["--new-composition", file("next.json", [composition(variant, "xr-copy")])],
    ["--output", "json"],
  ].flat();
  const { stdout, stderr } = spawnSync(
    process.execPath,
    [join(root, "dist/main.js"), "module", "compare", ...args],
    {
      cwd,
      encoding: "utf8",
      maxBuffer: 1024 ** 3,
      env: {
        ...process.env,
        XDG_CACHE_HOME: inWorkspace("cache"),
        INSECURE_REGISTRY: runOptions().insecureHost,
      },
    },
  );
  if (stdout === "") throw new Error(`the gate has no report: ${stderr}`);

  const requests = new Map(
    JSON.parse(stdout).requests.map((request) => [
      /case-\d+/u.exec(request.resource)[0],
      request,
    ]),
  );
  return results.map((result) => {
    const request = requests.get(result.name);
    if (request?.verdict === "unknown")
      return { ...result, reason: request.reason };
    if (request?.verdict !== "changed")
      throw new Error(`${result.name} has no plan: ${JSON.stringify(request)}`);
    return { ...result, planned: addedFields(request.differences).xr };
  });
}

/** Assembles an object from the report's fields, whose paths are like `a.b[0]["c.d"]`. */
function addedFields(differences) {
  const object = {};
  for (const { field, new: value } of differences) {
    const path = field
      .match(/\[.*?\]|[^.[]+/gu)
      .map((part) => (part.startsWith("[") ? JSON.parse(part)[0] : part));
    let parent = object;
    for (const [at, key] of path.slice(0, -1).entries())
      parent = parent[key] ??= typeof path[at + 1] === "number" ? [] : {};
    parent[path.at(-1)] = value;
  }
  return object;
}

function composition(variant: Variant, module: string) {
  return {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: COMPOSITION },
    spec: {
      compositeTypeRef: { apiVersion: API_VERSION, kind: kindOf(variant) },
      mode: "Pipeline",
      pipeline: [{ ...stepOf(module), step: "copy" }],
    },
  };
}

/** The XR as `kubectl get` would print it, had the test not paused it. */
function unpaused(xr) {
  const annotations = { ...xr.metadata.annotations, [PAUSED]: undefined };
  const metadata = { ...xr.metadata, annotations, managedFields: undefined };
  return { ...xr, metadata, status: undefined };
}

function composedBy({ apiVersion, kind, metadata: { name, namespace, uid } }) {
  return {
    ...COPY_TYPE,
    metadata: {
      name,
      namespace,
      annotations: { "crossplane.io/composition-resource-name": "copy" },
      ownerReferences: [{ apiVersion, kind, name, uid, controller: true }],
    },
  };
}
