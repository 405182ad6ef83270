import type { Logger } from "../../common/ports.js";
import type { HttpListener } from "../server/bounded-http.js";
import type { ListenAddress } from "../server/listen-address.js";
import { startHttpServer, type HttpResponse } from "./http-server.js";

/**
 * Serves `/livez`, which always returns 200, and `/readyz`, which returns 503 unless `isReady`.
 * Neither requires authentication.
 * @throws FunctionError start-refused
 */
export async function startHealthServer(
  address: ListenAddress,
  isReady: () => boolean,
  logger: Logger,
): Promise<HttpListener> {
  const routes = new Map([
    ["/livez", () => textResponse(200, "ok")],
    [
      "/readyz",
      () =>
        isReady() ? textResponse(200, "ok") : textResponse(503, "not ready"),
    ],
  ]);
  return await startHttpServer(address, "--health-address", routes, logger);
}

function textResponse(status: number, text: string): HttpResponse {
  return {
    status,
    contentType: "text/plain; charset=utf-8",
    body: `${text}\n`,
  };
}
