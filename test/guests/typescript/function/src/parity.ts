/** Code whose results must be the same in a module and in Node.js. */
import { Ajv } from "ajv";

const TOP_LEVEL_LITERAL = /^[\p{Lu}\d]\P{Lu}+$/u;
const TEXTS = ["Émile", "émile", "Ωμέγα", "7 😀", "中文", "a/b", "\ud800", ""];

const matches = (pattern: RegExp) => TEXTS.map((text) => text.match(pattern));

export const parity: Record<string, () => unknown> = {
  sort: () =>
    [4, 33, 65, 700].map((length) => {
      const indexes = Array.from({ length }, (_, index) => index);
      const byKey = (a: number, b: number) =>
        a ** 2 % 7 > b ** 2 % 7 ? 1 : -1;
      return [indexes.toSorted(byKey).join(), indexes.sort(byKey).join()];
    }),
  sortEdgeCases() {
    const sparse = Object.assign([3, undefined, 1], { 5: 2 });
    const descending = (a = 0, b = 0) => b - a;
    const arrayLike = { 0: 1, 1: 2, length: 2 };
    return [
      Object.keys(sparse.toSorted(descending)),
      Object.entries(sparse.sort(descending)).map(String),
      Array.prototype.sort.call(arrayLike, descending),
      [3, 1, 2].sort((a, b) => Number(a > b)),
      [10, 9, 1].sort(),
    ];
  },
  localeCompare: () =>
    ["b", "B", "a_b", "a-b", "A", "a1"].sort((a, b) => a.localeCompare(b)),
  propertyLiterals: () =>
    [
      TOP_LEVEL_LITERAL,
      /\p{Script=Greek}+|\p{Emoji_Presentation}/gu,
      /[^\P{L}a-z]/u,
      /\p{Lu}+/iu,
      /\\p{2}|\p{Cs}/u,
      new RegExp("\\p{L}"),
    ].map(matches),
  propertyConstructor() {
    const letters = new RegExp("\\p{L}+/?", "u");
    class Subclass extends RegExp {}
    return [
      matches(letters),
      matches(new RegExp(letters, "gu")),
      matches(new RegExp("[\\p{L}--\\p{Lu}]+", "v")),
      "a1é2".split(letters),
      [String(letters), "/\\p{L}/u"],
      [/a/.constructor === RegExp, letters instanceof RegExp],
      new Subclass("\\p{L}", "u") instanceof Subclass,
    ];
  },
  ajv() {
    const validate = new Ajv().compile({
      $id: "https://example.org/name",
      type: "string",
      pattern: "^\\p{L}+$",
    });
    return TEXTS.map((text) => [validate(text), validate.errors]);
  },
  dates: () => [
    new Date("2024-02-29t01:02:03z").toISOString(),
    Date.parse("2024-02-29t01:02:03+01:00"),
    new Date("January 2024").toDateString(),
    String(new Date("2024-13-01")),
    [new Date(0).constructor === Date, typeof Date(), Date.UTC(2024, 1)],
    structuredClone(new Date(new Date(5))).getTime(),
  ],
  text: () => [
    Buffer.from([0x61, 0xf0, 0x9f, 0x98, 0x62]).toString(),
    Buffer.from("\ufeffabc").toString("utf-8", -1, 5),
    { ["ab😀".slice(0, 3)]: ["\udc00😀", "\\ud800", "\\\ud800"] },
  ],
  codeInText: () => `
try {
} catch {
} finally {
}`,
  async webMembers() {
    const chunks = [];
    for await (const chunk of Object(new Response("ab").body))
      chunks.push(...chunk);
    return [
      chunks,
      [...(await Object(new Response("c")).bytes())],
      new URLSearchParams("a=1&a=2").size,
    ];
  },
  /** The engine would sign with whatever is later at the address of the key's bytes. */
  async hmac() {
    const algorithm = { name: "HMAC", hash: "SHA-256" };
    const importKey = (format: "jwk" | "raw", data: unknown) =>
      crypto.subtle.importKey(
        format as "raw",
        data as ArrayBuffer,
        algorithm,
        false,
        ["sign", "verify"],
      );
    const wiped = [Buffer.from("short"), Buffer.alloc(500, "long")];
    const pending = [
      ...wiped.map((bytes) => importKey("raw", bytes)),
      importKey("raw", new TextEncoder().encode("collected").buffer),
      importKey("raw", new DataView(new Uint8Array([1, 2, 3]).buffer, 1)),
      importKey("jwk", { kty: "oct", k: "-_8", alg: "HS256" }),
      importKey("jwk", { kty: "oct", k: "YWJj", use: "sig", alg: undefined }),
    ];
    for (const bytes of wiped) bytes.fill(0);
    const keys = await Promise.all(pending);
    // This garbage causes collections.
    for (let count = 0; count < 2000; count++) new Uint8Array(1 << 16).fill(1);

    const data = Buffer.from("alice");
    const results: unknown[] = [];
    for (const key of keys) {
      const signature = await crypto.subtle.sign("HMAC", key, data);
      results.push(
        Buffer.from(signature).toString("hex"),
        await crypto.subtle.verify("HMAC", key, signature, data),
      );
    }
    for (const invalid of ["text", new Uint8Array()])
      results.push(await importKey("raw", invalid).then(Boolean, () => false));
    return results;
  },
  /** A collection between two of the engine's steps would move the data. */
  async digests() {
    const digests = new Set<number>();
    for (let count = 0; count < 60_000; count++) {
      const digest = await crypto.subtle.digest("SHA-1", Buffer.from("alice"));
      digests.add(new DataView(digest).getUint32(0));
    }
    return [...digests];
  },
  tags: () =>
    [
      new URLSearchParams(),
      new URL("https://example.org"),
      new Headers(),
      new FormData(),
      new Response(),
      new File([], "name"),
      AbortSignal.abort(),
    ].map((value) => Object.prototype.toString.call(value)),
  signals() {
    const controller = new AbortController();
    const signal = AbortSignal.any([controller.signal]);
    const before = [
      signal.aborted,
      AbortSignal.any([]).aborted,
      typeof signal.throwIfAborted(),
    ];
    controller.abort("stop");
    try {
      signal.throwIfAborted();
      return "continued";
    } catch (reason) {
      return [before, reason];
    }
  },
  async bodies() {
    const post = (body: string | URLSearchParams, headers = {}) =>
      new Request("https://example.org", { method: "POST", body, headers });
    const query = new URLSearchParams({ name: "first" });
    const messages = [
      post(query),
      post(query, { "content-type": "text/plain" }),
      post(new URLSearchParams()),
      post("\ufeffa", { "content-type": "text/csv" }),
      new Request(
        "https://example.org",
        Object.create({ method: "POST", body: query }),
      ),
      new Response(query),
    ];
    query.set("name", "other");
    const form = new FormData();
    form.set("name", "first");
    const withForm = new Response(form);
    form.set("name", "other");
    const image = new Response("a", {
      headers: { "content-type": "image/png" },
    });
    return [
      messages.map(({ headers }) => headers.get("content-type")),
      await Promise.all(messages.map((message) => message.text())),
      (await withForm.formData()).get("name"),
      (await image.blob()).type,
    ];
  },
  async globals() {
    const calls: string[] = [];
    const record = (name: string) => calls.push(name);
    clearImmediate(setImmediate(record, "cleared"));
    setImmediate(record, "immediate");
    process.nextTick(record, "tick");
    await new Promise((resolve) => setImmediate(resolve));
    return [
      calls,
      global === globalThis,
      [URL.canParse("a"), URL.canParse("a", "https://example.org")],
    ];
  },
};
