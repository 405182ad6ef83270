/** Makes a Request and a Response take and return their bodies as in Node.js. */
import { denialError } from "../denials.js";
import { addCallerStack } from "./errors.js";
import { wrap, wrapConstructor } from "./wrap.js";

const FORM_TYPE = "application/x-www-form-urlencoded;charset=UTF-8";

/** @type {WeakSet<Request>} */
const streamedRequests = new WeakSet();

wrapConstructor("Request", (create, args) => {
  const [resource, options] = /** @type {any[]} */ (args);
  // The engine ignores the option, so `fetch` would accept any response.
  if (options?.integrity)
    throw denialError(
      "apis",
      "a module cannot check a request's integrity: hash the body with crypto.subtle.digest",
    );
  refuseAsyncIterable(options?.body);
  const request = isForm(options?.body)
    ? withForm(options.body, (body) =>
        create([resource, withBody(options, body)]),
      )
    : create(args);
  if (options?.body instanceof ReadableStream || streamedRequests.has(resource))
    streamedRequests.add(request);
  return request;
});
wrap(Request.prototype, "clone", (call, args, request) => {
  const clone = /** @type {Request} */ (call(args));
  if (streamedRequests.has(request)) streamedRequests.add(clone);
  return clone;
});
wrapConstructor("Response", (create, args) => {
  refuseAsyncIterable(args[0]);
  return isForm(args[0])
    ? withForm(args[0], (body) => create([body, args[1]]))
    : create(args);
});

for (const { prototype } of [Request, Response]) {
  // The engine replaces each byte of a file with its digits.
  wrap(prototype, "formData", async (call, args) => {
    const form = /** @type {FormData} */ (await call(args));
    if ([...form.values()].every((value) => typeof value === "string"))
      return form;
    throw denialError("apis", "a module cannot read a file with formData()");
  });
}
addCallerStack(Response.prototype, "json");

/**
 * The engine would send the first part of a stream that fails as the whole body.
 *
 * @param {Request} request
 * @returns {Promise<Request>} a request whose body is complete
 */
export async function withCompleteBody(request) {
  if (!streamedRequests.has(request)) return request;
  const { url, method, headers, signal } = request;
  const body = await request.arrayBuffer().catch((cause) => {
    throw new TypeError("fetch failed", { cause });
  });
  return new Request(url, { method, headers, signal, body });
}

/**
 * Node.js streams such a body. The engine would convert it to a string, such as "[object AsyncGenerator]".
 *
 * @param {any} body
 * @returns {void}
 */
function refuseAsyncIterable(body) {
  if (body instanceof ReadableStream || !body?.[Symbol.asyncIterator]) return;
  throw denialError(
    "apis",
    "a module cannot use an async iterable as a body: pass a ReadableStream",
  );
}

/**
 * @param {RequestInit} options whose properties may be inherited
 * @param {BodyInit} body
 * @returns {RequestInit}
 */
function withBody(options, body) {
  return new Proxy(
    {},
    { get: (_, name) => (name === "body" ? body : Reflect.get(options, name)) },
  );
}

/**
 * @param {unknown} body
 * @returns {body is FormData | URLSearchParams}
 */
function isForm(body) {
  return body instanceof FormData || body instanceof URLSearchParams;
}

/**
 * Gives the engine a copy. It would read a FormData only when it sends it, and free the text of a URLSearchParams.
 *
 * @param {FormData | URLSearchParams} form
 * @param {(body: BodyInit) => Request | Response} create
 * @returns {any} the result of `create`
 */
function withForm(form, create) {
  if (form instanceof URLSearchParams) {
    const message = create(new TextEncoder().encode(form.toString()));
    if (!message.headers.has("content-type"))
      message.headers.set("content-type", FORM_TYPE);
    return message;
  }
  const copy = new FormData();
  for (const [name, value] of form) copy.append(name, value);
  return create(copy);
}
