import type { JsonObject } from "../../util/formats/json.js";
import { parseUrl } from "../../util/formats/url.js";
import { schemaError, unexpectedValue } from "./keyword.js";

/** An index of a document's `$id` and `$anchor` values, for resolving `$ref`. */
export interface SchemaNames {
  /**
   * Registers the `$id` and `$anchor` of the schema at a pointer. Enclosing schemas must be added
   * first.
   * @throws AdmissionError input-invalid
   */
  add(schema: JsonObject, pointer: string): void;
  /**
   * Resolves a `$ref` at `pointer` to a JSON pointer; null if the target is not in this document.
   */
  find(ref: string, pointer: string): string | null;
  /** An upper estimate of the memory that the addresses and anchors keep. */
  memoryBytes(): number;
}

/** The base URI of a document without `$id`. Only relative references resolve against it. */
const DEFAULT_BASE_URI = "module:/config.schema";
/** Limits a resolved `$id`, which is parsed again for each `$id` and `$ref` below it. */
const MAX_ID_CHARS = 1024;
const ANCHOR = /^[A-Za-z_][\w.:-]*$/;

/** Nothing is ever fetched: an `$id` is only an identifier, even if it looks like a URL. */
export function createSchemaNames(): SchemaNames {
  /** Maps the pointer of each schema with an `$id` to its URI; `pointers` is the inverse. */
  const addresses = new Map([["", DEFAULT_BASE_URI]]);
  const pointers = new Map([[DEFAULT_BASE_URI, ""]]);
  /** Maps `<pointer of the enclosing resource>#<anchor>` to the anchored schema's pointer. */
  const anchors = new Map<string, string>();

  /** Returns the nearest schema at or above `pointer` that defines a base URI. */
  function resourceAt(pointer: string): { pointer: string; address: string } {
    for (let at = pointer; ; at = at.slice(0, at.lastIndexOf("/"))) {
      const address = addresses.get(at);
      if (address !== undefined) return { pointer: at, address };
    }
  }

  function addAddress(id: string, pointer: string): void {
    const address = resolve(id, resourceAt(pointer).address);
    // An invalid root `$id` is harmless, because `#` reaches the same schema.
    if (address === null && pointer === "") return;
    const at = { value: id, pointer: `${pointer}/$id` };
    if (address === null) throw unexpectedValue(at, "a URL without fragment");
    if (address.length > MAX_ID_CHARS)
      throw schemaError(
        at.pointer,
        `it resolves to a URL of ${address.length} characters, expected at most ${MAX_ID_CHARS}`,
      );
    if ((pointers.get(address) ?? pointer) !== pointer)
      throw schemaError(at.pointer, "another schema has the same $id");
    addresses.set(pointer, address);
    pointers.set(address, pointer);
  }

  function addAnchor(anchor: string, pointer: string, field: string): void {
    const key = `${resourceAt(pointer).pointer}#${anchor}`;
    if (anchors.has(key))
      throw schemaError(
        `${pointer}/${field}`,
        "another schema has the same name",
      );
    anchors.set(key, pointer);
  }

  return {
    memoryBytes: () =>
      [...pointers.keys(), ...anchors.keys()].reduce(
        (bytes, name) => bytes + 2 * name.length,
        0,
      ),

    add(schema, pointer) {
      const id = textAt(schema, pointer, "$id");
      const anchor = textAt(schema, pointer, "$anchor");
      if (id?.startsWith("#") === false) addAddress(id, pointer);
      // Before 2019-09, `$id: "#name"` defined an anchor. Generators also write JSON pointers
      // there, which are ignored.
      else if (id !== undefined && ANCHOR.test(id.slice(1)))
        addAnchor(id.slice(1), pointer, "$id");
      if (anchor !== undefined) addAnchor(anchor, pointer, "$anchor");
    },

    find(ref, pointer) {
      const [address = "", ...rest] = ref.split("#");
      const fragment = percentDecode(rest.join("#"));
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
  throw unexpectedValue({ value, pointer: `${pointer}/${name}` }, "a string");
}

/** Returns null if `text` is not a valid URL or has a fragment. */
function resolve(text: string, base: string): string | null {
  const url = parseUrl(text, base);
  return url?.hash === "" ? url.href.replace(/#$/, "") : null;
}

/** Returns null if the percent encoding is invalid. */
function percentDecode(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
