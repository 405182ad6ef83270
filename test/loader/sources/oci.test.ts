import { expect, it } from "vitest";

import { openScope, tagged } from "../loading.js";
import { createRig, requestKinds, WASM } from "../pulling.js";

it.each([
  { want: "its layer has no bytes", wasm: Buffer.alloc(0) },
  { want: "the reference has no tag and no digest", tag: "" },
  { want: "no signature keys are configured", signature: {} },
])(
  "downloads nothing when $want",
  async ({ signature, tag = ":v1", want, wasm = WASM }) => {
    const rig = createRig();
    const registry = await rig.registry();
    registry.addModule("a/b", { wasm, tag: "v1" });
    const source = tagged(`${registry.authority}/a/b${tag}`);

    await expect(
      rig.loader().loader.resolve(source, { signature }, openScope()),
    ).rejects.toThrow(want);
    expect(requestKinds(registry)).not.toContain("GET blobs");
  },
);
