import type { RequestListener } from "node:http";
import { connect, Socket } from "node:net";

import { afterEach, beforeEach } from "vitest";

import { createEgress, type EgressOptions } from "../../../src/egress/index.js";
import type {
  ChargeMemory,
  DialRules,
  Digest,
  EgressAnswer,
  EgressOutcome,
  EgressRequest,
  EgressRule,
} from "../../../src/common/ports.js";
import { recordingLogger, type LogLine } from "../../support/recorded-log.js";
import { createServers, type Servers } from "../loader/transport/servers.js";

const ADDRESS = "93.184.215.14";
const DIGEST: Digest = `sha256:${"0".repeat(64)}`;

/** Modules that ask, a resolver, and a network in which every address is a listener of the test. */
export interface Rig {
  /** One more run. */
  open(run?: {
    rules?: readonly EgressRule[];
    dial?: DialRules;
    digest?: Digest;
  }): {
    ask(
      request: EgressRequest,
      signal: AbortSignal,
      charge?: ChargeMemory,
    ): Promise<EgressAnswer>;
  };
  /** Asks in a run of its own. */
  ask(
    request: Partial<EgressRequest> & { url: string },
    signal?: AbortSignal,
  ): Promise<EgressAnswer>;
  /** What was to be dialled, as `address:port`. */
  readonly dialled: readonly string[];
  /** Names that were looked up. */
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
    | "maxCallMs"
    | "proxy"
    | "rateBurst"
    | "ratePerMinute"
    | "secureContext"
  >
> {
  /** Where every connection really leads, on 127.0.0.1. */
  readonly port: number;
  /** By name, one answer after the other; one public address by default. */
  readonly names?: Readonly<Record<string, readonly (readonly string[])[]>>;
  /** By name, the error of its lookup. */
  readonly lookupErrors?: Readonly<Record<string, Error>>;
  readonly rules?: readonly EgressRule[];
  readonly dial?: Partial<DialRules>;
  /** Addresses at which nobody listens, and those that do not even say so. */
  readonly refusing?: readonly string[];
  readonly silent?: readonly string[];
}

type Options = Omit<RigOptions, "port">;

/** What the tests of a file share: servers, which are closed after each, and rigs that lead there. */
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
    http: async (answer: RequestListener, options?: Options) =>
      add(await servers.http(answer), options),
    tcp: async (accept: (socket: Socket) => void, options?: Options) =>
      add(await servers.tcp(accept), options),
    add,
  };
}

/** Connects to 127.0.0.1 only, whatever address was judged: no packet leaves for another one. */
function createRig(options: RigOptions): Rig {
  const dialled: string[] = [];
  const lookedUp: string[] = [];
  const outcomes: EgressOutcome[] = [];
  const { lines, logger } = recordingLogger();
  const dial = { permit: [], forbid: [], ...options.dial };
  const egress = createEgress({
    clock: { nowMs: () => 0, monotonicMs: () => performance.now() },
    metrics: { egressEnded: (outcome) => outcomes.push(outcome) },
    ratePerMinute: 0,
    rateBurst: 0,
    ...options,
    findAddresses(host) {
      const answers = options.names?.[host] ?? [[ADDRESS]];
      const turn = lookedUp.filter((name) => name === host).length;
      lookedUp.push(host);
      const error = options.lookupErrors?.[host];
      if (error !== undefined) return Promise.reject(error);
      return Promise.resolve(answers[Math.min(turn, answers.length - 1)] ?? []);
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
      digest: run?.digest ?? DIGEST,
      logger,
    });
    return {
      ask: (request, signal, charge = () => true) =>
        opened.ask(request, signal, charge),
    };
  };
  return {
    open,
    ask: (request, signal = new AbortController().signal) =>
      open().ask(asked(request), signal),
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

/** A GET without headers, unless `request` says else. */
export function asked(
  request: Partial<EgressRequest> & { url: string },
): EgressRequest {
  return { method: "GET", headers: [], body: new Uint8Array(), ...request };
}

/** Every method of http://api.example.com, unless `other` says else. */
export function rule(other: Partial<EgressRule> = {}): EgressRule {
  return {
    host: "api.example.com",
    methods: ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"],
    pathPrefix: "",
    scheme: "http",
    port: other.scheme === "https" ? 443 : 80,
    ...other,
  };
}

export function textOf(answer: EgressAnswer): string {
  return answer.kind === "answer"
    ? Buffer.from(answer.body).toString("latin1")
    : answer.error;
}

/** A server that answers with what it was asked. */
export const echo: RequestListener = (request, response) => {
  const guest = request.headers["x-guest"];
  response.writeHead(202, { "x-answer": "of test" });
  response.write(`${request.method} ${request.url} ${guest}: `);
  request.pipe(response);
};
