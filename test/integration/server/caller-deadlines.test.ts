import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  buildGrpcGoClient,
  runGrpcGo,
  type CallResult,
} from "../../../bench/grpc-go-client.js";
import { runFunctionRequest, type Json } from "../../../bench/request.js";
import { readResponse } from "../../../bench/response.js";
import { guest } from "../../support/guests.js";
import { slowModule } from "../../support/hostile-modules.js";
import { missingTool } from "../../support/tools.js";
import { usePrograms, type Program } from "../loader/program.js";

const CALLS = 10;
const DEADLINE_MS = 1_500;
const DIGEST = `sha256:${"a".repeat(64)}`;

/** What a caller gets to read whose time runs out: Crossplane's own client, the built program. */
describe.skipIf(missingTool("go"))(
  "integration/server/caller-deadlines",
  () => {
    const programs = usePrograms("suite");
    /** Takes requests and never answers. */
    const silent = createServer(() => undefined);
    let client: string;
    let requests = 0;
    beforeAll(async () => {
      client = await buildGrpcGoClient();
      const moduleDir = join(programs.dir(), "modules");
      await mkdir(moduleDir);
      await writeFile(
        join(moduleDir, "spin.wasm"),
        await guest("hostile/loop-run"),
      );
      await writeFile(
        join(moduleDir, "slow.wasm"),
        slowModule(8 * 1024 * 1024),
      );
      await new Promise<void>((resolve) =>
        silent.listen(0, "127.0.0.1", resolve),
      );
    }, 300_000);
    afterAll(() => {
      silent.closeAllConnections();
      silent.close();
    });

    function start(...flags: string[]): Promise<Program> {
      const moduleDir = join(programs.dir(), "modules");
      return programs.start(["--module-dir", moduleDir, ...flags]);
    }

    /** What came of a call: the message of its fatal result, or gRPC's code. */
    async function call(
      program: Program,
      module: Readonly<Record<string, Json>>,
      ...flags: string[]
    ): Promise<string> {
      const file = join(programs.dir(), `request-${requests++}`);
      const request = { modulePath: "", module, timeout: "25s" };
      await writeFile(file, runFunctionRequest(request));
      const [listening] = program.lines("listening");
      const result = (await runGrpcGo(client, [
        ...["call", "--address", String(listening?.["address"])],
        ...["--request", file, "--deadline", `${DEADLINE_MS}ms`],
        ...flags,
      ])) as CallResult;
      if (result.code !== "OK") return result.code;
      return readResponse(Buffer.from(result.responseHex, "hex")).fatal ?? "OK";
    }

    const all = (work: () => Promise<string>) =>
      Promise.all(Array.from({ length: CALLS }, work));

    /** The codes of the requests that came to nothing, from the log. */
    const loggedCodes = (program: Program) =>
      [
        ...program.lines("request refused"),
        ...program.lines("request failed"),
      ].map(({ code }) => code);

    it.each([
      {
        name: "a run",
        module: () => ({ path: "spin.wasm" }),
        want: /the request's deadline passed during the run: deadline exceeded$/,
        code: "run-deadline",
      },
      {
        name: "a compile",
        module: () => ({ path: "slow.wasm" }),
        want: /still compiling: the request's deadline came first/,
        code: "still-compiling",
      },
      {
        name: "a fetch",
        module: () => ({
          type: "HTTP",
          http: { url: `${silentUrl()}/a.wasm`, digest: DIGEST },
        }),
        want: /still being fetched.* the request's deadline came first/,
        code: "still-resolving",
      },
      {
        name: "a look at a tag",
        module: () => ({
          type: "OCI",
          oci: { ref: `${silentUrl().slice("http://".length)}/team/module:v1` },
        }),
        want: /still being fetched.* the request's deadline came first/,
        code: "still-resolving",
      },
    ])("says what it was that took too long: $name", async (row) => {
      const program = await start("--allow-unpinned-tags");

      const answers = await all(() => call(program, row.module()));

      expect(answers).toEqual(
        new Array(CALLS).fill(expect.stringMatching(row.want)),
      );
      await program.stop();
      expect(loggedCodes(program)).toEqual(new Array(CALLS).fill(row.code));
    });

    it("says so of the wait for a run slot", async () => {
      const program = await start("--max-concurrent-runs", "1");
      const module = { path: "spin.wasm" };
      const holder = call(
        program,
        module,
        "--deadline",
        "20s",
        "--cancel-after",
        "6s",
      );
      await expect
        .poll(() => call(program, module), { timeout: 30_000 })
        .toMatch(/: waiting for a run slot: /);

      const answers = await all(() => call(program, module));

      expect(new Set(answers)).toEqual(
        new Set([
          "module Path spin.wasm: waiting for a run slot: deadline exceeded",
        ]),
      );
      expect(await holder).toBe("Canceled");
    });

    it("logs a run whose caller goes away before his time", async () => {
      const program = await start();
      const module = { path: "spin.wasm" };

      const answers = await all(() =>
        call(program, module, "--cancel-after", "400ms"),
      );

      expect(answers).toEqual(new Array(CALLS).fill("Canceled"));
      await program.stop();
      expect(loggedCodes(program)).toEqual(
        new Array(CALLS).fill("run-cancelled"),
      );
    });

    function silentUrl(): string {
      const { port } = silent.address() as AddressInfo;
      return `http://127.0.0.1:${port}`;
    }
  },
);
