import { quoted } from "../../common/errors.js";
import { joinFieldPath } from "../../util/formats/field-path.js";
import {
  nameSyntax,
  segmentSyntax,
} from "../../util/formats/manifest-names.js";
import { describe } from "../fields.js";
import { nearestName } from "../nearest.js";
import { invalid, type PresenceError } from "./error.js";
import { Digits, type Tree } from "./tree.js";

const opaqueIdPattern = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,254}[A-Za-z0-9]$/u;
const slugPattern = /^[a-z0-9]+(?:-[a-z0-9]+)*$/u;
const countPattern = /^(?:0|[1-9][0-9]{0,19})$/u;
const orderPattern = /^(?:0|-?[1-9][0-9]{0,18})$/u;
/** ASCII whitespace and control characters. */
const blankOrControl = /[^\u0021-\u007E\u0080-\u{10FFFF}]/u;
const control = /\p{Cc}/u;
const maxTextBytes = 1024;

/**
 * A document value and its path, with typed readers. `tree` is undefined if the field is absent.
 */
export class Field {
  readonly tree: Tree | undefined;
  readonly path: string;
  constructor(tree: Tree | undefined, path: string) {
    this.tree = tree;
    this.path = path;
  }

  get isPresent(): boolean {
    return this.tree !== undefined;
  }

  /** Whether the field is absent or an empty list. */
  get isEmpty(): boolean {
    return (
      !this.isPresent || (Array.isArray(this.tree) && this.tree.length === 0)
    );
  }

  /**
   * Returns the fields of an object. If the object is absent, so are all its fields.
   * @throws PresenceError invalid for a non-object, or for a field that is not in `names`
   */
  fields<N extends string>(names: readonly N[]): Record<N, Field> {
    const { path, tree } = this;
    if (tree !== undefined && !(tree instanceof Map))
      throw this.unexpected("an object");
    for (const name of tree?.keys() ?? []) {
      if ((names as readonly string[]).includes(name as string)) continue;
      throw unknownField(joinFieldPath(path, ""), name as string, names);
    }
    const items = names.map((name) => {
      const value = tree?.get(name) as Tree | undefined;
      return [name, new Field(value, joinFieldPath(path, name))] as const;
    });
    return Object.fromEntries(items) as Record<N, Field>;
  }

  /** Returns the items of a list; empty if the list is absent. */
  list(maxItems = Infinity): Field[] {
    const { path, tree } = this;
    if (tree === undefined) return [];
    if (!Array.isArray(tree)) throw this.unexpected("a list");
    if (tree.length > maxItems) {
      throw invalid(
        `${path}: expected at most ${String(maxItems)} items, got ${String(tree.length)}`,
      );
    }
    return (tree as readonly Tree[]).map(
      (item, index) => new Field(item, `${path}[${String(index)}]`),
    );
  }

  flag(): boolean {
    if (this.tree === undefined) return false;
    if (typeof this.tree !== "boolean") throw this.unexpected("true or false");
    return this.tree;
  }

  /** Reads an optional string; "" if it is absent. */
  optionalString(): string {
    if (this.tree === undefined) return "";
    if (typeof this.tree !== "string") throw this.unexpected("a string");
    return this.tree;
  }

  /** Reads a required string, which may be empty. */
  requiredString(): string {
    this.#require();
    return this.optionalString();
  }

  matching(pattern: RegExp, expected: string): string {
    const text = this.requiredString();
    if (!pattern.test(text)) throw this.unexpected(expected);
    return text;
  }

  segment(): string {
    return this.matching(segmentSyntax.pattern, segmentSyntax.expected);
  }

  name(): string {
    return this.matching(nameSyntax.pattern, nameSyntax.expected);
  }

  opaqueId(): string {
    return this.matching(
      opaqueIdPattern,
      "2 to 256 letters, digits, '.', '_', ':' and '-', a letter or digit at both ends",
    );
  }

  slug(): string {
    return this.matching(
      slugPattern,
      "lower-case letters and digits, with single '-' between them",
    );
  }

  /** Reads a non-empty string without whitespace or control characters. */
  line(maxBytes = Infinity): string {
    const text = this.requiredString();
    if (text === "" || blankOrControl.test(text))
      throw this.unexpected("a string without whitespace");
    if (Buffer.byteLength(text) > maxBytes) {
      throw invalid(
        `${this.path}: expected at most ${String(maxBytes)} bytes, got ${String(Buffer.byteLength(text))}`,
      );
    }
    return text;
  }

  /** Reads one line of human-readable text. */
  text(): string {
    const text = this.requiredString();
    if (text === "" || control.test(text))
      throw this.unexpected("one line of text");
    if (Buffer.byteLength(text) > maxTextBytes)
      throw invalid(`${this.path}: expected at most 1024 bytes`);
    return text;
  }

  count(min: 0n | 1n): bigint {
    const count = this.#number(countPattern);
    if (count === null || count < min || count >= 2n ** 64n)
      throw this.unexpected(
        `an integer from ${String(min)} to 18446744073709551615, in plain digits`,
      );
    return count;
  }

  order(): bigint {
    const order = this.#number(orderPattern);
    if (order === null || BigInt.asIntN(64, order) !== order)
      throw this.unexpected("a 64-bit integer, in plain digits");
    return order;
  }

  #number(pattern: RegExp): bigint | null {
    this.#require();
    if (!(this.tree instanceof Digits)) return null;
    return pattern.test(this.tree.text) ? BigInt(this.tree.text) : null;
  }

  #require(): void {
    if (this.tree === undefined) throw invalid(`${this.path} is required`);
  }

  /** Creates the error for an unexpected value. */
  unexpected(expected: string): PresenceError {
    return invalid(
      `${this.path}: expected ${expected}, got ${show(this.tree)}`,
    );
  }
}

/**
 * Reads the items of a list, and refuses duplicates.
 * @param keyOf returns the key that must be unique
 */
export function readUnique<T>(
  items: readonly Field[],
  read: (field: Field) => T,
  keyOf: (value: T) => string,
): T[] {
  const seen = new Map<string, string>();
  return items.map((field) => {
    const value = read(field);
    const key = keyOf(value);
    const first = seen.get(key);
    if (first !== undefined)
      throw invalid(`${field.path}: ${quoted(key)} is in ${first} already`);
    seen.set(key, field.path);
    return value;
  });
}

function unknownField(prefix: string, name: string, names: readonly string[]) {
  const nearest = nearestName(name, names);
  const hint =
    nearest === undefined
      ? `expected one of ${names.join(", ")}`
      : `did you mean ${prefix}${nearest}`;
  return invalid(
    `unknown field ${prefix}${quoted(name).slice(1, -1)}, ${hint}`,
  );
}

function show(tree: Tree | undefined): string {
  if (tree instanceof Digits) return tree.text;
  if (typeof tree === "string" || typeof tree === "boolean")
    return describe(tree);
  return tree instanceof Map ? "an object" : "a list";
}
