import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import type { Readable } from "node:stream";
import { errnoOf, quoted } from "../../../common/errors.js";
import type { Parsed } from "../../../common/ports.js";
import { startTimer } from "../../../common/request-scope.js";
import {
  basicCredential,
  decodeUtf8,
  tokenCredential,
} from "../auth/basic-auth.js";
import type { Credential } from "./credential.js";

/** The result of running a credential helper for a registry. */
export type HelperResult =
  | { readonly kind: "credential"; readonly credential: Credential }
  /** The helper has no credential for this registry. */
  | { readonly kind: "none" }
  /** The helper is not installed. */
  | { readonly kind: "missing"; readonly message: string }
  | {
      readonly kind: "failed";
      readonly message: string;
      /** The helper's output, which often contains timestamps and request IDs. */
      readonly detail?: string;
    };

export type HelperEnv = Readonly<Record<string, string | undefined>>;

const PREFIX = "docker-credential-";
/** Allows only file name characters, so that the name cannot be a path. */
const NAME = /^[A-Za-z0-9._-]+$/u;
const TIMEOUT_MS = 10_000;
const MAX_STDOUT_BYTES = 64 * 1024;
const MAX_STDERR_BYTES = 4 * 1024;
/**
 * The message that all helpers print when they have no credential; see
 * docker/docker-credential-helpers.
 */
const NOT_FOUND = "credentials not found in native keychain";
/** The user name that marks an identity token; see docker/cli. */
const TOKEN_USER = "<token>";

/**
 * Runs `docker-credential-<name> get` from `env`'s PATH, as Docker does, with a timeout of 10 s.
 * Never rejects. `detail` quotes the helper's error output, but never its JSON response, which
 * contains the secret.
 * @param serverUrl the registry's name as the helper knows it
 */
export async function runHelper(
  name: string,
  serverUrl: string,
  env: HelperEnv,
): Promise<HelperResult> {
  if (!NAME.test(name)) {
    return failed(
      `the credential helper's name ${quoted(name)} is not made of letters, digits, ".", "_" and "-"`,
    );
  }
  const program = `${PREFIX}${name}`;
  const outcome = await execute(program, serverUrl, env);
  const helper = `the credential helper ${program}`;
  switch (outcome.kind) {
    case "exited":
      return resultOf(outcome, helper);
    case "not-started":
      return outcome.errno === "ENOENT"
        ? { kind: "missing", message: `${helper} is not in the PATH` }
        : failed(`${helper} cannot be started (${outcome.errno})`);
    case "timed-out":
      return failed(`${helper} took longer than ${TIMEOUT_MS / 1000} s`);
    case "output-too-large":
      return failed(`${helper} wrote more than ${MAX_STDOUT_BYTES} bytes`);
  }
}

interface Exited {
  readonly kind: "exited";
  /** An exit code, or the name of a signal. */
  readonly code: number | string;
  readonly stdout: Buffer;
  /** The first 4 KiB. */
  readonly stderr: Buffer;
}

type ProcessOutcome =
  | Exited
  | { readonly kind: "not-started"; readonly errno: string }
  | { readonly kind: "timed-out" | "output-too-large" };

async function execute(
  program: string,
  input: string,
  env: HelperEnv,
): Promise<ProcessOutcome> {
  try {
    return await waitForExit(start(program, env), input);
  } catch (thrown) {
    // Report only the errno, because Node's message could quote the environment.
    return { kind: "not-started", errno: errnoOf(thrown) };
  }
}

/** Runs without a shell, in its own process group so that its children can be killed with it. */
function start(
  program: string,
  env: HelperEnv,
): ChildProcessWithoutNullStreams {
  return spawn(program, ["get"], { env, detached: true, stdio: "pipe" });
}

/** Rejects if the program cannot start. */
function waitForExit(
  child: ChildProcessWithoutNullStreams,
  input: string,
): Promise<ProcessOutcome> {
  return new Promise((resolve, reject) => {
    const stop = (kind: "timed-out" | "output-too-large"): void => {
      killGroup(child.pid);
      // A descendant that left the process group may keep the pipes open forever.
      for (const stream of [child.stdin, child.stdout, child.stderr])
        stream.destroy();
      resolve({ kind });
    };
    const stopTimer = startTimer(TIMEOUT_MS, () => stop("timed-out"));
    const stdout = captureHead(child.stdout, MAX_STDOUT_BYTES, () =>
      stop("output-too-large"),
    );
    const stderr = captureHead(child.stderr, MAX_STDERR_BYTES, () => undefined);
    child.once("error", (thrown) => {
      stopTimer();
      reject(thrown);
    });
    child.once("close", (code, signal) => {
      stopTimer();
      const ended = code ?? signal ?? "unknown";
      resolve({
        kind: "exited",
        code: ended,
        stdout: stdout(),
        stderr: stderr(),
      });
    });
    // Ignore EPIPE: the helper need not read its input.
    child.stdin.on("error", () => undefined);
    child.stdin.end(input);
  });
}

/** Drains a stream. The returned function gives its first `maxBytes`. */
function captureHead(
  stream: Readable,
  maxBytes: number,
  onOverflow: () => void,
): () => Buffer {
  const chunks: Buffer[] = [];
  let remainingBytes = maxBytes;
  stream.on("data", (chunk: Buffer) => {
    if (chunk.length > remainingBytes) onOverflow();
    if (remainingBytes === 0) return;
    chunks.push(chunk.subarray(0, remainingBytes));
    remainingBytes = Math.max(0, remainingBytes - chunk.length);
  });
  return () => Buffer.concat(chunks);
}

function killGroup(pid: number | undefined): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // The process has already exited.
  }
}

function resultOf(
  { code, stdout, stderr }: Exited,
  helper: string,
): HelperResult {
  if (code === 0) {
    const parsed = parseOutput(stdout);
    if (parsed.kind === "error") return failed(`${helper}: ${parsed.message}`);
    return parsed.value === null
      ? { kind: "none" }
      : { kind: "credential", credential: parsed.value };
  }
  if (stdout.toString().trim() === NOT_FOUND) return { kind: "none" };
  const reasons = [stderr.toString().trim(), errorIn(stdout)]
    .filter((text) => text !== "")
    .map((text) => quoted(text, MAX_STDERR_BYTES));
  const message = `${helper} failed (${code})`;
  return reasons.length === 0
    ? failed(message)
    : { kind: "failed", message, detail: reasons.join(", ") };
}

/**
 * Extracts an error message from stdout, where Docker's helpers print errors. Output that contains
 * a brace is dropped, because it may be partial JSON with a secret.
 */
function errorIn(stdout: Buffer): string {
  return stdout.includes("{") ? "" : stdout.toString().trim();
}

function parseOutput(stdout: Buffer): Parsed<Credential | null> {
  const { Username: username, Secret: secret } = parseFields(stdout);
  if (typeof username !== "string" || typeof secret !== "string")
    return {
      kind: "error",
      message: "expected JSON with Username and Secret on stdout",
    };
  // Cloud providers' helpers print empty fields when the user is not logged in.
  if (username === "" && secret === "") return { kind: "ok", value: null };
  return username === TOKEN_USER
    ? tokenCredential("identity-token", secret)
    : basicCredential(username, secret);
}

function parseFields(stdout: Buffer): { Username?: unknown; Secret?: unknown } {
  try {
    const value: unknown = JSON.parse(decodeUtf8(stdout) ?? "");
    return typeof value === "object" && value !== null ? value : {};
  } catch {
    // Discard the parser's error, because it would quote the secret.
    return {};
  }
}

function failed(message: string): HelperResult {
  return { kind: "failed", message };
}
