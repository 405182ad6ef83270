import { expect, it, vi } from "vitest";

import { withProxyRouting } from "../../../src/loader/transport/tunnel.js";
import { readProxies } from "../../../src/util/proxies.js";

it("does not forward a request whose tunnel failed for another reason than CONNECT", async () => {
  const sendBy = vi.fn().mockRejectedValue(new Error("reset"));
  const proxies = readProxies({ HTTP_PROXY: "http://proxy.test" });
  const request = { url: new URL("http://h.test") };

  await expect(withProxyRouting(sendBy, proxies)(request)).rejects.toThrow();
  expect(sendBy).toHaveBeenCalledOnce();
});
