/** XRDs and Compositions for the tests, derived from examples/package. */
import { parse } from "yaml";

import { textOf } from "../support/committed-files.js";
import { create, list, waitFor } from "./kubectl.js";

export const API_VERSION = "example.crossplane.io/v1";

/** Defines an XR kind and its Composition. The scope `Claim` also defines `<kind>Claim`. */
export function define(
  kind: string,
  scope: "Namespaced" | "Cluster" | "Claim",
  pipeline: object[],
  labels: Record<string, string> = {},
  compositionSpec: object = {},
): void {
  const name = kind.toLowerCase();
  const xrd = parse(textOf("examples/package/xrd.yaml"));
  xrd.metadata.name = `${name}s.${xrd.spec.group}`;
  xrd.spec.names = { kind, plural: `${name}s` };
  const { properties } = xrd.spec.versions[0].schema.openAPIV3Schema;
  const open = { type: "object", "x-kubernetes-preserve-unknown-fields": true };
  const subnetIds = { type: "array", items: { type: "string" } };
  properties.spec.properties = { hook: open, script: open, subnetIds };
  properties.status = {
    type: "object",
    properties: { step: { type: "integer" }, report: open },
  };
  if (scope === "Claim") {
    xrd.apiVersion = "apiextensions.crossplane.io/v1";
    xrd.spec.claimNames = { kind: `${kind}Claim`, plural: `${name}claims` };
    delete xrd.spec.scope;
  } else xrd.spec.scope = scope;

  const composition = parse(textOf("examples/package/composition.yaml"));
  composition.metadata = { name, labels };
  composition.spec.compositeTypeRef.kind = kind;
  Object.assign(composition.spec, { pipeline }, compositionSpec);

  create(xrd, composition);
  waitFor("Established", xrd);
  if (scope === "Claim") waitFor("Offered", xrd);
}

/** A Composition of the cluster as its author would write it, without the server's fields. */
export function compositionManifest(name: string) {
  const [found] = list(
    "compositions",
    `--field-selector=metadata.name=${name}`,
  );
  return { ...found, metadata: { name, labels: found.metadata.labels } };
}
