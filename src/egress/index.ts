/**
 * The one way from a module to servers: HTTP requests that the host makes for it.
 *
 * Owns: which request a rule admits, which address may be dialled, what happens at a redirect, the
 * budgets of a run, what a module is told of it, and the audit line.
 * Never: hands a socket to a module, dials an address that it has not judged (the operator's proxy
 * excepted), keeps a cookie, or says in a log what headers, bodies and queries hold.
 * Who decides instead: the module's manifest asks, Composition and operator grant (src/admission);
 * rules come in here as granted.
 */
export { createEgress, type Egress, type EgressOptions } from "./egress.js";
