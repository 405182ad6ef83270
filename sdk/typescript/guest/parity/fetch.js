/** Makes `fetch` fail and abort as in Node.js. */
import { addCallerStack } from "./errors.js";
import { wrap } from "./wrap.js";

const NETWORK_ERROR = "NetworkError when attempting to fetch resource";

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
  const [resource, options] = /** @type {[any, any]} */ (args);
  const { signal = resource?.signal } = options ?? {};
  if (!(signal instanceof AbortSignal) || signal.aborted) return call(args);

  const body = new AbortController();
  // Spreading would lose the properties of a Request that is passed as the options.
  const engineOptions = new Proxy(
    {},
    { get: (_, name) => (name === "signal" ? body.signal : options?.[name]) },
  );
  const pending = /** @type {Promise<Response>} */ (
    call([resource, engineOptions])
  );
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason));
    pending.then((response) => {
      signal.addEventListener("abort", () => body.abort(signal.reason));
      resolve(response);
    }, reject);
  });
});

addCallerStack(globalThis, "fetch");
