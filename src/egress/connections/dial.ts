import type { Socket } from "node:net";
import { connect as connectTls, type SecureContext } from "node:tls";

import { errnoOf } from "../../common/errors.js";
import { unlessAborted } from "../../common/request-scope.js";
import type { Proxy } from "../../util/proxies.js";
import type { AddressFilter } from "./addresses.js";
import {
  EgressFailure,
  failureOf,
  type FailureText,
  refused,
} from "../failure.js";
import type { FindAddresses } from "./dns.js";
import { type EgressProxy, openTunnel } from "./proxy.js";
import { aboutHost, parseTarget, type Target } from "../target.js";

/** Starts a TCP connection to an IP address. */
export type OpenSocket = (address: string, port: number) => Socket;

export interface Dialler {
  readonly findAddresses: FindAddresses;
  readonly openSocket: OpenSocket;
  /** Returns the TLS context with the trusted CAs. */
  readonly secureContext: () => SecureContext;
  /** Whether `--egress-ca` is set. */
  readonly hasCustomCa?: boolean;
  readonly proxy: EgressProxy | null;
}

/** The address that a request connected to or was blocked from, for the audit log. */
export interface Dialled {
  /**
   * With a proxy, the first address that was checked; null if the hostname did not resolve locally.
   */
  readonly address: string | null;
  readonly decidedBy: string | null;
  readonly proxy: Proxy | null;
}

/** The delay before the next address is tried in parallel, as in Happy Eyeballs. */
const ATTEMPT_DELAY_MS = 300;

/**
 * Connects to a server at a checked address; only a proxy resolves the hostname again. If any
 * address of a hostname is blocked, the request is refused, because such a DNS response suggests an
 * attack.
 * @param signal aborts the attempt
 * @param onDialled receives the address that was blocked or connected to
 * @throws EgressFailure
 */
export async function dial(
  dialler: Dialler,
  addressFilter: AddressFilter,
  target: Target,
  signal: AbortSignal,
  onDialled: (dialled: Dialled) => void,
): Promise<{ readonly dialled: Dialled; readonly socket: Socket }> {
  const proxy =
    dialler.proxy?.isBypassed(target.url) === false ? dialler.proxy : null;
  const describePeer: DescribePeer = (format) => aboutHost(target, format);
  const addresses = await addressesOf(
    dialler,
    target,
    describePeer,
    signal,
  ).catch((thrown: unknown) => {
    if (proxy?.resolvesNames === true && isUnresolvable(thrown)) return [];
    throw thrown;
  });
  signal.throwIfAborted();
  for (const address of addresses) {
    const { decidedBy, isAllowed } = addressFilter(address);
    if (isAllowed) continue;
    onDialled({ address, decidedBy, proxy: null });
    throw refused(
      describePeer(
        (host) => `${host} resolves to an address that is blocked for modules`,
      ),
    );
  }
  const report = (address: string | null): Dialled => {
    const decidedBy =
      address === null ? null : addressFilter(address).decidedBy;
    const dialled = { address, decidedBy, proxy: proxy?.server ?? null };
    onDialled(dialled);
    return dialled;
  };
  let dialled: Dialled;
  let socket: Socket;
  if (proxy === null) {
    const opened = await connect(
      dialler,
      addresses,
      target,
      describePeer,
      signal,
    );
    dialled = report(opened.address);
    socket = opened.socket;
  } else {
    dialled = report(addresses[0] ?? null);
    socket = await connectToProxy(dialler, proxy.server, signal);
  }
  if (target.scheme === "http") return { dialled, socket };
  const secure = await closingOnFailure(socket, signal, async () => {
    if (proxy !== null) await openTunnel(socket, proxy.server, target);
    return startTls(socket, target, describePeer, dialler);
  });
  return { dialled, socket: secure };
}

/** Builds an error message from a description of the peer. */
type DescribePeer = (format: (peer: string) => string) => FailureText;

/**
 * The operator chose the proxy, so its address is not checked. Modules never see the proxy's
 * hostname.
 */
async function connectToProxy(
  dialler: Dialler,
  { url }: Proxy,
  signal: AbortSignal,
): Promise<Socket> {
  const peer = parseTarget(url.href);
  const describePeer: DescribePeer = (format) => format("the egress proxy");
  const addresses = await addressesOf(dialler, peer, describePeer, signal);
  signal.throwIfAborted();
  const { socket } = await connect(
    dialler,
    addresses,
    peer,
    describePeer,
    signal,
  );
  if (peer.scheme === "http") return socket;
  return closingOnFailure(socket, signal, () =>
    startTls(socket, peer, describePeer, dialler),
  );
}

function connect(
  { openSocket }: Dialler,
  addresses: readonly string[],
  { port }: Target,
  describePeer: DescribePeer,
  signal: AbortSignal,
): ReturnType<typeof firstToConnect> {
  const open = (address: string): Socket => openSocket(address, port);
  return firstToConnect(addresses, open, signal).catch((thrown: unknown) => {
    throw failureOf(
      thrown,
      describePeer((peer) => `${peer} could not be reached`),
    );
  });
}

async function closingOnFailure(
  socket: Socket,
  signal: AbortSignal,
  handshake: () => Promise<Socket>,
): Promise<Socket> {
  const close = (): void => void socket.destroy();
  signal.addEventListener("abort", close);
  try {
    return await handshake();
  } catch (thrown) {
    close();
    throw thrown;
  } finally {
    signal.removeEventListener("abort", close);
  }
}

/**
 * Whether DNS failed to resolve the hostname. A timeout in the lookup queue is excluded, because a
 * module can cause one.
 */
function isUnresolvable(thrown: unknown): boolean {
  const code = errnoOf(thrown instanceof EgressFailure ? thrown.cause : null);
  return ["ENOTFOUND", "EAI_AGAIN", "EAI_FAIL"].includes(code);
}

async function addressesOf(
  { findAddresses }: Dialler,
  target: Target,
  describePeer: DescribePeer,
  signal: AbortSignal,
): Promise<readonly string[]> {
  if (target.isAddress) return [target.host];
  try {
    // A lookup cannot be cancelled. Waiting for it would keep the request of a run that has ended.
    const addresses = await unlessAborted(findAddresses(target.host), signal);
    if (addresses.length > 0) return addresses;
  } catch (thrown) {
    throw failureOf(
      thrown,
      describePeer((peer) => `${peer} was not found`),
    );
  }
  throw new EgressFailure(
    "error",
    describePeer((peer) => `${peer} has no address`),
  );
}

/**
 * Tries the addresses in order, without waiting for unresponsive ones, and resolves to the first
 * connection.
 */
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
      timer = setTimeout(tryNext, ATTEMPT_DELAY_MS);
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

/**
 * Starts TLS. The certificate is verified against the URL's host, whichever address was dialled.
 */
function startTls(
  socket: Socket,
  target: Target,
  describePeer: DescribePeer,
  { secureContext, hasCustomCa }: Dialler,
): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const secure = connectTls({
      socket,
      secureContext: secureContext(),
      host: target.host,
      ...(!target.isAddress && { servername: target.host }),
      ALPNProtocols: ["http/1.1"],
      // Set explicitly, because NODE_TLS_REJECT_UNAUTHORIZED=0 would otherwise disable
      // verification.
      rejectUnauthorized: true,
    });
    secure.once("secureConnect", () => resolve(secure));
    secure.on("error", (error) => {
      socket.destroy();
      reject(
        failureOf(
          error,
          describePeer((peer) => `TLS with ${peer} failed`),
          hasCustomCa,
        ),
      );
    });
  });
}
