import { Command } from "commander";
import { describe, expect, it } from "vitest";

import { warnIfTooLarge } from "../../../../src/cli/module/push/size-warning.js";
import { addFlags } from "../../../../src/config/config.js";
import { readSettings } from "../../../../src/runtime/settings.js";

function warningsFor(mebibytes: number): string[] {
  const lines: string[] = [];
  const module = { file: { sizeBytes: mebibytes * 2 ** 20 } };
  const settings = readSettings(addFlags(new Command()), {});
  warnIfTooLarge(module, settings, (line) => lines.push(line));
  return lines;
}

describe("cli/module/push/size-warning", () => {
  it("warns above the size that the default memory limit compiles", () => {
    expect(warningsFor(104)).toEqual([]);
    expect(warningsFor(105)).toEqual([
      expect.stringMatching(
        /warning: .* 105 MiB, .* 4Gi .* 104 MiB\. .*--compiled-code-key/u,
      ),
    ]);
  });
});
