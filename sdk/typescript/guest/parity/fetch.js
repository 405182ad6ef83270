/**
 * Aborting a request that has no response yet leaves a dangling handle in the engine's event loop, and the next timer
 * or request traps. So this file rejects the promise itself, and the engine only aborts response bodies.
 */
import { wrap } from "./wrap.js";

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
