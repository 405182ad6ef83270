import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

import { onTestFinished, vi } from "vitest";

/** Makes the next call of a function of `node:fs` fail, as on a volume that a test cannot mount. */
export function failOnce(name, code: string, functions: object = fs): void {
  const spy = vi.spyOn(functions, name).mockImplementationOnce(() => {
    throw Object.assign(new Error(code), { code });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}
