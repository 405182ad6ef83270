import { connect } from "node:net";
import type { SecureContext } from "node:tls";

import type { Clock, DialRules, Metrics, RunEgress } from "../common/ports.js";
import { createTrustContext } from "../util/trusted-cas.js";
import {
  type AddressFilter,
  createAddressFilter,
} from "./connections/addresses.js";
import { createConnectionPool } from "./connections/connections.js";
import type { OpenSocket } from "./connections/dial.js";
import { createEgressResolver, type FindAddresses } from "./connections/dns.js";
import type { EgressProxy } from "./connections/proxy.js";
import { createRateLimit } from "./rate-limit.js";
import { type EgressRun, openRun, type SharedEgress } from "./run.js";
import { createInFlightRequests } from "./timeouts.js";

export interface EgressOptions {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, "egressEnded">;
  /** The maximum number of requests per run. A tenant's run may make at most 16. */
  readonly maxRequests: number;
  /** The rate limit per module, across all its runs; 0 = no limit. */
  readonly ratePerMinute: number;
  /** The burst size; 0 = `ratePerMinute`. */
  readonly rateBurst: number;
  /** Defaults to the system resolver. */
  readonly findAddresses?: FindAddresses;
  /** Defaults to `net.connect`. Called only with allowed addresses and the proxy's addresses. */
  readonly openSocket?: OpenSocket;
  /** Set by `--egress-ca`. By default, HTTPS trusts Node's CAs and the system's. */
  readonly secureContext?: SecureContext;
  /** The environment from which SSL_CERT_FILE, SSL_CERT_DIR and NODE_EXTRA_CA_CERTS are read. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** By default, requests connect directly. */
  readonly proxy?: EgressProxy;
  /** The timeout of one request, including its redirects. Default 10 s. */
  readonly maxCallMs?: number;
}

/** The HTTP client for all modules. */
export interface Egress {
  open(run: EgressRun): RunEgress;
  /** Aborts in-flight requests and closes all connections. */
  close(): Promise<void>;
}

const MAX_CALL_MS = 10_000;

export function createEgress(options: EgressOptions): Egress {
  const { clock, env = {}, metrics, rateBurst, ratePerMinute } = options;
  const calls = createInFlightRequests(options.maxCallMs ?? MAX_CALL_MS, clock);
  const connections = createConnectionPool();
  let secureContext = options.secureContext;
  const shared: SharedEgress = {
    clock,
    metrics,
    calls,
    connections,
    dialler: {
      findAddresses: options.findAddresses ?? createEgressResolver(clock),
      openSocket:
        options.openSocket ?? ((host, port) => connect({ host, port })),
      // Created lazily, because loading the CAs takes milliseconds and many processes never need
      // them.
      secureContext: () =>
        (secureContext ??= createTrustContext("", env, clock)),
      hasCustomCa: options.secureContext !== undefined,
      proxy: options.proxy ?? null,
    },
    takeToken: createRateLimit(ratePerMinute, rateBurst, clock),
    maxRequests: options.maxRequests,
  };
  const filters = new WeakMap<DialRules, AddressFilter>();

  function filterFor(rules: DialRules): AddressFilter {
    const addressFilter = filters.get(rules) ?? createAddressFilter(rules);
    filters.set(rules, addressFilter);
    return addressFilter;
  }

  return {
    open: (run) => openRun(shared, run, filterFor(run.dial)),
    async close() {
      connections.close();
      await calls.close();
    },
  };
}
