import { expect, it, onTestFinished } from "vitest";

import { NO_BUDGET } from "../../../src/engine/index.js";
import {
  MiB,
  refusal,
  scope,
  startEngine,
  tenantScope,
} from "../../support/engine.js";
import {
  hugeFunction,
  hugeInitializer,
} from "../../support/hostile-modules.js";

const MODULE = hugeInitializer(60_000);
const NAMED = 'Its largest function is "#2", with 762 KiB of code';

async function loaderFor(bytes, compileMebibytes) {
  const { close, engine, write } = await startEngine({
    maxTotalCompileMemoryBytes: compileMebibytes * MiB,
    compileBudget: { ...NO_BUDGET, smallBytes: 0 },
  });
  onTestFinished(close);
  const module = await write(bytes);
  return (caller) => engine.load(module, caller);
}

it("compiles a huge function for the platform, even after it has failed for a tenant", async () => {
  const load = await loaderFor(MODULE, 2_048);

  const { message } = await refusal(load(tenantScope("team-a")));

  expect(message).toContain("memory limit of 338 MiB for a module of its size");
  expect(message).toContain(NAMED);
  expect(message).toContain("needs precompiled code");
  expect(await load(scope())).toMatchObject({ abi: 1 });
});

it.each([
  ["the platform", scope()],
  ["a tenant", tenantScope("team-a")],
])(
  "compiles functions that fit into memory only one at a time, for %s",
  async (_name, caller) => {
    const load = await loaderFor(hugeInitializer(6_000, 2), 96);

    expect(await load(caller)).toMatchObject({ abi: 1 });
  },
);

it("keeps the memory budget, and names the function and the setting", async () => {
  const load = await loaderFor(MODULE, 128);

  const { message } = await refusal(load(scope()));

  expect(message).toMatch(
    /more than the 128 MiB .* --max-total-compile-memory of 4\d\d/u,
  );
  expect(message).toContain(NAMED);
});

it("names a function that is too large for any budget", async () => {
  const load = await loaderFor(hugeFunction(5_000_000), 2_048);

  const { message } = await refusal(load(scope()));

  expect(message).toContain('split the function "#2"');
});
