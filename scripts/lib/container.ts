import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmod, chown, mkdir, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

import { assemble } from "../../bench/guests.js";
import { decompressed, type Image } from "./xpkg/image.mjs";

const GIB = 1024 * 1024 * 1024;
const START_TIMEOUT_MS = 60_000;
const POLL_MS = 20;

export interface ContainerOptions {
  /** The unpacked image. */
  readonly tree: string;
  readonly image: Image;
  readonly uid: number;
  /** Host directories by their absolute path in the container. */
  readonly writable: Readonly<Record<string, string>>;
  readonly readOnly: Readonly<Record<string, string>>;
  /** Appended to the image's ENTRYPOINT, like Kubernetes' `args`. */
  readonly args: readonly string[];
}

export interface Container {
  readonly pid: number;
  stderr(): string;
  /** Waits for a log line with this message. */
  logged(msg: string): Promise<Readonly<Record<string, unknown>>>;
  /** Sends the signal and waits for the exit. */
  end(
    signal: "SIGTERM" | "SIGKILL",
  ): Promise<{ code: number | null; signal: NodeJS.Signals | null }>;
}

/** Unpacks an image with the system's tar, as root, keeping modes. */
export async function unpackImage(image: Image, tree: string): Promise<void> {
  await mkdir(tree);
  for (const { gzip, digest } of image.layers) {
    const file = `${tree}-${digest.slice(7, 19)}.tar`;
    await writeFile(file, decompressed(gzip, GIB));
    const options = ["--extract", "--preserve-permissions", "--numeric-owner"];
    await promisify(execFile)("tar", [
      ...options,
      "--file",
      file,
      "--directory",
      tree,
    ]);
    await rm(file);
  }
}

/** Starts the server on free ports, with the module `echo.wasm`. Its cache is `<dir>/cache`. */
export async function serveEchoModule(
  dir: string,
  options: Pick<ContainerOptions, "tree" | "image" | "uid">,
): Promise<Container> {
  const cache = path.join(dir, "cache");
  const modules = path.join(dir, "modules");
  // The container's user must be able to traverse the path to its root.
  await chmod(dir, 0o755);
  await mkdir(cache, { mode: 0o700 });
  await chown(cache, options.uid, options.uid);
  await mkdir(modules);
  await assemble(modules, "echo");
  return await startContainer({
    ...options,
    writable: { "/cache": cache },
    readOnly: { "/modules": modules },
    args: [
      "--insecure",
      "--cache-dir=/cache",
      "--module-dir=/modules",
      "--address=127.0.0.1:0",
      "--metrics-address=127.0.0.1:0",
      "--health-address=127.0.0.1:0",
    ],
  });
}

/**
 * Runs the image's entry point as a container runtime would: on a read-only root, with only the
 * image's environment, as a UID without a passwd entry, without capabilities and with no_new_privs.
 * Needs root.
 */
async function startContainer(options: ContainerOptions): Promise<Container> {
  const { tree, image, uid, writable, readOnly, args } = options;
  const settings = image.config["config"] as {
    readonly Entrypoint: readonly string[];
    readonly Env: readonly string[];
    readonly WorkingDir: string;
  };
  const mounts = Object.entries({ ...readOnly, ...writable });
  for (const [mountPath] of mounts) await mkdir(path.join(tree, mountPath));
  // An absolute path, because PATH comes from the image.
  const mount = "/bin/mount";
  const script = [
    "set -eu",
    `${mount} --bind ${tree} ${tree}`,
    `${mount} --rbind /dev ${tree}/dev`,
    `${mount} --rbind /proc ${tree}/proc`,
    ...mounts.map(
      ([mountPath, dir]) => `${mount} --bind ${dir} ${tree}${mountPath}`,
    ),
    ...[...Object.keys(readOnly), ""].map(
      (mountPath) => `${mount} -o remount,bind,ro ${tree}${mountPath}`,
    ),
    // Each command execs the next, so that signals reach the program.
    `exec /usr/bin/setpriv --no-new-privs /usr/bin/unshare --root=${tree} --wd=${settings.WorkingDir} --setgid=${uid} --setuid=${uid} -- "$@"`,
  ].join("\n");
  const child = spawn(
    "/usr/bin/unshare",
    [
      "--mount",
      "--propagation",
      "private",
      "--",
      "/bin/sh",
      "-c",
      script,
      "sh",
      ...settings.Entrypoint,
      ...args,
    ],
    {
      stdio: ["ignore", "ignore", "pipe"],
      env: Object.fromEntries(settings.Env.map(nameAndValue)),
    },
  );
  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    stderr += chunk;
  });
  let ended: { code: number | null; signal: NodeJS.Signals | null } | null =
    null;
  const closed = once(child, "close").then(([code, signal]) => {
    ended = { code: code as number | null, signal: signal as NodeJS.Signals };
    process.off("exit", kill);
    return ended;
  });
  return {
    pid: child.pid ?? 0,
    stderr: () => stderr,
    async logged(msg) {
      const deadlineAtMs = performance.now() + START_TIMEOUT_MS;
      for (;;) {
        const line = linesOf(stderr).find((each) => each["msg"] === msg);
        if (line !== undefined) return line;
        if (ended !== null || performance.now() > deadlineAtMs)
          throw new Error(`no line "${msg}" in: ${stderr}`);
        await delay(POLL_MS);
      }
    },
    async end(signal) {
      if (ended === null) child.kill(signal);
      return closed;
    },
  };
}

function linesOf(stderr: string): Record<string, unknown>[] {
  return stderr
    .split("\n")
    .filter((text) => text.startsWith("{") && text.endsWith("}"))
    .map((text) => JSON.parse(text) as Record<string, unknown>);
}

function nameAndValue(variable: string): [string, string] {
  const at = variable.indexOf("=");
  return [variable.slice(0, at), variable.slice(at + 1)];
}
