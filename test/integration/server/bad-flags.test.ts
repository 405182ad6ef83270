import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { type Flag, flags } from "../../../src/config/flags.js";
import {
  createSigner,
  keysFile,
} from "../../unit/admission/signed-manifests/signing.js";
import { usePrograms } from "../loader/program.js";

const SIGNED_MANIFESTS = [
  "host-coordinate",
  "signed-manifest-keys",
  "signed-manifest-dir",
  "signed-manifest-state-dir",
];

describe("serve: a bad flag value stops startup and names the flag", () => {
  const programs = usePrograms("suite", ["hunter2"]);

  async function expectRefusal(name: string, args: readonly string[]) {
    const { code, stderr } = await programs.startInVain(args);

    expect(code).toBeGreaterThan(0);
    expect(stderr).toContain(`--${name}`);
  }

  /** The flags that have to be valid for `name` to be used at all. */
  function prerequisites(name: string): string[] {
    if (name === "tls-certs-dir") return ["--no-insecure"];
    if (!SIGNED_MANIFESTS.includes(name)) return [];
    const keys = join(programs.dir(), "keys.yaml");
    writeFileSync(keys, keysFile([createSigner()], ["acme"]));
    return [
      ...["--signed-manifests=enforce", "--host-coordinate=acme/prod"],
      ...[
        "--signed-manifest-keys",
        keys,
        "--signed-manifest-dir",
        programs.dir(),
      ],
      ...["--signed-manifest-state-dir", join(programs.dir(), "state")],
    ];
  }

  it.each(flags as readonly Flag[])("--$name", async ({ name, unit }) => {
    // Nothing can exist below a device file.
    const value = unit === "file" || unit === "dir" ? "/dev/null/x" : "Obin//x";

    await expectRefusal(name, [...prerequisites(name), `--${name}=${value}`]);
  });

  it.each([
    "socks5://me:hunter2@proxy.example:1080",
    "http://me:hunter2/@proxy.example",
    "http://me:hunter2%zz@proxy.example",
    "me:hunter2@proxy.example:3128",
  ])("--egress-proxy, without printing its password (%#)", async (url) => {
    await expectRefusal("egress-proxy", ["--egress-proxy", url]);
  });

  it("--egress-proxy-dns without a proxy", async () => {
    await expectRefusal("egress-proxy-dns", ["--egress-proxy-dns"]);
  });
});
