/**
 * The value of a sample. Unlike JSON in memory, it can repeat a key, and it describes a million
 * copies or levels without holding them.
 */
import type { Json } from "../request.js";

export type Tree = string | number | boolean | null | Container | Nesting;

export interface Container {
  readonly kind: "object" | "list";
  readonly members: readonly Member[];
}

export interface Member {
  /** In a list, the index. */
  readonly key: string;
  readonly value: Tree;
  readonly copies: number;
}

/** A value inside many objects or lists, each with one member. */
export interface Nesting {
  readonly kind: "nesting";
  readonly levels: number;
  /** Null = the levels are lists. */
  readonly key: string | null;
  readonly inner: Tree;
}

/** Each copy of a member has its own number in place of this text. */
export const COUNTER = "#######";

export function treeOf(json: Json): Tree {
  if (typeof json !== "object" || json === null) return json;
  return {
    kind: Array.isArray(json) ? "list" : "object",
    members: Object.entries(json).map(([key, value]: [string, Json]) => ({
      key,
      value: treeOf(value),
      copies: 1,
    })),
  };
}

/** Returns an object with one copy of each of these members. */
export function objectOf(members: Readonly<Record<string, Tree>>): Container {
  return {
    kind: "object",
    members: Object.entries(members).map(([key, value]) => ({
      key,
      value,
      copies: 1,
    })),
  };
}

/** Returns a list of copies of one item. */
export function listOf(copies: number, value: Tree): Container {
  return { kind: "list", members: [{ key: "", value, copies }] };
}

/** Returns an object with copies of one member, whose key needs a {@link COUNTER}. */
export function mapOf(copies: number, key: string, value: Tree): Container {
  return { kind: "object", members: [{ key, value, copies }] };
}

/** Repeats an encoded member, and numbers the copies if it has a {@link COUNTER}. */
export function repeated(member: Buffer, copies: number): Buffer {
  const all = Buffer.alloc(member.length * copies, member);
  const counterAt = member.indexOf(COUNTER);
  if (counterAt === -1) return all;
  for (let copy = 0; copy < copies; copy++) {
    const number = String(copy).padStart(COUNTER.length, "0");
    all.write(number, copy * member.length + counterAt, "latin1");
  }
  return all;
}
