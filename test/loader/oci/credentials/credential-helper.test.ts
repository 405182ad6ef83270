import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import {
  type HelperResult,
  runHelper,
} from "../../../../src/loader/oci/credentials/credential-helper.js";
import { INVALID_TOKEN } from "../auth/messages.js";
import { tempDir } from "../../../support/harness/workspace.js";

const HUB = "https://index.docker.io/v1/";
const U_P = {
  kind: "credential",
  credential: { kind: "basic", username: "u", password: "hunter2:w" },
};

let dir: string;

const EXPECTED_JSON = "expected JSON with Username and Secret on stdout";

describe("loader/oci/credentials/credential-helper", () => {
  beforeEach(() => {
    dir = tempDir();
  });

  it("runs `docker-credential-<name> get` with the server URL on stdin", async () => {
    writeHelper(
      `printf '%s|' "$#" "$@" "$(cat)" > "${dir}/input"`,
      `echo '{"ServerURL":"x","Username":"u","Secret":"hunter2:w"}'`,
    );

    const result = await run(HUB);

    expect(result).toEqual(U_P);
    expect(readFileSync(path.join(dir, "input"), "utf8")).toBe(`1|get|${HUB}|`);
  });

  it("passes only the given environment to the helper", async () => {
    writeHelper(
      `env > "${dir}/env"`,
      `echo '{"Username":"u","Secret":"hunter2:w"}'`,
    );

    await runHelper("x", HUB, { ...env(), AWS_PROFILE: "dev" });

    const lines = readFileSync(path.join(dir, "env"), "utf8");
    expect(lines).toContain("AWS_PROFILE=dev\n");
    expect(lines).not.toContain("HOME=");
  });

  it.each([
    {
      name: "a user name and password",
      output: { Username: "u", Secret: "hunter2:w" },
      want: U_P,
    },
    {
      name: "an identity token",
      output: { Username: "<token>", Secret: "hunter2-t" },
      want: {
        kind: "credential",
        credential: { kind: "identity-token", token: "hunter2-t" },
      },
    },
    {
      name: "empty fields as no credential",
      output: { ServerURL: "", Username: "", Secret: "" },
      want: { kind: "none" },
    },
  ])("parses $name", async ({ output, want }) => {
    writeHelper(`echo '${JSON.stringify(output)}'`);

    expect(await run()).toEqual(want);
  });

  it("accepts the output of a helper that does not read stdin", async () => {
    writeHelper("exec 0<&-", `echo '{"Username":"u","Secret":"hunter2:w"}'`);

    expect(await run("x".repeat(1024 * 1024))).toEqual(U_P);
  });

  it('recognises Docker\'s "credentials not found" output', async () => {
    writeHelper("echo credentials not found in native keychain", "exit 1");

    expect(await run()).toEqual({ kind: "none" });
  });

  it.each([
    {
      name: 'prints "credentials not found" but exits with 0',
      lines: ["echo credentials not found in native keychain"],
      want: EXPECTED_JSON,
    },
    {
      name: "prints invalid JSON",
      lines: ["echo hunter2"],
      want: EXPECTED_JSON,
    },
    {
      name: "prints null",
      lines: ["echo null"],
      want: EXPECTED_JSON,
    },
    {
      name: "omits Secret",
      lines: [`echo '{"Username":"hunter2"}'`],
      want: EXPECTED_JSON,
    },
    {
      name: "returns a Secret without a Username",
      lines: [`echo '{"Username":"","Secret":"hunter2"}'`],
      want: "the user name is empty",
    },
    {
      name: "returns an invalid token",
      lines: [`echo '{"Username":"<token>","Secret":"hunter2 "}'`],
      want: INVALID_TOKEN,
    },
  ])("fails when the helper $name", async ({ lines, want }) => {
    writeHelper(...lines);

    expect(await run()).toEqual({
      kind: "failed",
      message: `the credential helper docker-credential-x: ${want}`,
    });
  });

  it.each([
    {
      name: "the error on stdout, where Docker's helpers print it",
      lines: [
        "echo error getting credentials - err: exit status 2, out: locked",
        "exit 1",
      ],
      want: "failed (1)",
      detail: '"error getting credentials - err: exit status 2, out: locked"',
    },
    {
      name: "errors from both stdout and stderr",
      lines: ["echo locked", "echo no key ring >&2", "exit 1"],
      want: "failed (1)",
      detail: '"no key ring", "locked"',
    },
    {
      name: "the escaped error from stderr",
      lines: [
        `printf '"Username":"u",{"Secret":"hunter2'`,
        `printf 'no \\033[31mkey"\\nring\\n' >&2`,
        "exit 3",
      ],
      want: "failed (3)",
      detail: '"no \\u001b[31mkey\\"\\u000aring"',
    },
    {
      name: "no detail for partial JSON on stdout",
      lines: [`printf '{"Username":"u","Secret":"hunter2'`, "exit 1"],
      want: "failed (1)",
    },
    {
      name: "the terminating signal",
      lines: ["kill -TERM $$"],
      want: "failed (SIGTERM)",
    },
  ])("reports $name when the helper fails", async ({ lines, want, detail }) => {
    writeHelper(...lines);

    expect(await run()).toEqual({
      kind: "failed",
      message: `the credential helper docker-credential-x ${want}`,
      detail,
    });
  });

  it("quotes the first 4 KiB of stderr", async () => {
    writeHelper("head -c 100000 /dev/zero | tr '\\0' e >&2", "exit 1");

    expect(await run()).toEqual({
      kind: "failed",
      message: "the credential helper docker-credential-x failed (1)",
      detail: `"${"e".repeat(4096)}"`,
    });
  });

  it.each([
    { name: "accepts exactly 64 KiB of output", bytes: 65_536, want: U_P },
    {
      name: "refuses more than 64 KiB of output",
      bytes: 65_537,
      want: {
        kind: "failed",
        message:
          "the credential helper docker-credential-x wrote more than 65536 bytes",
      },
    },
  ])("$name", async ({ bytes, want }) => {
    writeFileSync(
      path.join(dir, "output"),
      '{"Username":"u","Secret":"hunter2:w"}'.padEnd(bytes),
    );
    writeHelper(`cat "${dir}/output"`);

    expect(await run()).toEqual(want);
  });

  it("kills a helper with endless output", async () => {
    writeHelper(`echo $$ > "${dir}/pid"`, "exec yes");

    const result = await run();

    expect(result.kind).toBe("failed");
    await untilDead(pidIn("pid"));
  });

  it("kills a helper and its children after 10 s", async () => {
    writeHelper(
      `sleep 600 & echo $! > "${dir}/child"`,
      `echo $$ > "${dir}/pid.new" && mv "${dir}/pid.new" "${dir}/pid"`,
      "wait",
    );
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    let result: HelperResult | undefined;
    const running = run().then((value) => (result = value));
    await until(() => existsSync(path.join(dir, "pid")));

    vi.advanceTimersByTime(9_999);
    await turn();
    expect(result).toBeUndefined();
    vi.advanceTimersByTime(1);

    expect(await running).toEqual({
      kind: "failed",
      message:
        "the credential helper docker-credential-x took longer than 10 s",
    });
    await untilDead(pidIn("pid"));
    await untilDead(pidIn("child"));
  });

  it("reports a helper that is not installed as missing", async () => {
    expect(await run()).toEqual({
      kind: "missing",
      message: "the credential helper docker-credential-x is not in the PATH",
    });
  });

  it("reports a spawn error without revealing the environment", async () => {
    mkdirSync(path.join(dir, "docker-credential-x"));

    expect(await run()).toEqual({
      kind: "failed",
      message:
        "the credential helper docker-credential-x cannot be started (EACCES)",
    });
    expect(await runHelper("x", HUB, { ...env(), A: "hunter2\0" })).toEqual({
      kind: "failed",
      message:
        "the credential helper docker-credential-x cannot be started (ERR_INVALID_ARG_VALUE)",
    });
  });

  it.each(["../x", "x/y", "", "x y", "x;y", "x\n", "-\u0000"])(
    "refuses the helper name %j without running anything",
    async (name) => {
      writeHelper(`touch "${dir}/ran"`);

      const result = await runHelper(name, HUB, env());

      expect(result).toEqual({
        kind: "failed",
        message: expect.stringMatching(
          /^the credential helper's name ".*" is not made of letters, digits, "\.", "_" and "-"$/u,
        ) as string,
      });
      expect(existsSync(path.join(dir, "ran"))).toBe(false);
    },
  );
});

function run(serverUrl = HUB): Promise<HelperResult> {
  return runHelper("x", serverUrl, env());
}

function env(): { PATH: string } {
  return { PATH: `${dir}:/usr/bin:/bin` };
}

function writeHelper(...lines: string[]): void {
  const file = path.join(dir, "docker-credential-x");
  writeFileSync(file, `#!/bin/sh\n${lines.join("\n")}\n`, { mode: 0o755 });
}

function pidIn(name: string): number {
  return Number(readFileSync(path.join(dir, name), "utf8"));
}

/** A zombie counts as dead, because the test cannot control when an orphan is reaped. */
function untilDead(pid: number): Promise<void> {
  return until(() => {
    try {
      const status = readFileSync(`/proc/${pid}/status`, "utf8");
      return /^State:\s+[ZX]/mu.test(status);
    } catch {
      return true;
    }
  });
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await turn();
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
