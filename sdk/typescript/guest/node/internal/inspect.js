/**
 * `util.inspect` and `util.format`. The package has the code of Node.js, but guesses where that code needs the
 * engine's internals. package-patches.js makes it call the hooks below instead.
 */
import { wrap } from "../../parity/wrap.js";
import {
  isGeneratorFunction,
  isAsyncFunction,
  isMapIterator,
  isSetIterator,
} from "../util-types.js";
import { unsupported } from "./errors.js";
import { opaqueClassOf } from "./opaque.js";

const MAX_BUFFER_BYTES = 50;
/** Any character but those of the common scripts, whose width is known without Unicode data. */
const UNKNOWN_WIDTH =
  /[^\0-\u02ff\u0391-\u03ce\u0400-\u0481\u2010-\u2027\u20ac\u3041-\u3096\u30a1-\u30fc\u4e00-\u9fff\uac00-\ud7a3\u{1f600}-\u{1f64f}]/u;
const REMEDY = "format its data, or use JSON.stringify()";

/** @type {WeakMap<object, object>} */
const proxyTargets = new WeakMap();

const hooks = {
  isAsyncFunction,
  isGeneratorFunction,

  /**
   * @param {object} value
   * @param {{ showProxy: boolean }} options
   * @returns {object | undefined} undefined unless the value is a proxy
   */
  proxyTarget(value, { showProxy }) {
    const target = proxyTargets.get(value);
    if (target && showProxy)
      throw unsupported(
        "util.inspect() of a Proxy with showProxy or %o",
        REMEDY,
      );
    return target;
  },

  /**
   * @param {object} value has no custom inspection
   * @param {{ showHidden: boolean }} options
   * @returns {void}
   */
  checkObject(value, { showHidden }) {
    const isIterator = isMapIterator(value) || isSetIterator(value);
    const name = isIterator ? "iterator" : opaqueClassOf(value);
    if (name) throw unsupported(`util.inspect() of ${name} objects`, REMEDY);
    // The hidden properties of these depend on the engine.
    const Class =
      showHidden &&
      [Function, Error, WeakMap, WeakSet].find(
        (Class) => value instanceof Class,
      );
    if (Class)
      throw unsupported(
        `util.inspect() of ${Class.name} objects with showHidden or %o`,
        REMEDY,
      );
  },

  /**
   * @param {string} text is about to be aligned in a column
   * @returns {void}
   */
  checkWidth(text) {
    if (UNKNOWN_WIDTH.test(text))
      throw unsupported(
        "util.inspect() of an array with characters whose width needs Unicode data",
        REMEDY,
      );
  },

  /**
   * @param {Error} error
   * @returns {unknown} the stack in the format of V8, which starts with the message
   */
  stackOf(error) {
    const { stack } = error;
    if (typeof stack !== "string" || !/^(?:.*@.*:\d+\n)+$/.test(stack))
      return stack;
    const frames = stack.replace(/(.*?)@(.*)\n/g, (_, name, location) =>
      name ? `\n    at ${name} (${location})` : `\n    at ${location}`,
    );
    return Error.prototype.toString.call(error) + frames;
  },
};

// With these annotations, the package is bundled only if one of the functions is imported.
const port = /* @__PURE__ */ load();
export const format = /* @__PURE__ */ Reflect.get(port, "format");
export const formatWithOptions = /* @__PURE__ */ Reflect.get(
  port,
  "formatWithOptions",
);
export const inspect = /* @__PURE__ */ Reflect.get(port, "inspect");
export const stripVTControlCharacters = /* @__PURE__ */ Reflect.get(
  port,
  "stripVTControlCharacters",
);

/** @returns {typeof import("node:util")} */
function load() {
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- an import declaration would always be bundled
  const loaded = Object(require("node-inspect-extracted"));
  Object.assign(loaded.hooks, hooks);
  Reflect.set(Buffer.prototype, loaded.inspect.custom, inspectBuffer);
  // JavaScript can recognize a proxy only by observing its creation.
  globalThis.Proxy = new Proxy(Proxy, {
    construct(Original, [target, handler]) {
      const proxy = new Original(target, handler);
      proxyTargets.set(proxy, target);
      return proxy;
    },
  });
  wrap(Proxy, "revocable", (call, args) => {
    const revocable = Object(call(args));
    proxyTargets.set(revocable.proxy, Object(args[0]));
    return revocable;
  });
  return loaded;
}

/**
 * The `buffer` package does not print the number of omitted bytes.
 *
 * @this {Buffer}
 * @returns {string}
 */
function inspectBuffer() {
  if (Object.keys(this).length > this.length)
    throw unsupported("util.inspect() of a Buffer with properties", REMEDY);
  const bytes = this.toString("hex", 0, MAX_BUFFER_BYTES).match(/../g) ?? [""];
  const omitted = this.length - MAX_BUFFER_BYTES;
  if (omitted > 0)
    bytes.push(`... ${omitted} more ${omitted === 1 ? "byte" : "bytes"}`);
  return `<Buffer ${bytes.join(" ")}>`;
}
