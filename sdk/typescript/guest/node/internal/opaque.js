/** Recognizes objects whose state Node.js can inspect and compare, but JavaScript cannot. */

const TRANSPARENT_CLASS =
  /^(?:Object|Function|Iterator|\w*Array|\w*Error|(?:Array)?Buffer|DataView|Date|RegExp|(?:Weak)?(?:Map|Set)|BigInt|Boolean|Number|String|Symbol)$/;

/**
 * @param {object} value
 * @returns {string | undefined} the value's global class, such as Promise or Headers, if its state is hidden
 */
export function opaqueClassOf(value) {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype) return undefined;
  const name = prototype.constructor?.name;
  const isGlobal = Reflect.get(globalThis, name)?.prototype === prototype;
  if (!isGlobal) return opaqueClassOf(prototype);
  return TRANSPARENT_CLASS.test(name) ? undefined : name;
}
