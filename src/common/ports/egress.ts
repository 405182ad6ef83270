/** A module's HTTP requests, and the rules that allow them. */

/** One rule from `requires.egress.http` in a module manifest, describing allowed HTTP requests. */
export interface EgressRule {
  /**
   * Normalised as by a URL parser: a lower-case hostname without trailing dot, an IPv4 literal, an
   * IPv6 literal without brackets, or `*.domain`.
   */
  readonly host: string;
  readonly methods: readonly string[];
  /** Empty if the rule has no path prefix. */
  readonly pathPrefix: string;
  readonly scheme: "http" | "https";
  readonly port: number;
}

/**
 * Evaluates the policies' `forbid` rules for a request that a granted rule admits. Resolves to the
 * description of the policy that forbids it, or to null. Rejects if there is no decision.
 * @param signal drops the decision from the policy engine's queue
 */
export type FindEgressForbid = (
  rule: EgressRule,
  request: Readonly<Record<"host" | "method" | "path", string>>,
  signal: AbortSignal,
) => Promise<string | null>;

/** An IP address range from a `dialAddress` rule. */
export interface AddressPrefix {
  /** CIDR notation, for example `10.0.0.0/8`. */
  readonly cidr: string;
  /** ID of the rule that specifies the range. */
  readonly rule: string;
}

/** The address ranges that the operator allows or blocks for modules. `forbid` takes precedence. */
export interface DialRules {
  readonly permit: readonly AddressPrefix[];
  readonly forbid: readonly AddressPrefix[];
}

/** A module's outbound HTTP request, before validation. */
export interface EgressRequest {
  readonly method: string;
  readonly url: string;
  /** In the module's order. Each character of a value represents one byte. */
  readonly headers: readonly (readonly [name: string, value: string])[];
  /**
   * The body, or a function that reads it from the module. Call the function at most once, after
   * the request is admitted. It resolves to `null` if the run ends first. The bytes are valid until
   * the request has its result.
   */
  readonly body: Uint8Array | (() => Promise<Uint8Array | null>);
  /** When false, a redirect is returned to the module as the response. Default: true. */
  readonly followRedirects?: boolean;
  /** The module's own time limit. The runtime's limit applies as well. */
  readonly timeoutMs?: number | undefined;
  readonly timeouts?: PhaseTimeouts;
}

/** The `request-options` of wasi:http. Each applies to the request and to each redirect. */
export interface PhaseTimeouts {
  readonly connectMs?: number;
  readonly firstByteMs?: number;
  readonly betweenBytesMs?: number;
}

/**
 * Charges bytes to the run's memory limit until the request completes. Returns false if they exceed
 * the limit, which fails the run. Returns a promise if the run must wait for memory before it is
 * charged more.
 */
export type ChargeMemory = (bytes: number) => boolean | Promise<void>;

/** The result of an HTTP request, as returned to the module. */
export type EgressResult =
  | {
      readonly kind: "response";
      readonly status: number;
      readonly headers: readonly (readonly [name: string, value: string])[];
      readonly body: Uint8Array;
      /** Frees the memory of `body` immediately. `body` is empty afterwards. */
      readonly release?: () => void;
    }
  | ({ readonly kind: "refused" } & RequestFailure);

/** Why a module's HTTP request has no response. */
export interface RequestFailure {
  /**
   * The error returned to the module: one line that starts with `sandbox.egress: ` and contains no
   * IP address.
   */
  readonly error: string;
  /** The same message as `error`, without any text that the module or a server controls. */
  readonly summary: string;
  /** Whether the request failed while the runtime followed a redirect. */
  readonly afterRedirect: boolean;
  /** Set if the request could have succeeded in a pod. */
  readonly isDenial?: true;
  /** Set if one of the module's {@link PhaseTimeouts} expired; selects the wasi:http error code. */
  readonly timeout?: "connect" | "read";
}

/** The HTTP client of one run. All of its requests share the run's budgets. */
export interface RunEgress {
  /** Never rejects. `signal` is aborted when the run ends, which closes the connection. */
  send(
    request: EgressRequest,
    signal: AbortSignal,
    charge: ChargeMemory,
  ): Promise<EgressResult>;
}
