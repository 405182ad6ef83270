import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { guest } from "../support/guests.js";
import { compileBomb, slowModule } from "../support/hostile-modules.js";
import { missingTool } from "../support/tools.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import {
  assembleCoreModule,
  GO_PRODUCERS,
  op,
} from "../support/wasm-binary.js";
import { usePrograms } from "../support/harness/programs.js";
import { project } from "../support/harness/workspace.js";

const programs = usePrograms("test");

describe("serve --memory-budget", () => {
  async function start(budget) {
    const program = await programs.start([
      "--module-dir",
      programs.dir(),
      "--memory-budget",
      budget,
    ]);
    let count = 0;
    const run = async (wasm) => {
      const path = `${(count += 1)}.wasm`;
      writeFileSync(join(programs.dir(), path), wasm);
      return (await program.call({ module: { type: "Path", path } }, 240_000))
        .messages;
    };
    return { program, run };
  }

  it("refuses a Go module that cannot fit without compiling it, and names both remedies", async () => {
    const { program, run } = await start("1Gi");
    const code = new Uint8Array(2 ** 20).fill(op.nop);
    const extraFunctions = Array(6).fill({ locals: 0, code });

    const [message] = await run(
      Buffer.concat([assembleCoreModule({ extraFunctions }), GO_PRODUCERS]),
    );

    expect(message).toMatch(
      /^FATAL: .*memory limit .* of 2Gi, or publish precompiled code/u,
    );
    await program.stop();
    expect(program.lines("compile failed")).toEqual([]);
    expect(program.lines("memory budget")).toHaveLength(1);
  });

  it("stops a compile at its share of the budget, and keeps serving", async () => {
    const { run } = await start("1Gi");

    const [message] = await run(compileBomb(6_000, 6_000));

    expect(message).toMatch(/more than the 1\d\d MiB .* of 2Gi/u);
    expect(await run(await guest("v1/hello"))).toEqual(["hello world"]);
    expect(await run(slowModule(2_500_000))).toEqual([]);
  });

  it("retries a small module with the memory for large ones", async () => {
    const { program, run } = await start("2Gi");

    await run(compileBomb(6_000, 6_000));

    await program.stop();
    expect(
      program.lines("compile failed").map(({ failure }) => failure.text),
    ).toEqual([
      expect.stringContaining(" 128 MiB"),
      expect.stringContaining(" 322 MiB"),
    ]);
  });

  it.skipIf(missingTool("go"))(
    "takes a snapshot that did not fit once the budget is raised",
    async () => {
      const { dir, run } = project({
        "go.mod": "module m\ngo 1.24",
        "main.go": `package main
import "unsafe"
var state = make([]byte, 48<<20)
func init() { for i := range state { state[i] = 1 } }
//go:wasmexport wasmfn_alloc
func alloc(uint32) unsafe.Pointer { return unsafe.Pointer(&state[0]) }
//go:wasmexport wasmfn_run
func run(_, _ uint32) uint64 { return 0 }
func main() {}`,
      });
      await run(
        "GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -trimpath -o m.wasm",
      );
      async function logged(budget, message) {
        const program = await programs.start([
          "--module-dir",
          dir,
          "--trust-cache-dir",
          "--memory-budget",
          budget,
        ]);
        await program.call(
          { module: { type: "Path", path: "m.wasm" } },
          240_000,
        );
        await expect
          .poll(() => program.lines(message), { timeout: 120_000 })
          .toHaveLength(1);
        await program.stop();
        return program.lines(message)[0];
      }

      const { reason } = await logged(
        "1Gi",
        "no snapshot: every run initializes the module",
      );

      expect(reason).toContain("of 2Gi");
      await logged("2Gi", "snapshot taken");
    },
  );

  it("exits with one error if the budget is too small", async () => {
    expect(await programs.startExpectingExit(["--memory-budget=100"])).toEqual({
      code: 2,
      stderr: expect.stringMatching(/^.*at least 512Mi, got 100Mi\n$/u),
    });
  });
});

describe("serve under an address space limit", () => {
  it.each([
    { name: "without the pool", flags: ["--memory-budget=0"], gib: 4 },
    {
      name: "that the pool would fill",
      flags: ["--memory-budget=1Gi"],
      gib: 140,
    },
  ])(
    "refuses a limit $name, and works with the limit that it names",
    async ({ flags, gib }) => {
      const policy =
        'permit (principal, action == Action::"setEnv", resource);';
      const policyFile = join(programs.dir(), "policy.cedar");
      writeFileSync(policyFile, policy);
      const start = (limit) =>
        programs.start(
          [...flags, "--sandbox-policy-file", policyFile],
          ["prlimit", `--as=${limit * 2 ** 30}`],
        );

      const refusal = await start(gib).catch(String);

      const [, required] = /\(ulimit -v\).* at least (\d+) GiB/u.exec(refusal);
      const program = await start(Number(required));
      const registry = await startScriptedRegistry();
      const { manifestDigest } = registry.addModule("m", {
        wasm: await guest("v1/hello"),
      });
      const oci = { ref: `${registry.authority}/m@${manifestDigest}` };
      const { messages } = await program
        .call({ module: { type: "OCI", oci }, compositionPolicy: policy })
        .finally(() => registry.stop());
      expect(messages).toEqual(["hello world"]);
    },
  );
});
