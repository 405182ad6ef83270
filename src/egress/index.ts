/**
 * A module's only access to the network: HTTP requests that the host sends on its behalf.
 *
 * This package enforces egress rules, address restrictions, the redirect policy and per-run
 * budgets, and writes the audit log. It never gives a module a socket, connects to an unchecked
 * address (except the operator's proxy), stores cookies, or logs headers, bodies or query strings.
 *
 * Rules arrive already granted: the module manifest requests them, and the Composition and operator
 * policies grant them (src/admission). The policies also decide whether a `forbid` applies to a
 * request.
 */
export { createEgress, type Egress, type EgressOptions } from "./egress.js";
export { missingRule } from "./rules.js";
