import type { Socket } from "node:net";

import { Client } from "undici";

import type { Proxy } from "../../util/proxies.js";
import { connectOnce } from "./connect-once.js";
import { EgressFailure, failureOf } from "../failure.js";
import { aboutHost, type Target } from "../target.js";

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
export async function openTunnel(
  socket: Socket,
  { authorization, url }: Proxy,
  target: Target,
): Promise<void> {
  const authority = `${target.url.hostname}:${target.port}`;
  const client = new Client(url.origin, { connect: connectOnce(socket) });
  try {
    const { statusCode } = await client.connect({
      path: authority,
      headers: {
        host: authority,
        ...(authorization !== null && { "proxy-authorization": authorization }),
      },
    });
    if (statusCode >= 300) throw proxyRefusal(statusCode, target);
  } catch (thrown) {
    throw failureOf(thrown, "the egress proxy sent an invalid response");
  } finally {
    void client.destroy();
  }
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
