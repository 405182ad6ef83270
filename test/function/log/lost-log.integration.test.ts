import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { freePort } from "../../support/harness/free-port.js";
import { guest } from "../../support/guests.js";
import { readLogLine } from "../../support/log-lines.js";
import { openTerminal } from "../../support/terminal.js";
import { missingTool } from "../../support/tools.js";
import { connect, type Caller } from "../../support/harness/steps.js";
import { tempDir } from "../../support/harness/workspace.js";
import { PROGRAM } from "../../support/harness/command.js";

/** When the built program cannot write its log, it may drop lines but must keep serving. */
describe("function/log/lost-log", () => {
  let dir: string;
  beforeAll(async () => {
    dir = tempDir();
    await mkdir(join(dir, "modules"));
    for (const [file, name] of [
      ["hello.wasm", "v1/hello"],
      ["chatter.wasm", "hostile/log-flood"],
    ] as const)
      await writeFile(join(dir, "modules", file), await guest(name));
  });

  /**
   * Prepares a server's command line and clients. Ports are chosen up front, because the log may be
   * unreadable.
   */
  async function prepareServer() {
    const grpc = await freePort();
    const metrics = await freePort();
    const health = await freePort();
    const command = [
      process.execPath,
      PROGRAM,
      "serve",
      "--insecure",
      "--no-debug",
      "--address",
      `127.0.0.1:${grpc}`,
      "--metrics-address",
      `127.0.0.1:${metrics}`,
      "--health-address",
      `127.0.0.1:${health}`,
      "--module-dir",
      join(dir, "modules"),
      "--cache-dir",
      join(dir, "cache"),
    ];
    const caller = connect(`127.0.0.1:${grpc}`);
    onTestFinished(() => caller.close());
    const page = async (path: string) => {
      const url = `http://127.0.0.1:${health}${path}`;
      const signal = AbortSignal.timeout(5_000);
      return (await fetch(url, { signal }).catch(() => null))?.status;
    };
    const ready = () =>
      expect.poll(() => page("/readyz"), { timeout: 30_000 }).toBe(200);
    return { command, caller, page, ready };
  }

  /** Starts a program with a shell redirection of its stderr. */
  function startWith(redirect: string, command: readonly string[]) {
    const child = spawn(
      "sh",
      ["-c", `exec "$@" ${redirect}`, "sh", ...command],
      {
        env: { PATH: process.env["PATH"] },
      },
    );
    onTestFinished(() => void child.kill("SIGKILL"));
    return child;
  }

  it("serves and stops cleanly when the log is on a full disk", async () => {
    const { command, caller, page, ready } = await prepareServer();
    const child = startWith("2>/dev/full", command);
    await ready();

    await floodLog(caller);

    expect(await greet(caller)).toEqual(["hello world"]);
    expect(await page("/livez")).toBe(200);
    expect(await stop(child)).toBe(0);
  });

  it.skipIf(missingTool("unshare"))(
    "resumes logging once the disk has space again",
    async () => {
      const { command, caller, ready } = await prepareServer();
      const disk = join(dir, "disk");
      await mkdir(disk);
      const child = startWith("", [
        "unshare",
        "--mount",
        "sh",
        "-c",
        `mount -t tmpfs -o size=64k none ${disk} && exec "$@" 2>>${disk}/log`,
        "sh",
        ...command,
      ]);
      await ready();
      const log = `/proc/${child.pid}/root${disk}/log`;
      const lines = async () => (await readFile(log, "utf8")).split("\n");
      for (let i = 0; i < 8; i++) await floodLog(caller);
      expect(await greet(caller)).toEqual(["hello world"]);
      const torn = (await lines()).at(-1) ?? "";

      await writeFile(log, "");
      await expect.poll(lines).not.toEqual([""]);

      // The remainder of the partly written line comes first.
      const [rest = ""] = await lines();
      expect(JSON.parse(torn + rest)).toMatchObject({ msg: "guest log" });
      expect(await stop(child)).toBe(0);
    },
  );

  it("serves and stops cleanly after the log's reader closes the pipe", async () => {
    const { command, caller, page, ready } = await prepareServer();
    const child = startWith("", command);
    await ready();
    child.stderr.destroy();

    await floodLog(caller);

    expect(await greet(caller)).toEqual(["hello world"]);
    expect(await page("/livez")).toBe(200);
    expect(await stop(child)).toBe(0);
  });

  it("serves while the log's reader is stalled, and later reports the dropped lines", async () => {
    const { command, caller, page, ready } = await prepareServer();
    const child = startWith("", command);
    let log = "";
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      log += text;
    });
    await ready();
    child.stderr.pause();

    for (let i = 0; i < 8; i++) await floodLog(caller);

    expect(await greet(caller)).toEqual(["hello world"]);
    expect(await page("/livez")).toBe(200);
    child.stderr.resume();
    await expect.poll(() => log).toContain("log lines were dropped");
    expect(await stop(child)).toBe(0);
    const lines = log.trimEnd().split("\n").map(readLogLine);
    expect(lines).toContainEqual(
      expect.objectContaining({
        msg: "log lines were dropped",
        reason: "EAGAIN",
        lines: expect.any(Number) as number,
      }),
    );
    expect(lines.at(-1)).toMatchObject({ msg: "stopped" });
  });

  describe.skipIf(missingTool("python3"))("when its terminal closes", () => {
    it("shuts down as on SIGTERM", async () => {
      const { command, ready } = await prepareServer();
      const terminal = openTerminal(command, { cwd: dir });
      onTestFinished(() => terminal.close());
      await ready();

      terminal.close();

      expect(await terminal.ended).toBe(0);
    });

    it.each([
      { name: "nohup", how: 'echo "pid $$."; exec nohup "$@"' },
      { name: "setsid", how: 'setsid "$@" & echo "pid $!."; wait' },
    ])("keeps serving if it was started with $name", async ({ how }) => {
      const { command, caller, page, ready } = await prepareServer();
      const shell = ["sh", "-c", how, "sh", ...command];
      const terminal = openTerminal(shell, { cwd: dir });
      onTestFinished(() => terminal.close());
      await ready();
      const pid = Number(
        /pid (?<pid>\d+)\./.exec(terminal.screen())?.groups?.["pid"],
      );
      onTestFinished(() => void trySignal(pid, "SIGKILL"));

      terminal.close();
      await floodLog(caller);

      expect(await greet(caller)).toEqual(["hello world"]);
      expect(await page("/livez")).toBe(200);
      expect(trySignal(pid, "SIGTERM")).toBe(true);
      await expect.poll(() => trySignal(pid, 0)).toBe(false);
    });
  });
});

/** Runs a module that logs the per-run maximum of 1,000 lines. */
async function floodLog(caller: Caller): Promise<void> {
  const module = { type: "Path", path: "chatter.wasm" };
  await caller.call({ module });
}

async function greet(caller: Caller): Promise<readonly string[]> {
  const module = { type: "Path", path: "hello.wasm" };
  return (await caller.call({ module })).messages;
}

async function stop(child: ChildProcess): Promise<number | null> {
  const ended = once(child, "exit");
  child.kill("SIGTERM");
  await ended;
  return child.exitCode;
}

/** Sends a signal, and returns whether the process exists. Signal 0 only checks. */
function trySignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}
