import { expect, it } from "vitest";

import { bytesField } from "../../../src/function/protobuf/wire.js";
import { readSelectors } from "../../../src/function/response/selectors.js";
import { responseField } from "../../../src/function/response/response-fields.js";

it("refuses more than 100,000 selectors", () => {
  const entries = Buffer.alloc(200_002, bytesField(2, new Uint8Array()));
  const response = bytesField(responseField.requirements, entries);

  expect(() => readSelectors(response, {})).toThrow("more than 100000");
});
