import { expect, it } from "vitest";

import { ResponseBody } from "../../src/egress/response-body.js";

it("egress/response-body frees a read buffer only if it holds nothing but body data", async () => {
  const body = new ResponseBody(() => true);
  const onlyBody = new Uint8Array([1, 2]);
  const withHeaders = new Uint8Array([0, 3]);

  await body.append(onlyBody);
  await body.append(withHeaders.subarray(1));

  expect([...body.bytes]).toEqual([1, 2, 3]);
  expect(onlyBody).toHaveLength("transfer" in ArrayBuffer.prototype ? 0 : 2);
  expect(withHeaders).toHaveLength(2);
});
