import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { interpreterModule } from "../../support/interpreter-module.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";
import type { Step } from "../../support/harness/steps.js";
import { usePrograms } from "../../support/harness/programs.js";
import { sha256 } from "../../support/digest.js";

type Source = (wasm: Uint8Array) => Promise<Step["module"]> | Step["module"];

describe("engine/compile/incremental-cache", () => {
  const programs = usePrograms("test");
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });
  afterEach(() => registry.stop());

  const oci =
    (repository: string): Source =>
    (wasm) => {
      const { manifestDigest } = registry.addModule(repository, { wasm });
      const ref = `${registry.authority}/${repository}@${manifestDigest}`;
      return { type: "OCI", oci: { ref } };
    };

  const http =
    (location: string): Source =>
    (body) => {
      registry.intercept(({ path }) =>
        path === location ? { status: 200, body } : "pass",
      );
      const digest = sha256(body);
      return { type: "HTTP", http: { url: registry.url + location, digest } };
    };

  const file =
    (path: string): Source =>
    async (wasm) => {
      await writeFile(join(programs.dir(), path), wasm);
      return { type: "Path", path };
    };

  /** Runs a new module version from each source, and returns whether each compile reused code. */
  async function reuses(sources: readonly Source[], ...flags: string[]) {
    const program = await programs.start([
      `--module-dir=${programs.dir()}`,
      ...flags,
    ]);
    for (const [version, source] of sources.entries()) {
      const module = await source(await interpreterModule(`v${version}`));
      const { messages } = await program.call({ module });
      expect(messages).toEqual([`v${version} a`]);
    }
    await program.stop();
    return program
      .lines("compiled")
      .map(({ incrementalHits }) => Number(incrementalHits) > 0);
  }

  it("reuses compiled code only within one OCI repository, one HTTP location, or among local files", async () => {
    const steps: [Source, boolean][] = [
      [oci("team-a/fn"), false],
      [oci("team-b/fn"), false],
      [http("/team-a/fn.wasm"), false],
      [http("/team-b/fn.wasm"), false],
      [file("one.wasm"), false],
      [oci("team-a/fn"), true],
      [http("/team-a/fn.wasm"), true],
      [file("two.wasm"), true],
    ];

    expect(await reuses(steps.map(([source]) => source))).toEqual(
      steps.map(([, isReused]) => isReused),
    );
  });

  it("reuses no code with --incremental-compile=off", async () => {
    const sources = [file("one.wasm"), file("two.wasm")];

    expect(await reuses(sources, "--incremental-compile=off")).toEqual([
      false,
      false,
    ]);
  });
});
