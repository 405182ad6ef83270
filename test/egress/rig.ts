import type { RequestListener } from "node:http";
import { connect, Socket } from "node:net";

import { afterEach, beforeEach } from "vitest";

import { createEgress, type EgressOptions } from "../../src/egress/index.js";
import type {
  ChargeMemory,
  DialRules,
  Digest,
  EgressResult,
  EgressOutcome,
  EgressRequest,
  EgressRule,
  FindEgressForbid,
} from "../../src/common/ports.js";
import {
  recordingLogger,
  type LogLine,
} from "../support/output/recorded-log.js";
import { createServers, type Servers } from "../loader/transport/servers.js";

const ADDRESS = "93.184.215.14";
const DIGEST: Digest = `sha256:${"0".repeat(64)}`;

/** An egress client with a fake resolver, whose connections all go to a local test server. */
export interface Rig {
  /** Opens the client for a new run. */
  open(run?: {
    rules?: readonly EgressRule[];
    dial?: DialRules;
    findForbid?: FindEgressForbid | undefined;
    digest?: Digest;
    isTenant?: boolean;
    env?: readonly { name: string; value: string }[];
  }): {
    send(
      request: EgressRequest,
      signal: AbortSignal,
      charge?: ChargeMemory,
    ): Promise<EgressResult>;
  };
  /** Sends one request in a new run. */
  send(
    request: Partial<EgressRequest> & { url: string },
    signal?: AbortSignal,
  ): Promise<EgressResult>;
  /** The connection targets, as `address:port`. */
  readonly dialled: readonly string[];
  /** The hostnames that were looked up. */
  readonly lookedUp: readonly string[];
  readonly outcomes: readonly EgressOutcome[];
  /** The audit lines. */
  readonly lines: readonly LogLine[];
  close(): Promise<void>;
}

export interface RigOptions extends Partial<
  Pick<
    EgressOptions,
    | "clock"
    | "env"
    | "maxCallMs"
    | "maxRequests"
    | "proxy"
    | "rateBurst"
    | "ratePerMinute"
    | "secureContext"
  >
> {
  /** The port on 127.0.0.1 that every connection actually goes to. */
  readonly port: number;
  /** Successive DNS results per hostname. Defaults to one public address. */
  readonly names?: Readonly<Record<string, readonly (readonly string[])[]>>;
  /** The lookup error per hostname. */
  readonly lookupErrors?: Readonly<Record<string, Error>>;
  readonly rules?: readonly EgressRule[];
  readonly dial?: Partial<DialRules>;
  /** Addresses in `refusing` refuse connections; those in `silent` never respond. */
  readonly refusing?: readonly string[];
  readonly silent?: readonly string[];
}

type Options = Omit<RigOptions, "port">;

/**
 * Registers hooks that close all test servers and egress clients after each test, and returns
 * factories for both.
 */
export function useRigs() {
  let servers: Servers;
  let rigs: Rig[] = [];

  beforeEach(() => {
    servers = createServers();
    rigs = [];
  });
  afterEach(async () => {
    await Promise.all(rigs.map((rig) => rig.close()));
    await servers.close();
  });

  function add(port: number, options: Options = {}): Rig {
    const rig = createRig({ port, ...options });
    rigs.push(rig);
    return rig;
  }

  return {
    get servers() {
      return servers;
    },
    http: async (listener: RequestListener, options?: Options) =>
      add(await servers.http(listener), options),
    tcp: async (accept: (socket: Socket) => void, options?: Options) =>
      add(await servers.tcp(accept), options),
    add,
  };
}

/** Opens a run that may reach a server of the test, such as `http://127.0.0.1:1234`. */
export function openLoopback(rigs: ReturnType<typeof useRigs>, origin: string) {
  const port = Number(new URL(origin).port);
  return rigs.add(port).open({
    rules: [rule({ host: "127.0.0.1", port })],
    dial: { permit: [{ cidr: "127.0.0.1/32", rule: "loopback" }], forbid: [] },
  });
}

/**
 * Always connects to 127.0.0.1, whichever address was requested, so no packet leaves the machine.
 */
function createRig(options: RigOptions): Rig {
  const dialled: string[] = [];
  const lookedUp: string[] = [];
  const outcomes: EgressOutcome[] = [];
  const { lines, logger } = recordingLogger();
  const dial = { permit: [], forbid: [], ...options.dial };
  const egress = createEgress({
    clock: { nowMs: () => 0, monotonicMs: () => performance.now() },
    metrics: { egressEnded: (outcome) => outcomes.push(outcome) },
    maxRequests: 100,
    ratePerMinute: 0,
    rateBurst: 0,
    ...options,
    findAddresses(host) {
      const results = options.names?.[host] ?? [[ADDRESS]];
      const turn = lookedUp.filter((name) => name === host).length;
      lookedUp.push(host);
      const error = options.lookupErrors?.[host];
      if (error !== undefined) return Promise.reject(error);
      return Promise.resolve(results[Math.min(turn, results.length - 1)] ?? []);
    },
    openSocket(address, port) {
      dialled.push(`${address}:${port}`);
      if (options.silent?.includes(address) === true) return new Socket();
      if (options.refusing?.includes(address) === true) return refused();
      return connect({ host: "127.0.0.1", port: options.port });
    },
  });
  const open: Rig["open"] = (run) => {
    const opened = egress.open({
      rules: run?.rules ?? options.rules ?? [rule()],
      dial: run?.dial ?? dial,
      findForbid: run?.findForbid,
      digest: run?.digest ?? DIGEST,
      env: run?.env,
      isTenant: run?.isTenant ?? false,
      logger,
    });
    return {
      send: (request, signal, charge = () => true) =>
        opened.send(request, signal, charge),
    };
  };
  return {
    open,
    send: (request, signal = new AbortController().signal) =>
      open().send(buildRequest(request), signal),
    dialled,
    lookedUp,
    outcomes,
    lines,
    close: () => egress.close(),
  };
}

function refused(): Socket {
  const socket = new Socket();
  const error = Object.assign(new Error("refused"), { code: "ECONNREFUSED" });
  setImmediate(() => socket.destroy(error));
  return socket;
}

/** Builds a request. Defaults to a GET without headers. */
export function buildRequest(
  request: Partial<EgressRequest> & { url: string },
): EgressRequest {
  return { method: "GET", headers: [], body: new Uint8Array(), ...request };
}

/** Builds a rule. Defaults to all methods on http://api.example.com. */
export function rule(overrides: Partial<EgressRule> = {}): EgressRule {
  return {
    host: "api.example.com",
    methods: ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"],
    pathPrefix: "",
    scheme: "http",
    port: overrides.scheme === "https" ? 443 : 80,
    ...overrides,
  };
}

export function textOf(result: EgressResult): string {
  return result.kind === "response"
    ? Buffer.from(result.body).toString("latin1")
    : result.error;
}

/** A server that echoes the request. */
export const echo: RequestListener = (request, response) => {
  const guest = request.headers["x-guest"];
  response.writeHead(202, { "x-answer": "of test" });
  response.write(`${request.method} ${request.url} ${guest}: `);
  request.pipe(response);
};
