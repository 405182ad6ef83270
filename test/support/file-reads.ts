import { open } from "node:fs/promises";

import { onTestFinished, vi } from "vitest";

// Node.js does not export the FileHandle class.
const handle = await open(process.execPath);
const prototype = Object.getPrototypeOf(handle);
await handle.close();

/** Resolves when this process starts its next read from a file handle. */
export function nextFileRead(): Promise<void> {
  return new Promise((resolve) => {
    const spy = vi.spyOn(prototype, "read");
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (...args) {
      spy.mockRestore();
      resolve();
      return this.read(...args);
    });
  });
}
