/** A cluster and a pull request on it, as the files of the manual's gate. */
import { xr } from "../../../support/buckets.js";
import {
  compositionOf,
  containerStep,
  listOf,
  moduleStep,
  usePipelines,
  xrdOf,
} from "./pipelines.js";

const CACHE = { when: "metadata.labels.cached", compose: "cache" };
export const MODULES = {
  full: moduleStep("db", [
    { compose: "db" },
    { unless: "spec.noBackup", compose: "backup" },
    { when: "spec.replica", compose: "replica" },
    CACHE,
  ]),
  always: moduleStep("db", [
    { compose: "db" },
    { compose: "backup" },
    { compose: "replica" },
    CACHE,
  ]),
  lean: moduleStep("db", [{ compose: "db" }]),
};

/** The steps that cannot run here. */
export const CONTAINERS = {
  ready: containerStep("auto-ready"),
  template: containerStep("go-templating", {
    apiVersion: "gotemplating.fn.crossplane.io/v1beta1",
  }),
  patches: containerStep("patch-and-transform", {
    apiVersion: "pt.fn.crossplane.io/v1beta1",
    kind: "Resources",
    resources: [
      { name: "queue", base: { apiVersion: "v1", kind: "ConfigMap" } },
    ],
  }),
};

export const uses = (name: string) => ({ compositionRef: { name } });
export const onRevision = (name: string) => ({
  compositionRevisionRef: { name },
});
export const MANUAL = { compositionUpdatePolicy: "Manual" };
export const selects = (channel: string) => ({
  compositionRevisionSelector: { matchLabels: { channel } },
});

const BOOLEAN = { type: "boolean" };
export const FIELDS = {
  noBackup: BOOLEAN,
  noExtra: BOOLEAN,
  replica: BOOLEAN,
  size: { type: "string" },
  tier: { type: "string", default: "basic" },
  zones: { type: "array", items: { type: "string" } },
};

/** @param choices fields of the XRD's spec, such as `enforcedCompositionRef` */
export function definitionOf(fields: object = FIELDS, choices: object = {}) {
  const xrd = xrdOf(fields);
  return { ...xrd, spec: { ...xrd.spec, ...choices } };
}

/**
 * The file of the XR `a/shop`.
 * @param own its `spec.crossplane`; null omits that
 */
export const fileOf = ({
  labels = {},
  own = {},
  spec = {},
  metadata = {},
} = {}) =>
  xr(
    "a/shop",
    { ...spec, crossplane: own ?? undefined },
    { uid: undefined, labels, ...metadata },
  );

/** @param compositions the steps and labels by name */
const compositionsOf = (compositions) =>
  listOf(
    Object.entries(compositions).map(([name, { labels, steps }]) =>
      compositionOf(steps, labels, name),
    ),
  );

export function usePullRequests() {
  const workspace = usePipelines();
  const { compare, write, writeExport } = workspace;

  /**
   * Runs the gate.
   * @param exported as for `writeExport`
   * @param file the object in `git.yaml`, if the job lists one
   * @param deployedFile likewise in `deployed-git.yaml`, for `--deployed-xrs`
   */
  function gate({
    deployed,
    edited = deployed,
    exported,
    file = undefined,
    deployedFile = undefined,
    xrd = definitionOf(),
    xrs = file === undefined ? "xrs.yaml" : "xrs.yaml git.yaml",
    deployedXrs = deployedFile === undefined ? null : "deployed-git.yaml",
    observed = "observed.yaml",
    flags = "",
  }) {
    write("deployed.yaml", compositionsOf(deployed));
    write("edited.yaml", compositionsOf(edited));
    writeExport(...exported);
    if (file !== undefined) write("git.yaml", file);
    if (deployedFile !== undefined) write("deployed-git.yaml", deployedFile);
    if (xrd !== null) write("xrd.yaml", xrd);
    const optional = [
      deployedXrs !== null && `--deployed-xrs ${deployedXrs}`,
      observed !== null && `-o ${observed}`,
      xrd !== null && "--xrd xrd.yaml",
    ].filter(Boolean);
    return compare(
      `${flags} --xrs ${xrs} --composition deployed.yaml --new-composition edited.yaml ${optional.join(" ")} --allow-changes`,
    );
  }
  return { ...workspace, gate };
}
