import { lookup } from "node:dns/promises";

import { LRUCache } from "lru-cache";
import pLimit from "p-limit";

import type { Clock } from "../common/ports.js";
import { EgressFailure } from "./failure.js";

/** All addresses of a host; rejects with a code, such as ENOTFOUND. */
export type FindAddresses = (host: string) => Promise<readonly string[]>;

const MAX_HOSTS = 1_000;
const QUICK_MS = 1_000;
/** Whoever waited longer for his turn has gone: that is how long a request may take. */
const MAX_WAIT_MS = 10_000;

/**
 * Finds addresses the system's way. The system looks up two names at a time for the whole process,
 * and one whose server does not answer takes it ten seconds: so names that are not known to be
 * quick wait for each other, and a module that asks for slow ones keeps no registry from being found.
 * @param find for tests
 */
export function createNames(
  clock: Clock,
  find: FindAddresses = findAll,
): FindAddresses {
  const quick = new LRUCache<string, true>({ max: MAX_HOSTS });
  const running = new Map<string, Promise<readonly string[]>>();
  const oneAtATime = pLimit(1);

  async function measured(
    host: string,
    askedAtMs: number,
  ): Promise<readonly string[]> {
    const startedAtMs = clock.monotonicMs();
    if (startedAtMs - askedAtMs > MAX_WAIT_MS)
      throw new EgressFailure("error", "other names take long to look up");
    try {
      return await find(host);
    } finally {
      if (clock.monotonicMs() - startedAtMs < QUICK_MS) quick.set(host, true);
      else quick.delete(host);
    }
  }

  return (host) => {
    const shared = running.get(host);
    if (shared !== undefined) return shared;
    const askedAtMs = clock.monotonicMs();
    const work = () => measured(host, askedAtMs);
    const answer = (quick.has(host) ? work() : oneAtATime(work)).finally(() => {
      running.delete(host);
    });
    running.set(host, answer);
    return answer;
  };
}

async function findAll(host: string): Promise<readonly string[]> {
  const found = await lookup(host, { all: true, order: "verbatim" });
  return found.map(({ address }) => address);
}
