/** Makes `fetch` redirect, decode, fail and abort as in Node.js. */
import { denialError } from "../denials.js";
import { withCompleteBody } from "./bodies.js";
import { addCallerStack } from "./errors.js";
import { wrap } from "./wrap.js";

const NETWORK_ERROR = "NetworkError when attempting to fetch resource";
const REDIRECTS = [301, 302, 303, 307, 308];

// Retry libraries recognize a network error by its message.
wrap(globalThis, "fetch", (call, args) =>
  /** @type {Promise<Response>} */ (call(args)).catch((cause) => {
    if (cause?.message !== NETWORK_ERROR) throw cause;
    const error = new TypeError("fetch failed", { cause });
    // `addCallerStack` replaces an empty stack.
    throw Object.defineProperty(error, "stack", {
      configurable: true,
      value: "",
    });
  }),
);

// Aborting a request that has no response yet leaves a dangling handle in the engine's event loop, and the next timer
// or request traps. So this wrapper rejects the promise itself, and the engine only aborts response bodies.
wrap(globalThis, "fetch", (call, args) => {
  const [request] = /** @type {[Request]} */ (args);
  const { signal } = request;
  if (!(signal instanceof AbortSignal) || signal.aborted) return call(args);

  const body = new AbortController();
  const pending = /** @type {Promise<Response>} */ (
    call([request, { signal: body.signal }])
  );
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason));
    pending.then((response) => {
      signal.addEventListener("abort", () => body.abort(signal.reason));
      resolve(response);
    }, reject);
  });
});

// This wrapper runs first, and passes a single Request to those above.
wrap(globalThis, "fetch", async (call, args) => {
  const [resource, options] = /** @type {[any, any]} */ (args);
  const { redirect = "follow" } = options ?? {};
  const request = await withCompleteBody(new Request(resource, options));
  if (redirect !== "follow") request.headers.set("wasmfn-manual-redirect", "1");
  // The caller may accept Brotli.
  request.headers.delete("accept-encoding");
  // Reused headers have the length of another body. The runtime sets its own.
  request.headers.delete("content-length");
  // In Node.js, the AWS SDK does not use `fetch`, and returns a body as it is stored.
  const isAws = request.headers.has("amz-sdk-invocation-id");

  const response = /** @type {Response} */ (await call([request]));
  const { headers, status, url } = response;
  if (redirect === "error" && REDIRECTS.includes(status))
    throw new TypeError("fetch failed", { cause: "unexpected redirect" });

  const coding = headers.get("content-encoding")?.toLowerCase() ?? "";
  const hasBody = response.body && request.method !== "HEAD";
  if (isAws || !hasBody || !/gzip|deflate|br/.test(coding)) return response;
  const decoded = new Response(await decompress(response, coding), response);
  return withUrl(decoded, url);
});
wrap(Response.prototype, "clone", (call, args, response) =>
  withUrl(/** @type {Response} */ (call(args)), response.url),
);

/**
 * @param {Response} response
 * @param {string} url which the constructor cannot set
 * @returns {Response}
 */
function withUrl(response, url) {
  return Object.defineProperty(response, "url", { value: url });
}

/**
 * A failure is a denial, because Node.js knows more formats, and ignores a body that is not read.
 *
 * @param {Response} response
 * @param {any} coding
 * @returns {Promise<ArrayBuffer>}
 */
async function decompress({ body }, coding) {
  try {
    const stream = body?.pipeThrough(new DecompressionStream(coding));
    return await new Response(stream).arrayBuffer();
  } catch {
    throw denialError("http", `a module cannot decompress this ${coding} body`);
  }
}

addCallerStack(globalThis, "fetch");
