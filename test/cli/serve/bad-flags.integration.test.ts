import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { Command, CommanderError } from "commander";
import { describe, expect, it } from "vitest";

import { addServeCommand, type ServeHost } from "../../../src/cli/serve.js";
import { ConfigError } from "../../../src/config/config.js";
import { type Flag, flags } from "../../../src/config/flags.js";
import {
  createSigner,
  keysFile,
} from "../../admission/signed-manifests/signing.js";
import { usePrograms } from "../../support/harness/programs.js";

const SIGNED_MANIFESTS = [
  "host-coordinate",
  "signed-manifest-keys",
  "signed-manifest-dir",
  "signed-manifest-state-dir",
];

const isPath = ({ unit }: Flag) => unit === "file" || unit === "dir";
/** These flags are checked during startup, after parsing, so their tests need the real program. */
const isCheckedLate = (flag: Flag) =>
  isPath(flag) || ["own-repository", "warm-modules"].includes(flag.name);

/**
 * Runs `serve` in this process and expects a flag parsing error. The fake `ServeHost` has only
 * `env`, so startup cannot continue past parsing.
 */
async function expectParseError(name: string, args: readonly string[]) {
  const program = new Command()
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
  addServeCommand(program, { env: {} } as ServeHost);

  const thrown: unknown = await program
    .parseAsync(["serve", "--insecure", ...args], { from: "user" })
    .catch((error: unknown) => error);

  expect([ConfigError, CommanderError]).toContain(thrown?.constructor);
  expect(String(thrown)).toContain(`--${name}`);
}

describe("serve: a bad flag value stops startup and names the flag", () => {
  const programs = usePrograms("suite", ["hunter2"]);

  async function expectRefusal(name: string, args: readonly string[]) {
    const { code, stderr } = await programs.startExpectingExit(args);

    expect(code).toBeGreaterThan(0);
    expect(stderr).toContain(`--${name}`);
  }

  /** The other flags that must be valid before `name` is used. */
  function prerequisites(name: string): string[] {
    if (name === "tls-certs-dir") return ["--no-insecure"];
    if (!SIGNED_MANIFESTS.includes(name)) return [];
    const keys = join(programs.dir(), "keys.yaml");
    writeFileSync(keys, keysFile([createSigner()], ["acme"]));
    return [
      "--signed-manifests=enforce",
      "--host-coordinate=acme/prod",
      "--signed-manifest-keys",
      keys,
      "--signed-manifest-dir",
      programs.dir(),
      "--signed-manifest-state-dir",
      join(programs.dir(), "state"),
    ];
  }

  it.each((flags as readonly Flag[]).filter((flag) => !isCheckedLate(flag)))(
    "refuses an invalid value for the $name flag",
    async ({ name }) => {
      await expectParseError(name, [
        ...prerequisites(name),
        `--${name}=Obin//x`,
      ]);
    },
  );

  it.each((flags as readonly Flag[]).filter(isCheckedLate))(
    "refuses a value for the $name flag that parses but fails at startup",
    async (flag) => {
      // No path can exist under a device file.
      const value = isPath(flag) ? "/dev/null/x" : "Obin//x";
      const { name } = flag;

      await expectRefusal(name, [...prerequisites(name), `--${name}=${value}`]);
    },
  );

  it.each([
    ["socks5://me:hunter2@proxy.example:1080", "an unsupported scheme"],
    ["http://me:hunter2/@proxy.example", "a slash in the password"],
    ["http://me:hunter2%zz@proxy.example", "invalid percent-encoding"],
    ["me:hunter2@proxy.example:3128", "no scheme"],
  ])(
    "refuses an --egress-proxy URL with $1, without printing its password",
    async (url) => {
      await expectRefusal("egress-proxy", ["--egress-proxy", url]);
    },
  );

  it("refuses --egress-proxy-dns without a proxy", async () => {
    await expectRefusal("egress-proxy-dns", ["--egress-proxy-dns"]);
  });
});
