/** Reads the XRs of `--xrs` and `--live-xrs`. */
import { logXrOf } from "../../../function/index.js";
import { compare } from "../../common/compare-strings.js";
import {
  type KubernetesObject,
  readObjects,
} from "../../files/kubernetes-object.js";
import { yamlFilesBelow } from "../../files/text.js";

export interface NamedXr {
  /** The XR's name in the format that recordings use. */
  readonly name: string;
  readonly xr: KubernetesObject;
}

/** Returns the XRs sorted by name. If a name occurs twice, the later XR takes precedence. */
export async function readXrs(
  locations: readonly string[],
): Promise<NamedXr[]> {
  const found = new Map<string, NamedXr>();
  for (const location of locations)
    for (const file of await yamlFilesBelow(location))
      for (const xr of await readObjects(file)) {
        const name = logXrOf(xr.kind, xr.namespace, xr.name) ?? "";
        found.set(`${xr.apiVersion} ${name}`, { name, xr });
      }
  return [...found.values()].sort((a, b) => compare(a.name, b.name));
}
