/**
 * Types shared between packages, and interfaces to external dependencies such as logs, clocks and
 * metrics. They contain no behaviour.
 */
export * from "./ports/cache-quota.js";
export type * from "./ports/clock.js";
export type * from "./ports/egress.js";
export type * from "./ports/logger.js";
export * from "./ports/metrics.js";
export type * from "./ports/module.js";
export type * from "./ports/parsed.js";
export type * from "./ports/request.js";
export type * from "./ports/run.js";
export type * from "./ports/source.js";
