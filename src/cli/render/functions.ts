import { quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { optionalText, path } from "../files/fields.js";
import { type KubernetesObject, namesOf } from "../files/kubernetes-object.js";
import { packageName } from "../files/package-name.js";

const RUNTIME = "render.crossplane.io/runtime";
const TARGET = "render.crossplane.io/runtime-development-target";
const DEFAULT_TARGET = "localhost:9443";

/** Where each function of a pipeline listens, as a gRPC target. */
export type FunctionTargets = ReadonlyMap<string, string>;

/**
 * Finds the functions that a pipeline names, by name or package, among those of the functions file.
 * @param location what messages call that file, which may be a directory
 * @param override a `host:port` that stands for every one of them; `null` = what their annotations say
 * @throws FileError file-invalid
 */
export function readFunctions(
  manifests: readonly KubernetesObject[],
  location: string,
  names: readonly string[],
  override: string | null,
): FunctionTargets {
  for (const { apiVersion, kind, root } of manifests) {
    const isFunction =
      kind === "Function" &&
      /^pkg\.crossplane\.io\/v1(beta1)?$/.test(apiVersion);
    if (isFunction) continue;
    throw new FileError(
      "file-invalid",
      `${root.where}: expected a pkg.crossplane.io/v1 Function, got ${apiVersion} ${kind}`,
    );
  }
  return new Map(
    names.map((name) => {
      const found = findFunctions(manifests, name);
      const [manifest] = found;
      if (manifest === undefined || found.length > 1) {
        const others =
          found.length > 0 || manifests.length === 0
            ? ""
            : `, but ${namesOf(manifests)}`;
        throw new FileError(
          "file-invalid",
          `the pipeline names the function ${quoted(name)}, and ${quoted(location, 4096)} holds ${found.length === 0 ? "none" : "more than one"} of that ${name.includes("/") ? "package" : "name"}${others}`,
        );
      }
      return [name, override ?? annotatedTarget(manifest)];
    }),
  );
}

function findFunctions(
  manifests: readonly KubernetesObject[],
  name: string,
): readonly KubernetesObject[] {
  if (!name.includes("/"))
    return manifests.filter((manifest) => manifest.name === name);
  const referenceOf = ({ root }: KubernetesObject) =>
    optionalText(path(root, "spec", "package"));
  const exact = manifests.filter((manifest) => referenceOf(manifest) === name);
  if (exact.length > 0) return exact;
  // What runs here is of no version, whatever its file says.
  return manifests.filter(
    (manifest) => packageName(referenceOf(manifest)) === packageName(name),
  );
}

/**
 * Reads `host:port` or `dns:///host:port`; `null` when it is neither.
 */
export function parseTarget(text: string): string | null {
  const hostAndPort = text.replace(/^dns:\/\/\//, "");
  const match =
    /^(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):(?<port>[0-9]{1,5})$/.exec(
      hostAndPort,
    );
  const port = Number(match?.groups?.["port"] ?? 0);
  return port >= 1 && port <= 65_535 ? `dns:///${hostAndPort}` : null;
}

function annotatedTarget({
  name,
  annotations,
  root,
}: KubernetesObject): string {
  const runtime = annotations.get(RUNTIME) ?? "Docker";
  if (runtime !== "Development") {
    throw new FileError(
      "file-invalid",
      `${root.where}: the function ${quoted(name)} has the render runtime ${quoted(runtime)}, but only functions that already run can be rendered with: set the annotation ${RUNTIME} to Development, or use --target`,
    );
  }
  const text = annotations.get(TARGET) ?? DEFAULT_TARGET;
  const target = parseTarget(text);
  if (target === null) {
    throw new FileError(
      "file-invalid",
      `${root.where}: the annotation ${TARGET} of the function ${quoted(name)} is ${quoted(text)}, expected host:port or dns:///host:port`,
    );
  }
  return target;
}
