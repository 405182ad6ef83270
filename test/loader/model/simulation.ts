/** One generated run: applies each event to both the pod and the model, and compares their results. */
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, vi } from "vitest";

import { History } from "./history.js";
import { allowedOutcomes, type Outcome } from "./model.js";
import { MAX_CACHE_BYTES, type Pod, startPod } from "./pod.js";
import { startServers } from "./servers.js";
import type { CheckedCall } from "./statistics.js";
import { advance, clock, resetClock, runUntil, skip, sleep } from "./time.js";
import { fullVolumes } from "./volume.js";
import { MINUTE_MS, type Step, usesTag, type World } from "./world.js";

/** Each call is followed by Crossplane's poll interval, in which late responses arrive. */
const POLL_INTERVAL_MS = 61_000;
const SWEEP_INTERVAL_MS = 10 * MINUTE_MS;
/** After this many sweeps of an idle pod, nothing is in use any more. */
const SWEEPS_UNTIL_UNUSED = 7;

export type Simulation = Awaited<ReturnType<typeof startSimulation>>;

export async function startSimulation(world: World) {
  resetClock();
  const root = mkdtempSync(join(tmpdir(), "model-"));
  // For the files that do not fit on a full volume.
  vi.stubEnv("TMPDIR", root);
  const newVolume = () => mkdtempSync(join(root, "cache-"));
  const servers = await startServers(world);
  const history = new History(world);
  const calls: CheckedCall[] = [];
  let pod = await startPod(world, servers, newVolume());
  let replacements = 0;
  /** Their names are hashes, so they are recognized as the files that a refused tag's call adds. */
  const refusalFiles: string[] = [];

  function accessFiles(): string[] {
    const directory = join(pod.cacheDir, "access");
    return readdirSync(directory).map((name) => join(directory, name));
  }

  async function restart(whileStopped?: () => void): Promise<void> {
    await pod.stop();
    whileStopped?.();
    pod = await startPod(world, servers, pod.cacheDir);
    history.recordRestart();
  }

  function setVolumeFull(isFull: boolean): void {
    world.isVolumeFull = isFull;
    fullVolumes.clear();
    if (isFull) fullVolumes.add(pod.cacheDir);
  }

  return {
    calls,
    setVolumeFull,

    async call(step: Step): Promise<void> {
      const atMs = clock.nowMs();
      const allowed = allowedOutcomes(step, world, history, atMs);
      const earlierFiles = new Set(accessFiles());
      const result = await runUntil(pod.call(step));
      await runUntil(sleep(POLL_INTERVAL_MS));
      const ran = result instanceof Error ? null : result;
      if (!allowed.has(ran ?? "refused")) {
        const expected = [...allowed].map(nameOf).join(" or ");
        const got =
          ran?.name ??
          `${result.code}: ${result.message} ${result.detail ?? ""}`;
        throw new Error(
          `call ${calls.length + 1}: expected ${expected}, got ${got}`,
        );
      }
      history.recordCall(step, ran, servers.takeDeliveries(), atMs);
      expect(cacheBytes(pod)).toBeLessThanOrEqual(MAX_CACHE_BYTES);
      const site = step.source === "HTTP" ? "web server" : "registry";
      const response = world.response(site, step);
      if (usesTag(step) && response === "not found" && ran === null)
        refusalFiles.push(...accessFiles().filter((f) => !earlierFiles.has(f)));
      calls.push({
        step,
        atMs,
        ran,
        response,
        health: world.healthOf(site, step),
        isStrict: allowed.size === 1,
        replacements,
        key: world.key,
        isVolumeFull: world.isVolumeFull,
        hasEmpty404: world.setup.hasEmpty404,
      });
    },

    /** Runs the first sweeps and the last one. Those in between would find nothing new. */
    async passTime(ms: number): Promise<void> {
      const endMs = clock.nowMs() + ms;
      const leftMs = () => endMs - clock.nowMs();
      for (let sweeps = 0; leftMs() > 0; sweeps++) {
        if (sweeps === SWEEPS_UNTIL_UNUSED)
          skip(Math.max(0, leftMs() - SWEEP_INTERVAL_MS));
        await advance(Math.min(leftMs(), SWEEP_INTERVAL_MS));
      }
    },

    restart: () => restart(),

    /** A killed process saves nothing, so the writes of its shutdown fail. */
    async kill(): Promise<void> {
      fullVolumes.add(pod.cacheDir);
      await restart(() => setVolumeFull(world.isVolumeFull));
    },

    /** Stands for 20,000 newer records. */
    async evictRefusals(): Promise<void> {
      await restart(() => {
        for (const file of refusalFiles.splice(0))
          rmSync(file, { force: true });
      });
    },

    async replacePod(): Promise<void> {
      const old = pod;
      pod = await startPod(world, servers, newVolume(), old.peerPort);
      await old.stop();
      setVolumeFull(false);
      history.recordRestart();
      replacements += 1;
    },

    async stop(): Promise<void> {
      await pod.stop();
      await servers.stop();
      vi.unstubAllEnvs();
      rmSync(root, { recursive: true });
    },
  };
}

function nameOf(outcome: Outcome): string {
  return outcome === "refused" ? "a refusal" : outcome.name;
}

function cacheBytes(pod: Pod): number {
  return pod
    .directories()
    .flatMap(({ directory }) =>
      readdirSync(directory).map((name) => join(directory, name)),
    )
    .reduce((bytes, file) => bytes + statSync(file).size, 0);
}
