import { execFileSync } from "node:child_process";
import {
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it, onTestFinished } from "vitest";

import { AdmissionError } from "../../../src/admission/index.js";
import { openOperatorPolicy } from "../../../src/admission/policy/operator-policy.js";
import { operatorPolicyWarnings } from "../../../src/admission/policy/warnings.js";
import { recordingLogger } from "../../function/fixtures.js";
import { compiledPolicy, fakePolicyEngine } from "./fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";

let file: string;
beforeEach(() => {
  const dir = tempDir();
  file = join(dir, "policy.cedar");
});

/** Runs between the first read of the file and the start of the watch. */
let whenWatched: () => void = () => undefined;

/** Opens the policy file with a fake watcher. */
async function follow(engine = fakePolicyEngine(), retryAfterMs = 60_000) {
  const { logger, lines } = recordingLogger();
  const reloads: string[] = [];
  let changed: (() => void) | undefined;
  const policy = await openOperatorPolicy({
    file,
    engine,
    watch(watched, listener) {
      expect(watched).toBe(file);
      whenWatched();
      changed = listener;
      return () => (changed = undefined);
    },
    onReload: (result) => reloads.push(result),
    logger,
    retryAfterMs,
  });
  return {
    policy,
    engine,
    lines,
    reloads,
    text: () => policy.current().text,
    change: () => changed?.(),
    watched: () => changed !== undefined,
  };
}

describe("admission/policy/operator-policy", () => {
  it("compiles the file at startup", async () => {
    writeFileSync(file, "permit (1);");

    const { text, lines, reloads } = await follow();

    expect(text()).toBe("permit (1);");
    expect(lines).toEqual([]);
    expect(reloads).toEqual([]);
  });

  const REQUIRE = "requireSignature" as const;
  const TRUST = "trustSigner" as const;
  it.each([
    {
      name: "does not warn when --cosign-key is set and the policy has no requireSignature rule",
      scoped: [],
      signatureFlags: { hasKey: true, hasTrustedRoot: false },
      want: [],
    },
    {
      name: "warns when --cosign-trusted-root is set and the policy has no trustSigner rule",
      scoped: [REQUIRE],
      signatureFlags: { hasKey: true, hasTrustedRoot: true },
      want: [
        "it has no rule for trustSigner: no keyless signature is trusted, despite --cosign-trusted-root",
      ],
    },
    {
      name: "warns when the policy has a trustSigner rule and --cosign-trusted-root is not set",
      scoped: [REQUIRE, TRUST],
      signatureFlags: { hasKey: true, hasTrustedRoot: false },
      want: [
        "it has a rule for trustSigner, but the runtime has no --cosign-trusted-root: no keyless signature can be verified",
      ],
    },
    {
      name: "does not warn when --cosign-trusted-root is set and the policy has both signature rules",
      scoped: [REQUIRE, TRUST],
      signatureFlags: { hasKey: false, hasTrustedRoot: true },
      want: [],
    },
  ])("$name", ({ scoped, signatureFlags, want }) => {
    const policy = compiledPolicy("permit (1);", scoped);

    expect(operatorPolicyWarnings(policy, signatureFlags)).toEqual(want);
  });

  it.each(["utf8", "utf16le"] as const)(
    "reads a %s file with a byte order mark",
    async (encoding) => {
      writeFileSync(file, "\ufeffpermit (1);", encoding);

      const { text } = await follow();

      expect(text()).toBe("permit (1);");
    },
  );

  it("warns about a policy without rules", async () => {
    writeFileSync(file, "");

    const { lines } = await follow();

    expect(lines).toMatchObject([
      {
        level: "warn",
        message: "operator policy warning",
        fields: { remark: "it has no rule: it permits nothing" },
      },
    ]);
  });

  it.each([
    {
      name: "a missing file",
      prepare: () => undefined,
      want: /^cannot read the operator policy .*: ENOENT/,
    },
    {
      name: "a directory",
      prepare: () => {
        mkdirSync(file);
      },
      want: /^cannot read the operator policy .*: expected a regular file$/,
    },
    {
      name: "a FIFO, without waiting for its writer",
      prepare: () => execFileSync("mkfifo", [file]),
      want: /^cannot read the operator policy .*: expected a regular file$/,
    },
    {
      name: "a file over 1 MiB",
      prepare: () => {
        writeFileSync(file, "/".repeat(1024 * 1024 + 1));
      },
      want: /^cannot read the operator policy .*: expected at most 1048576 bytes, got 1048577$/,
    },
    {
      name: "a file with invalid encoding",
      prepare: () => {
        writeFileSync(file, Uint8Array.of(0xff, 0xfe, 0x70));
      },
      want: /^cannot read the operator policy .*: expected UTF-8 text: it is UTF-16, save it as UTF-8$/,
    },
    {
      name: "a policy that does not compile",
      prepare: () => {
        writeFileSync(file, "broken");
      },
      want: /^cannot compile the operator policy .*: unexpected end of input$/,
    },
  ])("refuses to start with $name", async ({ prepare, want }) => {
    prepare();

    const outcome: unknown = await follow().catch((thrown: unknown) => thrown);

    expect(outcome).toBeInstanceOf(AdmissionError);
    expect((outcome as AdmissionError).code).toBe("operator-policy-invalid");
    expect((outcome as AdmissionError).message).toMatch(want);
  });

  it("reloads a changed file", async () => {
    writeFileSync(file, "one");
    const { policy, text, change, reloads, lines } = await follow();

    writeFileSync(`${file}.new`, "two");
    renameSync(`${file}.new`, file);
    change();
    await policy.reload();

    expect(text()).toBe("two");
    expect(reloads).toEqual(["ok"]);
    expect(lines).toMatchObject([
      { level: "info", message: "operator policy reloaded" },
    ]);
  });

  it("follows the symlink swap of a Kubernetes volume", async () => {
    const volume = `${file}.d`;
    mkdirSync(join(volume, "..1"), { recursive: true });
    mkdirSync(join(volume, "..2"));
    writeFileSync(join(volume, "..1", "policy.cedar"), "one");
    writeFileSync(join(volume, "..2", "policy.cedar"), "two");
    symlinkSync("..1", join(volume, "..data"));
    file = join(volume, "policy.cedar");
    symlinkSync("..data/policy.cedar", file);
    const { policy, text } = await follow();

    symlinkSync("..2", join(volume, "..data_tmp"));
    renameSync(join(volume, "..data_tmp"), join(volume, "..data"));
    await policy.reload();

    expect(text()).toBe("two");
  });

  it.each([
    {
      name: "does not compile",
      change: () => {
        writeFileSync(file, "broken");
      },
    },
    {
      name: "is deleted",
      change: () => {
        rmSync(file);
      },
    },
  ])("keeps the last valid policy when the file $name", async (row) => {
    writeFileSync(file, "one");
    const { policy, text, reloads, lines } = await follow();

    row.change();
    await policy.reload();
    writeFileSync(file, "three");
    await policy.reload();

    expect(reloads).toEqual(["error", "ok"]);
    expect(lines[0]).toMatchObject({
      level: "error",
      message: "cannot reload the operator policy; keeping the last valid one",
    });
    expect(text()).toBe("three");
  });

  it("logs nothing when the file is rewritten with the same content", async () => {
    writeFileSync(file, "one");
    const { policy, reloads, lines } = await follow();

    writeFileSync(file, "one");
    await policy.reload();

    expect([reloads, lines]).toEqual([[], []]);
  });

  it("never lets a slow reload overwrite a newer policy", async () => {
    writeFileSync(file, "one");
    const engine = fakePolicyEngine();
    const { policy, text } = await follow(engine);
    const compile = engine.compile.bind(engine);
    let release: () => void = () => undefined;
    const held = new Promise<void>((resolve) => (release = resolve));
    let arrive: () => void = () => undefined;
    const arrived = new Promise<void>((resolve) => (arrive = resolve));
    engine.compile = async (source) => {
      arrive();
      if (source === "two") await held;
      return await compile(source);
    };

    writeFileSync(file, "two");
    const first = policy.reload();
    await arrived;
    writeFileSync(`${file}.new`, "three");
    renameSync(`${file}.new`, file);
    const second = policy.reload();
    release();
    await Promise.all([first, second]);

    expect(text()).toBe("three");
  });

  it("detects a change made before the watch started", async () => {
    writeFileSync(file, "one");
    whenWatched = () => {
      writeFileSync(file, "two");
    };
    onTestFinished(() => {
      whenWatched = () => undefined;
    });

    const { text, reloads } = await follow();

    expect(text()).toBe("two");
    expect(reloads).toEqual(["ok"]);
  });

  it("retries a reload after a transient failure", async () => {
    writeFileSync(file, "one");
    const engine = fakePolicyEngine();
    const { policy, text, reloads, lines } = await follow(engine, 1);
    const compile = engine.compile.bind(engine);
    let refusals = 2;
    engine.compile = (...args) =>
      refusals-- > 0
        ? Promise.reject(new AdmissionError("policy-unavailable", "too much"))
        : compile(...args);

    writeFileSync(file, "two");
    await policy.reload();

    expect(text()).toBe("one");
    await expect.poll(text).toBe("two");
    expect(reloads).toEqual(["error", "error", "ok"]);
    expect(lines[0]).toMatchObject({ fields: { reason: "too much" } });
  });

  it("logs a successful reload when an invalid file is reverted", async () => {
    writeFileSync(file, "one");
    const { policy, reloads, lines } = await follow();

    writeFileSync(file, "broken");
    await policy.reload();
    writeFileSync(file, "one");
    await policy.reload();

    expect(reloads).toEqual(["error", "ok"]);
    expect(lines.at(-1)).toMatchObject({
      message: "operator policy reloaded",
    });
  });

  it("keeps the last policy when the file becomes empty", async () => {
    writeFileSync(file, "one");
    const { policy, text, reloads, lines } = await follow();

    writeFileSync(file, "");
    await policy.reload();

    expect(text()).toBe("one");
    expect(reloads).toEqual(["error"]);
    expect(lines).toMatchObject([
      {
        level: "error",
        fields: {
          reason: expect.stringContaining("is empty") as string,
        },
      },
    ]);
  });

  it.each([
    ["applies a policy with only comments", "// No grants.\n"],
    [
      "does not apply the opening comment of a file that is being written",
      "// No grants.\ntwo",
    ],
  ])("%s", async (_, complete) => {
    writeFileSync(file, "one");
    const { engine, policy, text, reloads } = await follow();
    const compile = engine.compile.bind(engine);
    engine.compile = (partial) => {
      writeFileSync(file, complete);
      return compile(partial);
    };

    writeFileSync(file, "// No grants.\n");
    await policy.reload();

    expect(text()).toBe(complete);
    expect(reloads).toEqual(["ok"]);
  });

  it("compiles the file for the operator layer", async () => {
    writeFileSync(file, "one");
    const engine = fakePolicyEngine();
    const layers: unknown[] = [];
    const compile = engine.compile.bind(engine);
    engine.compile = (text, layer) => {
      layers.push(layer);
      return compile(text);
    };

    await follow(engine);

    expect(new Set(layers)).toEqual(new Set(["operator"]));
  });

  it("stops watching when closed", async () => {
    writeFileSync(file, "one");
    const { policy, watched } = await follow();

    expect(watched()).toBe(true);
    policy.close();

    expect(watched()).toBe(false);
  });
});
