import { expect, it } from "vitest";

import { watchScope } from "../../../src/loader/transport/exchange-watch.js";
import { realClock } from "../../function/fixtures.js";

it.each([
  [{ cancelled: true }, "the request was cancelled"],
  [{ deadlineAtMs: 0 }, "no response in time"],
])("starts no request for the scope %j", (scope, want) => {
  expect(() => watchScope(scope, realClock, "h.test")).toThrow(want);
});
