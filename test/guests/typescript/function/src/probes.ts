/** Small pieces of ordinary code, selected by `input.probe`. Each returns a value for a desired resource. */
import { Buffer as ImportedBuffer } from "node:buffer";

import type {
  Logger,
  RunFunctionRequest,
} from "@crossplane-org/function-sdk-typescript";

import { handlers, operations } from "./denials.js";
import { failures } from "./failures.js";
import { parity } from "./parity.js";

type Probe = (
  input: Record<string, string>,
  req: RunFunctionRequest,
  logger?: Logger,
) => unknown;

const topLevel = process.env.READ_AT_TOP_LEVEL ?? null;
process.env.MODE = "strict";
const mode = process.env.MODE;
delete process.env.DELETED;

/** Only the server calls it. */
export const readTier = () => process.env.TIER ?? "dev";

const certs = process.env.TLS_SERVER_CERTS_DIR;

class Resource {
  static create = () => new Resource();
  readonly kind = "Resource";
}

export const probes: Record<string, Probe> = {
  ...failures,
  ...parity,
  certs: () => certs,
  names: () => Resource.create().constructor.name,
  unknownProperty: ({ pattern }) => new RegExp(pattern, "u").test("a"),
  topLevel: () => [topLevel, mode],
  caught: ({ operation, handler = "try" }) =>
    handlers[handler](operations[operation]),
  random: () => [Math.random(), crypto.randomUUID()],
  async webGlobals() {
    await new Promise((resolve) => setTimeout(resolve, 1));
    const hash = await crypto.subtle.digest("SHA-256", Buffer.from("a"));
    return structuredClone([Buffer.from(hash).toString("hex", 0, 4)]);
  },
  subtle: () =>
    Object.getOwnPropertyNames(Object.getPrototypeOf(crypto.subtle)).sort(),
  base64url: () => [
    Buffer.from([0xfb, 0xff]).toString("base64url"),
    Buffer.from("-_8", "base64url").toString("hex"),
    Buffer.from("base64url").toString(),
    Buffer.byteLength("-_8", "base64url"),
    Buffer.isEncoding("base64url"),
  ],
  locale: () =>
    [
      () => new Date(0).toLocaleString("en", { timeZone: "Asia/Tokyo" }),
      () => new Date(0).toLocaleDateString(),
      () => new Date(0).toLocaleTimeString(),
      () => [1000].toLocaleString(),
      () => "i".toLocaleUpperCase("tr"),
      () => "a2".localeCompare("a10", undefined, { numeric: true }),
      () => "a".toLocaleUpperCase(),
      () => "a".localeCompare("b"),
    ].map((call) => {
      try {
        return call();
      } catch (error) {
        return (error as Error).message;
      }
    }),
  env: () => ({ ...process.env }),
  optionalValues: () => ({ a: undefined, at: new Date(0), none: null }),
  map: () => ({ items: [new Map([["a", 1]])] }),
  bytes(_, req) {
    const token = req.credentials.api.credentialData?.data.token;
    const detail = req.observed?.composite?.connectionDetails.password;
    return [token, detail].map(
      (value) => value instanceof Uint8Array && ImportedBuffer.isBuffer(value),
    );
  },
  log(_input, _req, logger) {
    const child = logger?.child({ step: 1 });
    child?.warn({ zones: ["a"], none: undefined }, "found %d of %s", 1, "two");
    return null;
  },
  logUnformattable(_input, _req, logger) {
    return (["debug", "info"] as const).filter((level) => {
      try {
        logger?.[level]("settings: %s", Object.create(null));
        return true;
      } catch {
        return false;
      }
    });
  },
  async fetch({ url }) {
    const response = await fetch(url, { method: "POST", body: "grüezi" });
    return `${response.status} ${await response.text()}`;
  },
  /** Returns what `fetch` makes of a response. */
  async readResponse({ url, charset, timeoutMs, ...options }) {
    try {
      const signal = AbortSignal.timeout(Number(timeoutMs ?? 3_600_000));
      const response = await fetch(url, { ...options, signal });
      const { headers, status } = response;
      const text = charset
        ? new TextDecoder(charset).decode(await response.arrayBuffer())
        : await response.text();
      const names = ["content-encoding", "location", "x-text"];
      return [status, text, ...names.map((name) => headers.get(name))];
    } catch (error) {
      return (error as Error).name;
    }
  },
  /** Returns the boundary in each body. */
  async postForms({ url }) {
    const body = new FormData();
    body.set("name", "shop");
    const options = { method: "POST", body };
    // axios sends the header and the body of another request.
    const other = new Request(url, options);
    const responses = [
      await fetch(url, options),
      await fetch(new Request(url, options)),
      await fetch(url, {
        method: "POST",
        headers: other.headers,
        body: await other.arrayBuffer(),
      }),
    ];
    const texts = await Promise.all(responses.map((each) => each.text()));
    return texts.map((text) => text.slice("--".length, text.indexOf("\r")));
  },
  /** Returns what the server received of each stream, or the error. */
  async postStreams({ url }) {
    const results = [];
    for (const fails of [false, true]) {
      const options = () => {
        const chunks = ["a", "b"];
        const body = new ReadableStream({
          pull(controller) {
            if (chunks.length > 0)
              controller.enqueue(new TextEncoder().encode(chunks.shift()));
            else if (fails) controller.error(new Error("no more data"));
            else controller.close();
          },
        });
        return { method: "POST", body, duplex: "half" as const };
      };
      for (const send of [
        () => fetch(url, options()),
        () => fetch(new Request(url, options())),
        () => fetch(new Request(url, options()).clone()),
      ])
        results.push(await send().then((each) => each.text(), String));
    }
    return results;
  },
  /** Returns what the server received for each way to reuse headers with a body, or the error. */
  async replaceBodies({ url }) {
    const method = "POST";
    const first = () => new Request(url, { method, body: "abcdef" });
    const results = [];
    for (const body of ["uvwxyz", "ab", "longer text", ""]) {
      const { headers } = first();
      for (const send of [
        () => fetch(first(), { body }),
        () => fetch(new Request(first(), { body })),
        () => fetch(first().clone(), { body }),
        () => fetch(first(), { body: new Blob([body]) }),
        () => fetch(first(), { body, signal: new AbortController().signal }),
        () =>
          fetch(first(), {
            body: new Blob([body]).stream(),
            duplex: "half",
          } as RequestInit),
        () => fetch(url, { method, headers, body }),
        () => fetch(url, { method, headers: [...headers], body }),
        () =>
          fetch(url, { method, headers: new Response("abcdef").headers, body }),
        async () => new Response(body, await fetch(first())),
        async () => new Request(first(), { body }),
      ])
        results.push(await send().then((each) => each.text(), String));
    }
    const withoutBody = await fetch(url, { headers: first().headers });
    return [...results, await withoutBody.text()];
  },
  assertions() {
    console.assert(true, "true");
    console.assert(false, "false");
  },
  async readJson({ url }) {
    return await (await fetch(url)).json();
  },
  async readClone({ url }) {
    const response = await fetch(url);
    const clone = response.clone();
    return [
      [clone.url, clone.status, clone.headers.get("content-type")],
      [await clone.text(), await response.text()],
    ];
  },
  async cancelBody({ url }) {
    const response = await fetch(url);
    await response.body?.cancel();
    return response.url;
  },
  async readAsAwsSdk({ url }) {
    const headers = { "amz-sdk-invocation-id": "1" };
    const response = await fetch(new Request(url, { headers }));
    return Buffer.from(await response.arrayBuffer()).toString("hex", 0, 2);
  },
  async timedOutFetch({ url }) {
    const signal = AbortSignal.timeout(20);
    return await fetch(url, { signal }).catch(({ name }) => name);
  },
  async caughtFetch({ url }) {
    return await fetch(url).then(
      () => "fetched",
      () => "caught",
    );
  },
};
