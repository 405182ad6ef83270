/** The ways in which the sweep inflates each part of a sample. */
import { appendFieldPath } from "../../src/util/formats/field-path.js";
import { type Chunks, sizeOf } from "./encode.js";
import {
  type Container,
  COUNTER,
  listOf,
  type Member,
  type Tree,
} from "./tree.js";

/** One string, object or list of a sample. */
export interface Part {
  readonly path: string;
  readonly inflations: readonly Inflation[];
}

export interface Inflation {
  readonly name: string;
  /** Returns the tree with `count` fillers, copies or levels. */
  readonly apply: (count: number) => Tree;
  /** The name of an earlier inflation of the part, which differs only in having the plain filler. */
  readonly plainForm?: string;
}

const PLAIN_FILLER = "a";

/** Each makes some parser scan again or backtrack. */
const FILLERS = [
  PLAIN_FILLER,
  " ",
  "\n",
  "=",
  ":",
  "\\",
  '"',
  "0x11",
  "%41",
  "xn--",
  "\\p{",
  "\u4e16",
  // Combining marks, which an international host must reorder.
  "%CC%81%CC%A3",
];

/** Ends each run of fillers, so that a pattern for them fails as late as possible. */
const MISFIT = "!";

/** V8 hashes a string of more than 16,383 characters only by its length. */
const COLLIDING_KEY = `\u4e16${"k".repeat(16_384)}${COUNTER}`;

/** V8 stores an integer key up to this one in an array, which is longer than the key's value. */
export const INTEGER_KEY = "1023";

/** Small values that can take a thousand times their size in memory. */
const INTEGER_KEYED = {
  [`objects with the key ${INTEGER_KEY}`]: underIntegerKeys(1),
  [`nested objects with the key ${INTEGER_KEY}`]: underIntegerKeys(9),
};

const URL_HOST = /(?<=:\/\/)[^/]*/u;

/** Lists the parts of a sample. Their inflations return the whole sample. */
export function* partsOf(
  tree: Tree,
  path = "",
  inSample = (part: Tree): Tree => part,
): Generator<Part> {
  const inflations = [...inflationsOf(tree)].map((inflation) => ({
    ...inflation,
    apply: (count: number) => inSample(inflation.apply(count)),
  }));
  yield { path, inflations };
  if (!isContainer(tree)) return;
  for (const [at, member] of tree.members.entries())
    yield* partsOf(
      member.value,
      appendFieldPath(path, tree.kind === "list" ? at : member.key),
      (value) =>
        inSample({
          ...tree,
          members: tree.members.with(at, { ...member, value }),
        }),
    );
}

function* inflationsOf(tree: Tree): Generator<Inflation> {
  if (typeof tree === "string") yield* ofString(tree);
  if (!isContainer(tree)) return;
  yield* tree.kind === "list" ? ofList(tree) : ofObject(tree);
  const firstKey = tree.members[0]?.key ?? "a";
  const keys = {
    lists: null,
    objects: firstKey,
    [`objects with the key ${INTEGER_KEY}`]: INTEGER_KEY,
  };
  for (const [name, key] of Object.entries(keys))
    yield {
      name: `nested in ${name}`,
      apply: (levels) => ({ kind: "nesting", levels, key, inner: tree }),
    };
}

/** Yields one inflation for each filler. */
function* withFillers(
  name: string,
  place: (run: string) => Tree,
): Generator<Inflation> {
  const nameFor = (filler: string) => `${name} ${JSON.stringify(filler)}`;
  for (const filler of FILLERS)
    yield {
      name: nameFor(filler),
      apply: (count) => place(filler.repeat(count) + MISFIT),
      ...(filler !== PLAIN_FILLER && { plainForm: nameFor(PLAIN_FILLER) }),
    };
}

function* ofString(text: string): Generator<Inflation> {
  yield* withFillers("replaced by", (run) => run);
  yield* withFillers("followed by", (run) => text + run);
  if (URL_HOST.test(text))
    yield* withFillers("with a host of", (run) =>
      text.replace(URL_HOST, () => run),
    );
  yield { name: "repeated", apply: (count) => `${text}\n`.repeat(count) };
  yield {
    name: "inside JSON in JSON",
    apply: (count) => inJsonStrings(text + "%41".repeat(count)),
  };
}

/** Encodes a text as a JSON list 80 times. Unicode escapes keep it from doubling in each round. */
function inJsonStrings(text: string): string {
  let [open, close] = ["", ""];
  const escape = (part: string) =>
    part.replace(/["\\]/gu, (one) => (one === '"' ? "\\u0022" : "\\u005c"));
  for (let level = 0; level < 80; level++)
    [open, close] = [`["${escape(open)}`, `${escape(close)}"]`];
  return open + text + close;
}

function* ofList(list: Container): Generator<Inflation> {
  const first = list.members[0]?.value ?? null;
  const items = {
    "copies of its first item": first,
    "distinct items": numbered(first),
    "empty items": emptied(first),
    ...INTEGER_KEYED,
  };
  for (const [name, value] of Object.entries(items))
    yield {
      name: `with ${name}`,
      apply: (copies) => withMember(list, { key: "", value, copies }),
    };
}

function* ofObject(object: Container): Generator<Inflation> {
  const { key: lastKey = "a", value = null } = object.members.at(-1) ?? {};
  yield* withFillers("with a key of", (key) =>
    withMember(object, { key, value, copies: 1 }),
  );
  const keys = {
    "many keys": lastKey + COUNTER,
    "long keys": COLLIDING_KEY,
    // A number with a leading zero is not an integer key.
    "many integer keys": `1${COUNTER}`,
  };
  for (const [name, key] of Object.entries(keys))
    yield {
      name: `with ${name}`,
      apply: (copies) => withMember(object, { key, value, copies }),
    };
  for (const [name, item] of Object.entries(INTEGER_KEYED))
    yield {
      name: `with a list of ${name}`,
      apply: (copies) =>
        withMember(object, {
          key: "list",
          value: listOf(copies, item),
          copies: 1,
        }),
    };
  for (const { key, value } of object.members)
    yield {
      name: `with empty copies of ${JSON.stringify(key)}`,
      apply: (copies) =>
        withMember(object, { key, value: emptied(value), copies }),
    };
}

function underIntegerKeys(levels: number): Tree {
  return { kind: "nesting", levels, key: INTEGER_KEY, inner: null };
}

function withMember(container: Container, member: Member): Container {
  return { ...container, members: [...container.members, member] };
}

/** Appends a counter to a string, or to the first member of a container. */
function numbered(tree: Tree): Tree {
  if (typeof tree === "string") return tree + COUNTER;
  if (!isContainer(tree)) return tree;
  const members = tree.members.map((member, at) =>
    at === 0 ? { ...member, value: numbered(member.value) } : member,
  );
  return { ...tree, members };
}

function emptied(tree: Tree): Tree {
  if (typeof tree === "string") return "";
  return isContainer(tree) ? { ...tree, members: [] } : tree;
}

function isContainer(tree: Tree): tree is Container {
  return typeof tree === "object" && tree !== null && tree.kind !== "nesting";
}

/** Room for the enclosing protobuf lengths to grow, which saves a second encoding of a large input. */
function headerGrowth(maxBytes: number): number {
  return Math.min(100, maxBytes / 1000);
}

/**
 * Encodes an inflation with about the largest count that fits into `maxBytes`. Returns null if none
 * does.
 */
export function inflateTo(
  maxBytes: number,
  { apply }: Inflation,
  encode: (tree: Tree) => Chunks,
): Buffer | null {
  const oneBytes = sizeOf(encode(apply(1)));
  const bytesEach = (sizeOf(encode(apply(3))) - oneBytes) / 2;
  if (oneBytes > maxBytes || bytesEach === 0) return null;
  const roomBytes = Math.max(0, maxBytes - oneBytes - headerGrowth(maxBytes));
  let count = 1 + Math.floor(roomBytes / bytesEach);
  for (;;) {
    const chunks = encode(apply(count));
    const bytes = sizeOf(chunks);
    if (bytes <= maxBytes) return Buffer.concat(chunks);
    // A protobuf length takes more bytes as it grows.
    count = Math.max(1, Math.floor((0.999 * count * maxBytes) / bytes));
  }
}
