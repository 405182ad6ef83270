/** wasmtime copies a module's table entries, types and names to the heap. */
import { describe, expect, it, onTestFinished } from "vitest";

import {
  MiB,
  refusal,
  scope,
  startEngine,
  tenantScope,
} from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";

/** A module whose size is that of its table entries, or else of its data. */
function moduleOf(version: number, { tables = 0, dataBytes = 0 }) {
  const entries = "$alloc ".repeat(100_000);
  const table = (at) =>
    `(table 100000 funcref) (elem (table ${at}) (i32.const 0) func ${entries})`;
  return assembleText(`(module
    (memory (export "memory") 32)
    ${Array.from({ length: tables }, (_, at) => table(at)).join("")}
    (data (i32.const 0) "${version}${"x".repeat(dataBytes)}")
    (func $alloc (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
    (func (export "wasmfn_run") (param i32 i32) (result i64) (i64.const 0)))`);
}

async function start() {
  const test = await startEngine({ maxCachedCodeBytes: 64 * MiB });
  onTestFinished(() => test.close());
  const use = async (module, callScope) =>
    (
      await test.engine.load(await test.write(await module), callScope)
    ).release();
  const loads = () =>
    test.lines.filter(({ message }) => message === "module loaded").length;
  return { use, loads };
}

describe("engine/load: a module's metadata", () => {
  it.each([
    { name: "table entries", parts: { tables: 1 }, reloads: 1 },
    { name: "data", parts: { dataBytes: 100_000 }, reloads: 0 },
  ])(
    "decides whether eight modules with 100 KB of $name fit into 64 MiB, and displaces only the tenant's own",
    async ({ parts, reloads }) => {
      const { use, loads } = await start();
      const useOthers = async () => {
        await use(moduleOf(100, {}), scope());
        await use(moduleOf(101, {}), tenantScope("other"));
      };
      await useOthers();
      for (let version = 0; version < 8; version++)
        await use(moduleOf(version, parts), tenantScope("a"));

      await useOthers();
      expect(loads()).toBe(10);
      await use(moduleOf(0, parts), tenantScope("a"));
      expect(loads()).toBe(10 + reloads);
    },
  );

  it("is limited for a tenant's module, but not for the platform's", async () => {
    const { use, loads } = await start();
    const module = moduleOf(0, { tables: 25 });

    const error = await refusal(use(module, tenantScope("a")));
    await use(module, scope());

    expect(error.code).toBe("module-invalid");
    expect(error.message).toContain("at most 8Mi plus 12.5%");
    expect(loads()).toBe(1);
  });
});
