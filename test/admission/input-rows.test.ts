import { describe, expect, it } from "vitest";

import { admitInput } from "../../src/admission/index.js";
import { sourceParsers } from "../support/source-parsers.js";
import { runtimeOnlyRows } from "./input-rows/differences.js";
import { refusedShapes } from "./input-rows/refused-shapes.js";
import { refusedValues } from "./input-rows/refused-values.js";
import { CEILINGS } from "./input-rows/row.js";

describe("admission/input-rows", () => {
  it.each([...refusedShapes, ...refusedValues, ...runtimeOnlyRows])(
    "refuses $name",
    ({ allowUnpinnedTags = false, ceilings, fields, wantMessage }) => {
      const input = {
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        ...fields,
      };
      const limits = { ...CEILINGS, allowUnpinnedTags, ...ceilings };

      expect(() => admitInput(input, limits, sourceParsers)).toThrow(
        wantMessage,
      );
    },
  );
});
