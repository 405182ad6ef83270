import { escaped } from "../../common/errors.js";

/** The location of a value in a config, as a linked list up to the root. */
export interface InstanceLocation {
  readonly parent: InstanceLocation | null;
  readonly key: string | number;
  /** 0 for the root. */
  readonly depth: number;
}

export const rootLocation: InstanceLocation = {
  parent: null,
  key: "",
  depth: 0,
};

const maxPointerChars = 120;

/** Returns the location of the field or item `key` under `parent`. */
export function childLocation(
  parent: InstanceLocation,
  key: string | number,
): InstanceLocation {
  return { parent, key, depth: parent.depth + 1 };
}

/** Formats a location as a JSON pointer, truncated for messages. The root is `/`. */
export function pointerText(location: InstanceLocation): string {
  const keys: string[] = [];
  for (let at = location; at.parent !== null; at = at.parent)
    keys.unshift(escapeKey(String(at.key).slice(0, maxPointerChars)));
  return escaped(`/${keys.join("/")}`, maxPointerChars);
}

/** Escapes a key for use in a JSON pointer. */
export function escapeKey(key: string): string {
  return key.replaceAll("~", "~0").replaceAll("/", "~1");
}
