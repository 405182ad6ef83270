/** Optional additions to the SDK: type-checked field access, readiness, namespaces and names. */
import {
  getCondition,
  getInput,
  getObservedCompositeResource,
  Ready,
  type RunFunctionRequest,
} from "@crossplane-org/function-sdk-typescript";

type JsonObject = Record<string, unknown>;

/** The step's `config` in the Composition, which the function receives as its input. */
export function getConfig(request: RunFunctionRequest): Fields {
  return new Fields(getInput(request) ?? {}, "config");
}

/** The observed composite resource. */
export function getComposite(request: RunFunctionRequest): Fields {
  return new Fields(getObservedCompositeResource(request)?.resource ?? {});
}

/**
 * Ready once the composed resource is observed with the condition `Ready=True`. The XR waits until then.
 * @param resourceName its key in the desired state
 */
export function readiness(
  request: RunFunctionRequest,
  resourceName: string,
): Ready {
  const observed = request.observed?.resources[resourceName]?.resource;
  return getCondition(observed, "Ready").status === "True"
    ? Ready.READY_TRUE
    : Ready.READY_FALSE;
}

/**
 * Ready once the composed resource is observed. Use it for kinds without conditions, such as ConfigMap and Secret.
 * @param resourceName its key in the desired state
 */
export function readyIfObserved(
  request: RunFunctionRequest,
  resourceName: string,
): Ready {
  return Object.hasOwn(request.observed?.resources ?? {}, resourceName)
    ? Ready.READY_TRUE
    : Ready.READY_FALSE;
}

/**
 * The namespace for composed resources: the XR's, else its claim's, else `default`. Crossplane sets
 * one only for a namespaced XR, and cannot apply a namespaced resource without it.
 */
export function getNamespace(request: RunFunctionRequest): string {
  const xr = getComposite(request);
  const metadata = xr.object("metadata");
  return (
    metadata.string("namespace", "") ||
    // A nested XR has the claim's label, but no claimRef.
    metadata.object("labels").string("crossplane.io/claim-namespace", "") ||
    xr.object("spec").object("claimRef").string("namespace", "") ||
    "default"
  );
}

/**
 * The `metadata.name` of a composed resource that sets no name, even before it exists. Use it to refer
 * to another resource: if you wait until that one is observed, Crossplane deletes what you omit.
 * @param resourceName its key in the desired state
 */
export async function generatedName(
  request: RunFunctionRequest,
  resourceName: string,
): Promise<string> {
  // Crossplane never renames an object, and the XR's UID changes when it is restored.
  const observed = request.observed?.resources[resourceName]?.resource ?? {};
  const existing = new Fields(observed).object("metadata").string("name", "");
  if (existing !== "") return existing;
  const xr = getComposite(request).object("metadata");
  const prefix =
    xr.object("labels").string("crossplane.io/composite", "") ||
    xr.string("name");
  const text = new TextEncoder().encode(xr.string("uid", "") + resourceName);
  const digest = await crypto.subtle.digest("SHA-256", text);
  const suffix = Array.from(new Uint8Array(digest, 0, 6), (byte) =>
    byte.toString(16).padStart(2, "0"),
  );
  return `${prefix.slice(0, 50)}-${suffix.join("")}`;
}

/**
 * A name for a resource, such as `childName("my-app", "bucket")`: the parts joined by `-`. If that
 * is not a valid DNS label of at most 63 characters, it is sanitized and ends with a hash.
 */
export function childName(...parts: string[]): string {
  const name = parts.join("-");
  if (/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(name)) return name;
  const words = name.toLowerCase().match(/[a-z0-9]+/g) ?? ["x"];
  return `${words.join("-").slice(0, 54)}-${hash(name)}`;
}

/** FNV-1a, in 8 hexadecimal digits. */
function hash(text: string): string {
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(text)) {
    hash = Math.imul(hash ^ byte, 0x01000193);
  }
  return (hash >>> 0).toString(16).padStart(8, "0");
}

interface Kinds {
  string: string;
  number: number;
  boolean: boolean;
  list: unknown[];
  object: JsonObject;
}

/**
 * Reads the fields of an object by name and type. A missing or null field yields the fallback. Without a
 * fallback, or if the field has another type, it throws an error that names the field.
 */
export class Fields {
  readonly value: JsonObject;
  readonly #path: string;

  constructor(value: JsonObject, path = "") {
    this.value = value;
    this.#path = path;
  }

  string(name: string, fallback?: string): string {
    return this.#read("string", name, fallback);
  }

  number(name: string, fallback?: number): number {
    return this.#read("number", name, fallback);
  }

  boolean(name: string, fallback?: boolean): boolean {
    return this.#read("boolean", name, fallback);
  }

  list(name: string, fallback?: unknown[]): unknown[] {
    return this.#read("list", name, fallback);
  }

  /** An object in this one; a missing one has no fields. */
  object(name: string): Fields {
    return new Fields(this.#read("object", name, {}), this.#pathOf(name));
  }

  /** An object of strings, such as labels. */
  strings(name: string): Record<string, string> {
    const fields = this.object(name);
    const names = Object.keys(fields.value);
    return Object.fromEntries(names.map((key) => [key, fields.string(key)]));
  }

  #read<Kind extends keyof Kinds>(
    kind: Kind,
    name: string,
    fallback: Kinds[Kind] | undefined,
  ): Kinds[Kind] {
    const value = this.value[name];
    const found = kindOf(value);
    if (found === kind) return value as Kinds[Kind];
    if ((value ?? undefined) === undefined && fallback !== undefined) {
      return fallback;
    }
    const wanted = kind === "object" ? "an object" : `a ${kind}`;
    throw new Error(`${this.#pathOf(name)}: expected ${wanted}, got ${found}`);
  }

  #pathOf(name: string): string {
    return this.#path === "" ? name : `${this.#path}.${name}`;
  }
}

function kindOf(value: unknown): string {
  if (value === undefined) return "nothing";
  if (value === null) return "null";
  return Array.isArray(value) ? "list" : typeof value;
}
