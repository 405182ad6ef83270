/** The events of a pod's life. */
import type { Simulation } from "./simulation.js";
import {
  type Health,
  MINUTE_MS,
  type Repository,
  type Server,
  type SourceKind,
  type World,
} from "./world.js";

export type Event = readonly [
  name: keyof ReturnType<typeof eventsOf>,
  ...args: unknown[],
];

/** @param repository the function that the events are about */
export function eventsOf(
  world: World,
  simulation: Simulation,
  repository: Repository,
) {
  function call(fn: Repository, source: SourceKind, login: number | null) {
    const hasLogin = fn.access === "private" && source !== "HTTP";
    return simulation.call({
      source,
      release: fn.current,
      login: hasLogin ? login : null,
    });
  }

  return {
    call: (source = repository.source) => call(repository, source, world.login),
    "call with the previous login": () =>
      call(repository, repository.source, world.login - 1),
    "call without a login": () => call(repository, repository.source, null),
    async "call every function"() {
      for (const fn of world.repositories)
        await call(fn, fn.source, world.login);
    },

    release() {
      repository.current = world.push(repository);
    },
    "roll back"(count: number) {
      const { current, releases, tag } = repository;
      repository.current =
        releases[Math.max(0, releases.indexOf(current) - count)];
      tag.set("registry", repository.current);
    },
    "move the tag": () => world.push(repository),
    "delete the tag": (site = "registry") => repository.tag.delete(site),
    "delete the release": () => repository.current.sites.delete("registry"),
    "copy to the mirror"() {
      repository.current.sites.add("mirror");
      repository.tag.set("mirror", repository.current);
    },

    revoke() {
      repository.isRevoked = true;
    },
    grant() {
      repository.isRevoked = false;
    },
    "rotate the login"() {
      world.login += 1;
    },
    "rotate the key"() {
      world.key += 1;
    },
    sign() {
      for (const { current } of world.repositories) current.key = world.key;
    },

    set(server: Server | "every server", health: Health) {
      for (const name of Object.keys(world.health))
        if (server === name || server === "every server")
          world.health[name] = health;
    },
    "pass minutes": (minutes: number) =>
      simulation.passTime(minutes * MINUTE_MS),
    "fill the volume": () => simulation.setVolumeFull(true),
    "free the volume": () => simulation.setVolumeFull(false),
    restart: () => simulation.restart(),
    "kill the process": () => simulation.kill(),
    "evict the refusals": () => simulation.evictRefusals(),
    "replace the pod": () => simulation.replacePod(),
  };
}
