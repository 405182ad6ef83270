import { expect, onTestFinished } from "vitest";

import { WireReader } from "../../src/function/protobuf/wire.js";

/**
 * Counts the protobuf fields that are read until the test ends. A spy would retain every call in
 * memory.
 */
export function countFieldsRead(): () => number {
  const { next } = WireReader.prototype;
  let count = 0;
  WireReader.prototype.next = function () {
    count += 1;
    return next.call(this);
  };
  onTestFinished(() => {
    WireReader.prototype.next = next;
  });
  return () => {
    expect(count, "fields read with WireReader").toBeGreaterThan(0);
    return count;
  };
}
