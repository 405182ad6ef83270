import { request } from "node:http";
import type { Socket } from "node:net";

import type { Proxy } from "../util/proxies.js";
import { EgressFailure, failureOf } from "./failure.js";
import { aboutHost, type Target } from "./target.js";

/** `--egress-proxy` and its related settings. */
export interface EgressProxy {
  readonly server: Proxy;
  /** Whether NO_PROXY exempts a URL, or its host is a loopback literal. */
  readonly isBypassed: (url: URL) => boolean;
  /** Whether a hostname that does not resolve locally goes to the proxy without an address check. */
  readonly resolvesNames: boolean;
}

/**
 * Turns a connection to the proxy into a tunnel to `target`. The proxy receives the hostname, not
 * the checked address, because corporate proxies filter by name.
 * @throws EgressFailure
 */
export function openTunnel(
  socket: Socket,
  { authorization }: Proxy,
  target: Target,
): Promise<void> {
  const authority = `${target.url.hostname}:${target.port}`;
  return new Promise((resolve, reject) => {
    request({
      createConnection: () => socket,
      method: "CONNECT",
      path: authority,
      headers: {
        host: authority,
        connection: "keep-alive",
        ...(authorization !== null && { "proxy-authorization": authorization }),
      },
    })
      .once("connect", ({ statusCode = 0 }) => {
        if (statusCode >= 200 && statusCode < 300) resolve();
        else reject(proxyRefusal(statusCode, target));
      })
      .on("error", (error) => {
        reject(failureOf(error, "the egress proxy sent no valid response"));
      })
      .end();
  });
}

/** The failure for an error status from the proxy itself. */
export function proxyRefusal(status: number, target: Target): EgressFailure {
  const hint =
    status === 407 ? ": check the credentials in --egress-proxy" : "";
  return new EgressFailure(
    "error",
    aboutHost(
      target,
      (host) =>
        `the egress proxy did not connect to ${host} (HTTP ${status})${hint}`,
    ),
  );
}
