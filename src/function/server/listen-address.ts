import { once } from "node:events";
import type { AddressInfo, Server } from "node:net";

import { errnoOf, errorText } from "../../common/errors.js";
import { FunctionError } from "../error.js";

export interface ListenAddress {
  /** `null` = all interfaces, IPv6 and IPv4. */
  readonly host: string | null;
  /** 0 = any free port. */
  readonly port: number;
  /** Fall back to a free port if `port` is in use. */
  readonly orFreePort?: true;
}

/**
 * Makes `server` listen on `address` and returns the bound address, such as `[::]:9443`. `flag`
 * names the address in error messages.
 * @throws FunctionError start-refused
 */
export async function bind(
  server: Server,
  address: ListenAddress,
  flag: string,
): Promise<string> {
  const { host, orFreePort = false, port } = address;
  const bindTo = (port: number) =>
    host === null
      ? bindAllInterfaces(server, port)
      : bindHost(server, host, port);
  try {
    await bindTo(port).catch(async (thrown: unknown) => {
      if (!orFreePort || errnoOf(thrown) !== "EADDRINUSE") throw thrown;
      await bindTo(0);
    });
  } catch (cause) {
    const message = `cannot listen on ${flag} ${host ?? ""}:${port}: ${errorText(cause)}`;
    throw new FunctionError("start-refused", message, { cause });
  }
  return addressText(server.address());
}

async function bindAllInterfaces(server: Server, port: number): Promise<void> {
  try {
    await bindHost(server, "::", port);
  } catch (thrown) {
    if (!isIpv6Unavailable(thrown)) throw thrown;
    await bindHost(server, "0.0.0.0", port);
  }
}

/** Listens on one host. Rejects if the server emits `error` before it is listening. */
async function bindHost(
  server: Server,
  host: string,
  port: number,
): Promise<void> {
  server.listen({ host, port, backlog: 511 });
  await once(server, "listening");
}

function isIpv6Unavailable(thrown: unknown): boolean {
  const code = (thrown as NodeJS.ErrnoException).code;
  return code === "EAFNOSUPPORT" || code === "EADDRNOTAVAIL";
}

function addressText(address: AddressInfo | string | null): string {
  if (address === null || typeof address === "string") return address ?? "";
  const { family, address: host, port } = address;
  return family === "IPv6" ? `[${host}]:${port}` : `${host}:${port}`;
}
