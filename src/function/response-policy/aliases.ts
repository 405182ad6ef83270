import type { DesiredChange, ObjectIdentity } from "../../admission/index.js";

/**
 * An object of the request or response, with its composition resource name; null = the composite
 * resource.
 */
export type NamedObject = Pick<DesiredChange, "name" | "object">;

/**
 * Finds the `modify` changes that a response makes indirectly. Crossplane applies by object
 * identity, so a resource written under one composition resource name overwrites the same object
 * under any other name.
 * @param objects every desired and observed object, including those of `changes`
 */
export function aliasedChanges(
  changes: readonly DesiredChange[],
  objects: readonly NamedObject[],
): DesiredChange[] {
  if (!hasSharedName(objects)) return [];
  const writers = new Map<string, Writers>();
  for (const { change, name, object } of changes) {
    if (change === "remove" || name === null || object.name === "") continue;
    const key = keyOf(object);
    const known = writers.get(key) ?? new Writers();
    known.add(name, object.namespace);
    writers.set(key, known);
  }
  const aliased: DesiredChange[] = [];
  for (const { name, object } of objects) {
    const through = writers.get(keyOf(object))?.other(name, object.namespace);
    if (through !== undefined)
      aliased.push({ change: "modify", name, object, through });
  }
  // Sorted, because Crossplane sends maps in random order and the reported refusal must be
  // deterministic.
  return aliased.sort(byName);
}

/**
 * Whether two composition resource names refer to objects with the same name. A fast check that is
 * usually false.
 */
function hasSharedName(objects: readonly NamedObject[]): boolean {
  const owners = new Map<string, string | null>();
  for (const { name, object } of objects) {
    const owner = owners.get(object.name);
    if (owner === undefined) owners.set(object.name, name);
    else if (owner !== name) return true;
  }
  return false;
}

function byName(a: DesiredChange, b: DesiredChange): number {
  if (a.name === b.name) return 0;
  return (a.name ?? "") < (b.name ?? "") ? -1 : 1;
}

/** Kubernetes clients also accept a kind in lower case. */
function keyOf({ kind, name }: ObjectIdentity): string {
  return `${kind?.toLowerCase() ?? ""} ${name}`;
}

/** The composition resource names that refer to objects with the same kind and name. */
class Writers {
  readonly #all: string[] = [];
  readonly #byNamespace = new Map<string, string[]>();

  add(name: string, namespace: string): void {
    this.#all.push(name);
    const names = this.#byNamespace.get(namespace);
    if (names) names.push(name);
    else this.#byNamespace.set(namespace, [name]);
  }

  /**
   * Finds a composition resource name other than `name` that refers to the same object. An empty
   * namespace matches every namespace, because the API server ignores the namespace of a
   * cluster-scoped resource.
   */
  other(name: string | null, namespace: string): string | undefined {
    const isOther = (writer: string) => writer !== name;
    if (namespace === "") return this.#all.find(isOther);
    return (
      this.#byNamespace.get(namespace)?.find(isOther) ??
      this.#byNamespace.get("")?.find(isOther)
    );
  }
}
