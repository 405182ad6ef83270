import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect as connectSocket } from "node:net";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import { connect } from "../../support/harness/steps.js";
import { usePrograms } from "../../support/harness/programs.js";

const programs = usePrograms("test");

describe("cli/serve/scarce-resources in a pod with scarce resources", () => {
  it("prints a one-line error when there are too few file descriptors to start", async () => {
    const { pid } = await programs.start();
    let descriptors = readdirSync(`/proc/${pid}/fd`).length;
    let refusal = "";

    // Lower the limit by one until startup fails.
    while (refusal === "") {
      const through = ["prlimit", `--nofile=${descriptors}`];
      await programs
        .start([], through)
        .then((program) => program.kill())
        .catch((thrown: unknown) => (refusal = String(thrown)));
      descriptors -= 1;
    }

    expect(refusal).toMatch(
      /"listening": function-wasm: cannot start the sandbox: EMFILE[^|]*$/,
    );
  });

  it("reserves file descriptors for probes, metrics, modules and existing clients", async () => {
    const modules = join(programs.dir(), "modules");
    mkdirSync(modules);
    writeFileSync(join(modules, "m.wasm"), await guest("v1/hello"));
    const program = await programs.start(
      ["--module-dir", modules],
      ["prlimit", "--nofile=120"],
    );
    const step = { module: { type: "Path", path: "m.wasm" } };
    await program.call(step);
    const { address, metricsAddress } = await program.logged("listening");
    const [host = "", port] = String(address).split(":");

    const idle = Array.from({ length: 200 }, () => {
      const socket = connectSocket(Number(port), host);
      return socket.on("error", () => undefined);
    });
    const warning =
      "closing new connections to reserve file descriptors for probes, metrics and modules";
    await program.logged(warning);

    expect((await fetch(`${program.healthUrl}/livez`)).status).toBe(200);
    const page = await fetch(`http://${String(metricsAddress)}/metrics`);
    expect(await page.text()).toMatch(/^process_open_fds \d+$/m);
    expect((await program.call(step)).messages).toEqual(["hello world"]);
    // A new client, such as a Crossplane pod that just started, succeeds by retrying.
    const late = connect(String(address));
    await expect
      .poll(() => late.call(step).catch(String))
      .toMatchObject({ messages: ["hello world"] });
    late.close();
    for (const socket of idle) socket.destroy();
    expect(program.lines(warning)).toHaveLength(1);
  });

  it("queues large requests, and releases their memory afterwards", async () => {
    const modules = join(programs.dir(), "modules");
    mkdirSync(modules);
    writeFileSync(join(modules, "m.wasm"), await guest("v1/echo"));
    const program = await programs.start([
      "--module-dir",
      modules,
      "--max-request-memory",
      "40",
    ]);
    const megabytes = (name: "VmHWM" | "VmRSS") => {
      const status = readFileSync(`/proc/${program.pid}/status`, "utf8");
      return Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)?.[1]) / 1000;
    };
    const module = { type: "Path", path: "m.wasm" };
    await program.call({ module });
    const before = megabytes("VmRSS");

    // 180 MB in total, and each request in progress is held in memory three times.
    const spec = { state: "x".repeat(3_000_000) };
    const calls = Array.from({ length: 60 }, () =>
      program.call({ module, spec }),
    );
    for (const { messages } of await Promise.all(calls))
      expect(messages).toEqual([]);

    expect(megabytes("VmHWM") - before).toBeLessThan(400);
    await expect.poll(() => megabytes("VmRSS") - before).toBeLessThan(200);
  });

  it("names --cache-dir in the error when the cache volume hangs", async () => {
    const hang = join(programs.dir(), "hang.mjs");
    writeFileSync(
      hang,
      `import fs from "node:fs/promises";
       import { syncBuiltinESMExports } from "node:module";
       const { open } = fs;
       fs.open = (file, ...rest) =>
         String(file).includes("/cache/") ? new Promise(() => {}) : open(file, ...rest);
       syncBuiltinESMExports();`,
    );
    const through = ["env", `NODE_OPTIONS=--import=${hang}`];
    const program = await programs.start([], through);
    const url = "http://127.0.0.1:1/m.wasm";
    const digest = `sha256:${"0".repeat(64)}`;
    const module = { type: "HTTP", http: { url, digest } };

    const { messages } = await program.call({ module }, 2_000);

    expect(messages).toEqual([
      expect.stringMatching(
        /^FATAL: .*: the request's deadline passed while reading files: check that the --cache-dir volume is responding$/,
      ),
    ]);
    await program.kill();
  });

  it("exits on SIGTERM while a libuv thread hangs in a file system call", async () => {
    // Opening a FIFO without a writer blocks, which simulates a hung file system.
    const pipe = join(programs.dir(), "pipe");
    execFileSync("mkfifo", [pipe], { stdio: "pipe" });
    const hang = join(programs.dir(), "hang.mjs");
    writeFileSync(
      hang,
      `import fs from "node:fs"; fs.open(${JSON.stringify(pipe)}, "r", () => {});`,
    );
    const program = await programs.start(
      [],
      ["env", `NODE_OPTIONS=--import=${hang}`],
    );

    await program.stop();

    expect(program.lines("stopped")).toHaveLength(1);
  });
});
