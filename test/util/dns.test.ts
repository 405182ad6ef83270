import dns from "node:dns";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { createEgressResolver as createModuleResolver } from "../../src/egress/connections/dns.js";
import { createCachingResolver as createRegistryResolver } from "../../src/loader/transport/lookup.js";
import { createDnsQueues } from "../../src/util/dns.js";

const clock = { nowMs: () => 0, monotonicMs: () => 0 };

function flush(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/**
 * Replaces `dns.lookup` and records the hostnames that reach libuv. Lookups of the hostnames in
 * `hanging` hang.
 */
function fakeLookup() {
  const hanging = new Set<string>();
  const running = new Map<string, () => void>();
  const spy = vi.spyOn(dns, "lookup").mockImplementation(((
    host: string,
    _: unknown,
    done: (error: null, addresses: dns.LookupAddress[]) => void,
  ) => {
    const respond = () => done(null, [{ address: "192.0.2.1", family: 4 }]);
    if (hanging.has(host)) running.set(host, respond);
    else respond();
  }) as never);
  onTestFinished(async () => {
    // The queues are shared by the whole process, so drain them.
    hanging.clear();
    for (const respond of running.values()) respond();
    await flush();
    spy.mockRestore();
  });
  return { hanging, running: () => [...running.keys()] };
}

describe("util/dns with the process-wide queues and the default thread pool", () => {
  it("keeps a lookup slot for registries when a module's previously fast hostnames resolve slowly", async () => {
    const { hanging, running } = fakeLookup();
    const resolve = createModuleResolver(clock);
    const hosts = ["a.module.test", "b.module.test", "c.module.test"];
    for (const host of hosts) await resolve(host);

    for (const host of [...hosts, "registry.test"]) hanging.add(host);
    for (const host of hosts) void resolve(host);
    await flush();
    createRegistryResolver(clock).lookup("registry.test", {}, () => undefined);
    await flush();

    // libuv runs two lookups at a time.
    expect(running()).toEqual(["a.module.test", "registry.test"]);
  });

  it("applies the limits across all egress and loader instances", async () => {
    const { hanging, running } = fakeLookup();

    for (const name of ["a", "b"]) {
      hanging.add(`${name}.module.test`).add(`${name}.registry.test`);
      void createModuleResolver(clock)(`${name}.module.test`);
      const { lookup } = createRegistryResolver(clock);
      lookup(`${name}.registry.test`, {}, () => undefined);
    }
    await flush();

    expect(running().sort()).toEqual(["a.module.test", "a.registry.test"]);
  });
});

describe("util/dns createDnsQueues", () => {
  it("resolves a module's new hostname while two other modules' lookups hang", async () => {
    const { hanging, running } = fakeLookup();
    const queue = createDnsQueues("16").module;
    const resolve = createModuleResolver(clock, undefined, queue);
    for (const host of ["1.a", "2.a", "3.a", "1.b", "2.b"]) {
      hanging.add(host);
      void resolve(host, host.at(-1));
    }

    expect(await resolve("1.c", "c")).toEqual(["192.0.2.1"]);
    expect(running()).toEqual(["1.a", "1.b"]);
  });

  for (const { size, want } of [
    { size: undefined, want: 1 },
    { size: "", want: 1 },
    { size: "many", want: 1 },
    { size: "1", want: 1 },
    { size: "6", want: 1 },
    { size: "7", want: 2 },
    { size: "8", want: 2 },
    { size: "16", want: 4 },
  ]) {
    it(`limits concurrent module lookups to ${want} when UV_THREADPOOL_SIZE is ${size === undefined ? "unset" : `"${size}"`}`, async () => {
      const { module } = createDnsQueues(size);
      const hang = vi.fn(() => new Promise(() => undefined));

      for (let i = 0; i < 10; i++) void module(i > 2, hang);
      await flush();

      expect(hang).toHaveBeenCalledTimes(want);
    });
  }
});
