/** `node:util/types`. It omits the checks that need the engine's internals, such as `isProxy`. */

/** @typedef {(value: unknown) => boolean} Check */

export const isArrayBuffer = /* @__PURE__ */ acceptedBy(
  ArrayBuffer,
  "byteLength",
);
export const isDataView = /* @__PURE__ */ acceptedBy(DataView, "buffer");
export const isDate = /* @__PURE__ */ acceptedBy(Date, "getTime");
export const isRegExp = /* @__PURE__ */ acceptedBy(RegExp, "source");
export const isMap = /* @__PURE__ */ acceptedBy(Map, "has");
export const isSet = /* @__PURE__ */ acceptedBy(Set, "has");
export const isWeakMap = /* @__PURE__ */ acceptedBy(WeakMap, "has");
export const isWeakSet = /* @__PURE__ */ acceptedBy(WeakSet, "has");
export const isBigIntObject = /* @__PURE__ */ acceptedBy(BigInt, "valueOf");
export const isBooleanObject = /* @__PURE__ */ acceptedBy(Boolean, "valueOf");
export const isNumberObject = /* @__PURE__ */ acceptedBy(Number, "valueOf");
export const isStringObject = /* @__PURE__ */ acceptedBy(String, "valueOf");
export const isSymbolObject = /* @__PURE__ */ acceptedBy(Symbol, "valueOf");

export const isBigInt64Array = /* @__PURE__ */ typedArray("BigInt64Array");
export const isBigUint64Array = /* @__PURE__ */ typedArray("BigUint64Array");
export const isFloat16Array = /* @__PURE__ */ typedArray("Float16Array");
export const isFloat32Array = /* @__PURE__ */ typedArray("Float32Array");
export const isFloat64Array = /* @__PURE__ */ typedArray("Float64Array");
export const isInt8Array = /* @__PURE__ */ typedArray("Int8Array");
export const isInt16Array = /* @__PURE__ */ typedArray("Int16Array");
export const isInt32Array = /* @__PURE__ */ typedArray("Int32Array");
export const isUint8Array = /* @__PURE__ */ typedArray("Uint8Array");
export const isUint8ClampedArray =
  /* @__PURE__ */ typedArray("Uint8ClampedArray");
export const isUint16Array = /* @__PURE__ */ typedArray("Uint16Array");
export const isUint32Array = /* @__PURE__ */ typedArray("Uint32Array");

export const isArgumentsObject = /* @__PURE__ */ tagged("Arguments");
export const isAsyncFunction = /* @__PURE__ */ tagged(
  "AsyncFunction",
  "AsyncGeneratorFunction",
);
export const isGeneratorFunction = /* @__PURE__ */ tagged(
  "GeneratorFunction",
  "AsyncGeneratorFunction",
);
export const isGeneratorObject = /* @__PURE__ */ tagged(
  "Generator",
  "AsyncGenerator",
);
export const isMapIterator = /* @__PURE__ */ tagged("Map Iterator");
export const isSetIterator = /* @__PURE__ */ tagged("Set Iterator");

/** A module cannot create a SharedArrayBuffer. */
export const isSharedArrayBuffer = () => false;
export const isAnyArrayBuffer = isArrayBuffer;
/** @type {Check} */
export const isArrayBufferView = (value) => ArrayBuffer.isView(value);
/** @type {Check} */
export const isTypedArray = (value) => typedArrayName(value) !== undefined;
/** @type {Check} */
export const isPromise = (value) => value instanceof Promise;
/** @type {Check} */
export const isNativeError = (value) => Reflect.get(Error, "isError")(value);
/** @type {Check} */
export const isBoxedPrimitive = (value) =>
  [
    isBigIntObject,
    isBooleanObject,
    isNumberObject,
    isStringObject,
    isSymbolObject,
  ].some((check) => check(value));

/**
 * @param {{ prototype: object }} Class
 * @param {string} member a method or getter that throws for any object but a real instance
 * @returns {Check}
 */
function acceptedBy({ prototype }, member) {
  const descriptor = Object.getOwnPropertyDescriptor(prototype, member);
  const method = descriptor?.get ?? descriptor?.value;
  return (value) => {
    if (typeof value !== "object" || value === RegExp.prototype) return false;
    try {
      method.call(value);
      return true;
    } catch {
      return false;
    }
  };
}

/**
 * @param {string[]} tags
 * @returns {Check}
 */
function tagged(...tags) {
  return (value) =>
    tags.some(
      (tag) => Object.prototype.toString.call(value) === `[object ${tag}]`,
    ) && !Object.hasOwn(Object(value), Symbol.toStringTag);
}

/**
 * @param {string} name
 * @returns {Check}
 */
function typedArray(name) {
  return (value) => typedArrayName(value) === name;
}

/**
 * @param {unknown} value
 * @returns {string | undefined}
 */
function typedArrayName(value) {
  return Reflect.get(Uint8Array.prototype, Symbol.toStringTag, value);
}
