/** Fields of an XR's spec that take much more memory when decoded than in the request. */
import { listOf, objectOf, type Tree } from "../tree.js";

export type Spec = Readonly<Record<string, Tree>>;

/** A module that logs this value makes the server index all secrets of its request. */
export const PASSWORD = "made-up-password";

/** A Secret of 250 KB as JSON text, which is just under the size that is searched. */
export function secretAsText(): Spec {
  const values = Array.from({ length: 15_000 }, (_, at) => `${at}-secret`);
  const digits = new Array<number>(20_000).fill(1);
  const stringData = { password: PASSWORD, values, digits };
  return { note: JSON.stringify({ kind: "Secret", stringData }) };
}

/** A Secret of 240 KB. Its characters have long escapes, so the index of its encodings takes 14 MiB. */
export function secretOfEscapes(): Spec {
  const filler = `\u0100 <${"\x01".repeat(240_000)}`;
  const stringData = objectOf({ password: PASSWORD, filler });
  return { secret: objectOf({ kind: "Secret", stringData }) };
}

/** A config of 400 KB, just under the limit of 100,000 values. */
export function denseConfig(): Spec {
  return { config: objectOf({ list: listOf(99_000, objectOf({})) }) };
}
