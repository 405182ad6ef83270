import type { Socket } from "node:net";
import { connect as connectTls, type SecureContext } from "node:tls";

import type { AddressJudge } from "./addresses.js";
import { EgressFailure, failureOf, refused } from "./failure.js";
import type { FindAddresses } from "./names.js";
import { aboutHost, type Target } from "./target.js";

/** Begins to connect to an address. */
export type OpenSocket = (address: string, port: number) => Socket;

/** How connections are made. */
export interface Dialler {
  readonly findAddresses: FindAddresses;
  readonly openSocket: OpenSocket;
  /** Whom https trusts. */
  readonly secureContext: () => SecureContext;
}

/** For the operator: where a request went, or was not let go. */
export interface Dialled {
  readonly address: string;
  readonly decidedBy: string | null;
}

/** How long one address is tried alone, before the next one is tried beside it. */
const HEAD_START_MS = 300;

/**
 * Connects to a server, at an address that was judged: nothing looks the name up again. When one
 * address of a name may not be dialled, none is: whoever answers like that wants something.
 * @param signal ends the attempt
 * @param onDialled is told of the address that was refused, or connected to
 * @throws EgressFailure
 */
export async function dial(
  { findAddresses, openSocket, secureContext }: Dialler,
  judge: AddressJudge,
  target: Target,
  signal: AbortSignal,
  onDialled: (dialled: Dialled) => void,
): Promise<{ readonly dialled: Dialled; readonly socket: Socket }> {
  const addresses = target.isAddress
    ? [target.host]
    : await addressesOf(target, findAddresses);
  signal.throwIfAborted();
  for (const address of addresses) {
    const { decidedBy, isOpen } = judge(address);
    if (isOpen) continue;
    onDialled({ address, decidedBy });
    throw refused(
      aboutHost(
        target,
        (host) =>
          `${host} is not one that modules may reach: its address is closed to them`,
      ),
    );
  }
  const { address, socket } = await firstToConnect(
    addresses,
    (address) => openSocket(address, target.port),
    signal,
  ).catch((thrown: unknown) => {
    throw failureOf(
      thrown,
      aboutHost(target, (host) => `${host} could not be reached`),
    );
  });
  const dialled = { address, decidedBy: judge(address).decidedBy };
  onDialled(dialled);
  if (target.scheme === "http") return { dialled, socket };
  const close = (): void => void socket.destroy();
  signal.addEventListener("abort", close);
  try {
    const secure = await secured(socket, target, secureContext());
    return { dialled, socket: secure };
  } finally {
    signal.removeEventListener("abort", close);
  }
}

async function addressesOf(
  target: Target,
  findAddresses: FindAddresses,
): Promise<readonly string[]> {
  try {
    const addresses = await findAddresses(target.host);
    if (addresses.length > 0) return addresses;
  } catch (thrown) {
    throw failureOf(
      thrown,
      aboutHost(target, (host) => `${host} was not found`),
    );
  }
  throw new EgressFailure(
    "error",
    aboutHost(target, (host) => `${host} has no address`),
  );
}

/** Tries one address after the other, and does not wait for those that say nothing. */
function firstToConnect(
  addresses: readonly string[],
  open: (address: string) => Socket,
  signal: AbortSignal,
): Promise<{ readonly address: string; readonly socket: Socket }> {
  return new Promise((resolve, reject) => {
    const untried = [...addresses];
    const connecting = new Set<Socket>();
    let timer: NodeJS.Timeout | undefined;

    const onAbort = (): void => fail(signal.reason as Error);
    signal.addEventListener("abort", onAbort);
    tryNext();

    function tryNext(): void {
      clearTimeout(timer);
      const address = untried.shift();
      if (address === undefined) return;
      const socket = open(address);
      connecting.add(socket);
      socket.once("connect", () => {
        connecting.delete(socket);
        stop();
        resolve({ address, socket });
      });
      socket.on("error", (error) => {
        if (!connecting.delete(socket)) return;
        if (untried.length > 0) tryNext();
        else if (connecting.size === 0) fail(error);
      });
      timer = setTimeout(tryNext, HEAD_START_MS);
    }

    function fail(reason: Error): void {
      stop();
      reject(reason);
    }

    function stop(): void {
      clearTimeout(timer);
      signal.removeEventListener("abort", onAbort);
      for (const socket of connecting) socket.destroy();
      connecting.clear();
    }
  });
}

/** The certificate is judged for the name in the URL, wherever that led. */
function secured(
  socket: Socket,
  target: Target,
  secureContext: SecureContext,
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const secure = connectTls({
      socket,
      secureContext,
      host: target.host,
      ...(!target.isAddress && { servername: target.host }),
      ALPNProtocols: ["http/1.1"],
      // Else NODE_TLS_REJECT_UNAUTHORIZED=0 would turn verification off.
      rejectUnauthorized: true,
    });
    secure.once("secureConnect", () => resolve(secure));
    secure.on("error", (error) => {
      socket.destroy();
      reject(
        failureOf(
          error,
          aboutHost(target, (host) => `TLS with ${host} failed`),
        ),
      );
    });
  });
}
