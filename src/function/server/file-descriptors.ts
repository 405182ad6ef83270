import type { Socket } from "node:net";

/** Descriptors reserved for probes and metrics (64 connections each), modules and registries. */
const reserved = 160;

/**
 * Whether a newly accepted connection uses a reserved descriptor. The kernel assigns the lowest
 * free number, so all lower ones are in use.
 * @param max the limit on open descriptors
 */
export function usesReservedDescriptor(socket: Socket, max: number): boolean {
  const handle: unknown = Reflect.get(socket, "_handle");
  const fd: unknown =
    typeof handle === "object" && handle !== null
      ? Reflect.get(handle, "fd")
      : undefined;
  return typeof fd === "number" && fd >= max - Math.min(reserved, max / 4);
}
