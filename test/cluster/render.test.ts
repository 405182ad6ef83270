/** `render` must build the requests that Crossplane sends, apart from the differences in docs/render.md. */
import { writeFileSync } from "node:fs";

import { beforeAll, describe, expect, it, vi } from "vitest";
import { parseAllDocuments } from "yaml";

import { run } from "./command.js";
import { API_VERSION } from "./definitions.js";
import {
  create,
  createNamespace,
  kubectl,
  type KubeObject,
  labelled,
  list,
  waitFor,
} from "./kubectl.js";
import { publishModules, stepOf } from "./modules.js";
import { runOptions } from "./options.js";
import { NAMESPACE, reportedRequest } from "./render-module.js";
import { inWorkspace } from "./workspace.js";

const PATIENCE = { timeout: 60_000, interval: 1_000 };
/**
 * Server-populated XR fields, which are missing when `render` reads the XR from its source file.
 */
const SERVER_FIELDS = [
  "metadata.uid",
  "metadata.generation",
  "metadata.creationTimestamp",
  "metadata.managedFields",
  "spec.compositionRevisionRef",
  "spec.crossplane.compositionRevisionRef",
  "status",
];
const SECRET = {
  apiVersion: "v1",
  kind: "Secret",
  type: "Opaque",
  metadata: { namespace: NAMESPACE, name: "given" },
  stringData: { key: "value" },
};

await publishModules("reporter", "operation-reporter");

const exported = (...args: string[]) =>
  JSON.parse(kubectl(["get", ...args, "-o", "json", "--show-managed-fields"]));

function pipelineOf(module: "reporter" | "operation-reporter") {
  const { apiVersion, kind, metadata } = SECRET;
  const given = { requirementName: "given", apiVersion, kind, ...metadata };
  return [
    { ...stepOf(module), step: "first" },
    {
      ...stepOf(module),
      step: "second",
      requirements: { requiredResources: [given] },
    },
  ];
}

function definitionsOf(kind: string, scope: string) {
  const name = kind.toLowerCase();
  const [group, version] = API_VERSION.split("/");
  const object = (properties: object) => ({ type: "object", properties });
  const openAPIV3Schema = object({
    spec: object({
      size: { type: "integer", default: 1 },
      absent: { type: "string" },
      nested: {
        ...object({ a: { type: "string", default: "b" } }),
        default: {},
      },
    }),
    status: object({ phase: { type: "string" } }),
  });
  const isLegacy = scope === "LegacyCluster";
  return {
    xrd: {
      apiVersion: `apiextensions.crossplane.io/${isLegacy ? "v1" : "v2"}`,
      kind: "CompositeResourceDefinition",
      metadata: { name: `${name}s.${group}` },
      spec: {
        group,
        scope,
        names: { kind, plural: `${name}s` },
        defaultCompositionRevisionSelector: { matchLabels: { a: "b" } },
        versions: [
          {
            name: version,
            served: true,
            referenceable: true,
            schema: { openAPIV3Schema },
          },
        ],
      },
    },
    composition: {
      apiVersion: "apiextensions.crossplane.io/v1",
      kind: "Composition",
      metadata: { name, labels: { a: "b" } },
      spec: {
        compositeTypeRef: { apiVersion: API_VERSION, kind },
        mode: "Pipeline",
        pipeline: pipelineOf("reporter"),
        ...(isLegacy && { writeConnectionSecretsToNamespace: NAMESPACE }),
      },
    },
  };
}

function save(name: string, object: object): string {
  const file = inWorkspace(`render-${name}.yaml`);
  writeFileSync(file, JSON.stringify(object));
  return file;
}

/** An event's fields, with the reported request in place of its message. */
function reports(events: readonly Record<string, unknown>[]) {
  return events.flatMap(({ message, reason, severity, type }) => {
    const report = reportedRequest(String(message));
    return report ? [{ ...report, reason, severity: severity ?? type }] : [];
  });
}

function sentByCluster({ metadata }: KubeObject & { metadata: { uid } }) {
  const selector = `--field-selector=involvedObject.uid=${metadata.uid}`;
  return reports(list("events", "--all-namespaces", selector));
}

function builtByRender(...args: string[]) {
  const { insecureHost } = runOptions();
  const existing = exported("configmaps,secrets", "-n", NAMESPACE);
  const stdout = run(
    process.execPath,
    [
      "dist/main.js",
      "render",
      ...args,
      "-r",
      "-e",
      save("required", existing),
      ...(insecureHost ? ["--insecure-registry", insecureHost] : []),
    ],
    { env: { ...process.env, XDG_CACHE_HOME: inWorkspace("cache") } },
  );
  return reports(parseAllDocuments(stdout).map((one) => one.toJS()));
}

/**
 * Prepares a report for comparison: removes the request's tag, which is a hash, and the given XR
 * fields.
 */
function comparable(report, xrFields: readonly string[] = []) {
  const copy = structuredClone(report);
  const { meta, observed } = copy.request;
  delete meta.tag;
  for (const field of observed
    ? ["metadata.resourceVersion", ...xrFields]
    : []) {
    const names = field.split(".");
    const last = names.pop();
    const parent = names.reduce(
      (at, name) => at?.[name],
      observed.composite.resource,
    );
    delete parent?.[last];
  }
  return copy;
}

/**
 * A step's context is its own output only if it is called again for its requirements. Since 2.4,
 * Crossplane remembers those from the XR's last reconcile, and calls the step once.
 */
function withoutOwnContext([first, ...rest]) {
  const request = { ...first.request, context: undefined };
  return [{ ...first, request }, ...rest].map((one) => comparable(one));
}

beforeAll(() => {
  createNamespace(NAMESPACE);
  const settings = (name: string) => ({
    apiVersion: "v1",
    kind: "ConfigMap",
    data: { name },
    metadata: { namespace: NAMESPACE, name, labels: { role: "settings" } },
  });
  create(settings("b"), settings("a"), SECRET);
});

describe.each([
  { kind: "XRenderNamespaced", scope: "Namespaced" },
  { kind: "XRenderCluster", scope: "Cluster" },
  { kind: "XRenderLegacy", scope: "LegacyCluster" },
])(
  "the requests from render and Crossplane for an XR of scope $scope",
  ({ kind, scope }) => {
    const { composition, xrd } = definitionsOf(kind, scope);
    const named = (name: string) =>
      labelled({
        apiVersion: API_VERSION,
        kind,
        spec: { absent: null },
        metadata: {
          name,
          ...(scope === "Namespaced" && { namespace: NAMESPACE }),
        },
      });
    const xr = named("compared");
    const stored = () => exported(kind, "compared", "-n", NAMESPACE);
    const render = (object: object, ...flags: string[]) =>
      builtByRender(
        save("xr", object),
        save("composition", composition),
        "--xrd",
        save("xrd", xrd),
        ...flags,
      );

    beforeAll(() => {
      create(xrd, composition);
      waitFor("Established", xrd);
      // The first XR of a kind can fail before it reaches the pipeline.
      for (const one of [named("warm-up"), xr]) {
        create(one);
        waitFor("Ready", one);
      }
    });

    it("are equal for a new XR", async () => {
      const { uid } = stored().metadata;
      const built = render({ ...xr, metadata: { ...xr.metadata, uid } });
      const shown = (all) => all.map((one) => comparable(one, SERVER_FIELDS));

      await vi.waitFor(() => {
        const first = sentByCluster(stored())
          .filter(({ request }) => request.observed.resources === undefined)
          .toSorted((a, b) => a.step.localeCompare(b.step));
        expect(built).toHaveLength(2);
        expect(shown(first.slice(0, 1))).toEqual(shown(built.slice(0, 1)));
        expect(shown(first.slice(-1))).toEqual(shown(built.slice(-1)));
      }, PATIENCE);
    });

    it("are equal for an exported XR and its resources", async () => {
      await vi.waitFor(() => {
        const current = stored();
        const sent = sentByCluster(current)
          .filter(
            ({ request }) =>
              request.observed.composite.resource.metadata.resourceVersion ===
              current.metadata.resourceVersion,
          )
          .toSorted((a, b) => a.step.localeCompare(b.step));
        expect(sent.length).toBeGreaterThanOrEqual(2);
        // The export includes resources of the other XRs, which both Crossplane and `render` must
        // ignore.
        const all = exported(
          "configmaps",
          "-n",
          NAMESPACE,
          "-l",
          "crossplane.io/composite",
        );

        const built = render(current, "-o", save("observed", all));

        expect(withoutOwnContext(built)).toEqual(
          withoutOwnContext([sent[0], sent.at(-1)]),
        );
        expect(built[0].request.observed.resources).toHaveProperty("note");
      }, PATIENCE);
    });
  },
);

it("render and Crossplane send equal requests for an Operation", async ({
  onTestFinished,
  skip,
}) => {
  const operation = {
    apiVersion: "ops.crossplane.io/v1alpha1",
    kind: "Operation",
    metadata: { name: "function-wasm-test-render" },
    spec: { mode: "Pipeline", pipeline: pipelineOf("operation-reporter") },
  };
  const stored = () =>
    exported("operation.ops.crossplane.io", operation.metadata.name);
  create(operation);
  onTestFinished(() => void kubectl(["delete", "-f", "-"], operation));
  await vi
    .waitUntil(() => stored().status, { timeout: 30_000, interval: 1_000 })
    .catch(() => skip("Crossplane runs without --enable-operations"));
  waitFor("Succeeded", operation);

  const built = builtByRender(save("operation", operation));

  await vi.waitFor(() => {
    const sent = sentByCluster(stored()).toSorted((a, b) =>
      a.step.localeCompare(b.step),
    );
    expect(built.map((one) => comparable(one))).toEqual(
      [sent[0], sent.at(-1)].map((one) => comparable(one)),
    );
  }, PATIENCE);
});
