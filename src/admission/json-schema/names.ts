import type { JsonObject } from "../../util/json.js";
import { refused, unexpected } from "./keyword.js";

/** What the schemas of a document are called, for `$ref` to find them. */
export interface SchemaNames {
  /**
   * Takes down the `$id` and `$anchor` of the schema at a pointer; those around it come first.
   * @throws AdmissionError input-invalid
   */
  add(schema: JsonObject, pointer: string): void;
  /** The pointer that a `$ref` at `pointer` leads to; null when that is not in this document. */
  find(ref: string, pointer: string): string | null;
}

/** Stands in for the address of a document that has none: only what is relative to it is found. */
const NO_ADDRESS = "module:/config.schema";
const ANCHOR = /^[A-Za-z_][\w.:-]*$/;

/** Nothing is ever fetched: an `$id` is a name, whatever address it looks like. */
export function createSchemaNames(): SchemaNames {
  /** Schemas with an address of their own: by pointer, and the other way round. */
  const addresses = new Map([["", NO_ADDRESS]]);
  const pointers = new Map([[NO_ADDRESS, ""]]);
  /** By the pointer of the schema with the address, `#` and the anchor. */
  const anchors = new Map<string, string>();

  /** The schema around a pointer, or at it, whose address counts there. */
  function resourceAt(pointer: string): { pointer: string; address: string } {
    for (let at = pointer; ; at = at.slice(0, at.lastIndexOf("/"))) {
      const address = addresses.get(at);
      if (address !== undefined) return { pointer: at, address };
    }
  }

  function addAddress(id: string, pointer: string): void {
    const address = resolve(id, resourceAt(pointer).address);
    // At the root it leads nowhere that `#` does not.
    if (address === null && pointer === "") return;
    const at = { value: id, pointer: `${pointer}/$id` };
    if (address === null) throw unexpected(at, "a URL without fragment");
    if ((pointers.get(address) ?? pointer) !== pointer)
      throw refused(at.pointer, "another schema has the same $id");
    addresses.set(pointer, address);
    pointers.set(address, pointer);
  }

  function addAnchor(anchor: string, pointer: string, field: string): void {
    const key = `${resourceAt(pointer).pointer}#${anchor}`;
    if (anchors.has(key))
      throw refused(`${pointer}/${field}`, "another schema has the same name");
    anchors.set(key, pointer);
  }

  return {
    add(schema, pointer) {
      const id = textAt(schema, pointer, "$id");
      const anchor = textAt(schema, pointer, "$anchor");
      if (id?.startsWith("#") === false) addAddress(id, pointer);
      // Until 2019-09 an anchor was written so; generators also write where the schema is.
      else if (id !== undefined && ANCHOR.test(id.slice(1)))
        addAnchor(id.slice(1), pointer, "$id");
      if (anchor !== undefined) addAnchor(anchor, pointer, "$anchor");
    },

    find(ref, pointer) {
      const [address = "", ...rest] = ref.split("#");
      const fragment = decoded(rest.join("#"));
      if (ref === "" || fragment === null) return null;
      const base = resourceAt(pointer);
      const resolved =
        address === "" ? base.address : resolve(address, base.address);
      const resource = resolved === null ? undefined : pointers.get(resolved);
      if (resource === undefined) return null;
      if (fragment === "" || fragment.startsWith("/"))
        return `${resource}${fragment}`;
      return anchors.get(`${resource}#${fragment}`) ?? null;
    },
  };
}

function textAt(
  schema: JsonObject,
  pointer: string,
  name: string,
): string | undefined {
  const value = schema[name];
  if (value === undefined || typeof value === "string") return value;
  throw unexpected({ value, pointer: `${pointer}/${name}` }, "a string");
}

/** Null when it is no URL, or has a fragment. */
function resolve(text: string, base: string): string | null {
  if (!URL.canParse(text, base)) return null;
  const { hash, href } = new URL(text, base);
  return hash === "" ? href.replace(/#$/, "") : null;
}

/** Null when its percent encoding is broken. */
function decoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
