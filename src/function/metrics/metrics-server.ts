import type { Logger } from "../../common/ports.js";
import type { HttpListener } from "../server/bounded-http.js";
import type { ListenAddress } from "../server/listen-address.js";
import type { Exposition, MetricsPage } from "./metrics.js";
import { chooseMetricsFormat, type MetricsFormat } from "./metrics-format.js";
import { startHttpServer } from "./http-server.js";

/**
 * Serves `/metrics` over plain HTTP, without authentication. Each format is rendered at most once
 * per second, regardless of the request rate.
 * @throws FunctionError start-refused
 */
export async function startMetricsServer(
  address: ListenAddress,
  exposition: Exposition,
  logger: Logger,
): Promise<HttpListener> {
  const recent = withCache(exposition);
  const metrics = async (accept: string | undefined) => ({
    status: 200,
    ...(await recent(accept)),
  });
  const routes = new Map([["/metrics", metrics]]);
  return await startHttpServer(address, "--metrics-address", routes, logger);
}

const cacheTtlMs = 1_000;

/**
 * Caches the output, because rendering takes milliseconds and resets the measurements that cover
 * one scrape interval.
 */
function withCache(exposition: Exposition): Exposition {
  const pages = new Map<MetricsFormat, Promise<MetricsPage>>();
  return (accept) => {
    const format = chooseMetricsFormat(accept);
    const recent = pages.get(format);
    if (recent !== undefined) return recent;
    const page = exposition(accept);
    pages.set(format, page);
    const evict = () => {
      if (pages.get(format) === page) pages.delete(format);
    };
    setTimeout(evict, cacheTtlMs).unref();
    page.catch(evict);
    return page;
  };
}
