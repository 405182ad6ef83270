import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import path from "node:path";

import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import {
  openPresence,
  type Presence,
  type PresenceOptions,
} from "../../../src/admission/signed-manifests/host.js";
import type { ModuleSource } from "../../../src/common/ports.js";
import { sourceParsers } from "../../support/source-parsers.js";
import { recordingLogger } from "../../function/fixtures.js";
import { type Fields, wiki, withdrawn } from "./documents.js";
import { createSigner, keysFile, type Signer } from "./signing.js";
import { tempDir } from "../../support/harness/workspace.js";

const signer = createSigner();
const opened: Presence[] = [];
let dir: string;
let log: ReturnType<typeof recordingLogger>;
let counts: ReadonlyMap<string, number>;

beforeEach(() => {
  dir = tempDir();
  mkdirSync(path.join(dir, "inbox"));
  pin(signer);
  log = recordingLogger();
});
afterEach(() => {
  for (const presence of opened.splice(0)) presence.close();
});

function pin(...signers: Signer[]): void {
  writeFileSync(path.join(dir, "keys.yaml"), keysFile(signers));
}

const at = (name: string) => path.join(dir, "inbox", name);

async function open(options: Partial<PresenceOptions> = {}): Promise<Presence> {
  const presence = await openPresence({
    coordinate: "obin/local/dev",
    reservedAliases: ["codefly"],
    keysFile: path.join(dir, "keys.yaml"),
    inboxDir: path.join(dir, "inbox"),
    stateDir: path.join(dir, "state"),
    writes: true,
    moduleDir: "/modules",
    parsers: sourceParsers,
    logger: log.logger,
    onStates: (states) => (counts = states),
    ...options,
  });
  opened.push(presence);
  return presence;
}

const declaring = (address: string, fields: Fields = {}) => ({
  ...wiki,
  endpoints: [{ name: "run", service: "backend", api: "wasm", address }],
  ...fields,
});
const greeter = declaring("oci://ghcr.io:443/a/greeter");

function oci(text: string): ModuleSource {
  const ref = sourceParsers.parseReference(text);
  if (ref.kind === "error") throw new Error(ref.message);
  return {
    type: "OCI",
    ref: ref.value,
    expectedDigest: null,
    credentials: null,
  };
}
const source = oci("ghcr.io/a/greeter:v1");
const kindOf = (presence: Presence, of = source) => presence.find(of).kind;

describe("admission/signed-manifests/host", () => {
  it("still allows a delivered module after the inbox is removed and after a restart", async () => {
    const first = await open();
    expect(kindOf(first)).toBe("absent");
    writeFileSync(at("greeter"), signer.sign(greeter));
    await first.reload();
    expect(kindOf(first)).toBe("present");

    rmSync(path.join(dir, "inbox"), { recursive: true });
    await first.reload();
    expect(kindOf(first)).toBe("present");
    expect(kindOf(await open())).toBe("present");
  });

  it("accepts a UTF-16 file and records it as UTF-8", async () => {
    const carrier = signer.sign(greeter);
    writeFileSync(at("greeter"), `\uFEFF${carrier}\r\n`, "utf16le");

    expect(kindOf(await open())).toBe("present");

    const [record = ""] = readdirSync(path.join(dir, "state"));
    expect(readFileSync(path.join(dir, "state", record), "utf8")).toBe(
      `${carrier}\r\n`,
    );
  });

  it("polls the inbox within two seconds", async () => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    onTestFinished(() => void vi.useRealTimers());
    const presence = await open();
    writeFileSync(at("greeter"), signer.sign(greeter));

    vi.advanceTimersByTime(2_000);
    // Discards the interval, so that no later poll can find the file.
    vi.useRealTimers();

    await expect.poll(() => kindOf(presence)).toBe("present");
  });

  it("follows the symlink swap of a Kubernetes volume", async () => {
    for (const [version, text] of [
      ["v1", "{}"],
      ["v2", signer.sign(greeter)],
    ] as const) {
      mkdirSync(at(`..${version}`));
      writeFileSync(at(`..${version}/greeter`), text);
    }
    symlinkSync("..v1", at("..data"));
    symlinkSync("..data/greeter", at("greeter"));
    const presence = await open();
    expect(counts.get("refused")).toBe(1);

    symlinkSync("..v2", at("..next"));
    renameSync(at("..next"), at("..data"));
    await presence.reload();

    expect(kindOf(presence)).toBe("present");
    expect(counts.get("refused")).toBe(0);
  });

  it.each([
    ["ghcr.io/a/greeter@sha256:" + "0".repeat(64), "present"],
    ["ghcr.io/a/greeter-other:v1", "absent"],
    ["ghcr.io/a/greeter/sub:v1", "absent"],
  ])(
    "matches only the exact repository: reports %s as %s",
    async (ref, want) => {
      writeFileSync(at("greeter"), signer.sign(greeter));

      expect(kindOf(await open(), oci(ref))).toBe(want);
    },
  );

  it("matches Path and HTTP addresses, but not OCI addresses with a tag or without a scheme", async () => {
    const addresses = [
      "path:sub/../m.wasm",
      "https://example.com:443/m.wasm?a=b",
      "oci://ghcr.io/a/b:v1",
      "ghcr.io/a/c",
    ];
    addresses.forEach((address, i) => {
      const fields = declaring(address, {
        binding: `binding-${i}`,
        alias: `a${i}`,
      });
      writeFileSync(at(`${i}`), signer.sign(fields));
    });
    const presence = await open();
    const url = sourceParsers.parseHttpUrl("https://example.com/m.wasm?c=d");
    if (url.kind === "error") throw new Error(url.message);

    expect(
      kindOf(presence, { type: "Path", path: "m.wasm", manifestPath: null }),
    ).toBe("present");
    expect(
      kindOf(presence, {
        type: "Path",
        path: "/modules/m.wasm",
        manifestPath: null,
      }),
    ).toBe("present");
    expect(
      kindOf(presence, {
        type: "HTTP",
        url: url.value,
        digest: `sha256:${"0".repeat(64)}`,
        manifest: null,
      }),
    ).toBe("present");
    expect(kindOf(presence, oci("ghcr.io/a/b:v1"))).toBe("absent");
    expect(kindOf(presence, oci("ghcr.io/a/c:v1"))).toBe("absent");
  });

  it("lists every binding that declares the same location", async () => {
    writeFileSync(at("a"), signer.sign(greeter));
    const other = { ...greeter, binding: "acme.local.a", alias: "other" };
    writeFileSync(at("b"), signer.sign(other));

    expect((await open()).find(source)).toEqual({
      kind: "ambiguous",
      bindings: ["acme.local.a", "acme.local.wiki"],
    });
  });

  it("refuses only the invalid files, logs each once, and accepts a file once it is fixed", async () => {
    writeFileSync(at("half"), signer.sign(greeter).slice(0, 200));
    writeFileSync(
      at("stranger"),
      createSigner("other").sign({ ...wiki, binding: "other" }),
    );
    writeFileSync(
      at("greeter"),
      signer.sign({ ...greeter, binding: "third", alias: "x" }),
    );
    const presence = await open();
    await presence.reload();

    expect(kindOf(presence)).toBe("present");
    expect(Object.fromEntries(counts)).toEqual({
      live: 1,
      withdrawn: 0,
      untrusted: 0,
      unusable: 0,
      refused: 2,
    });
    const refusals = log.lines.filter(
      ({ message }) => message === "signed module manifest refused",
    );
    expect(refusals.map(({ fields }) => fields["file"]).sort()).toEqual([
      "half",
      "stranger",
    ]);

    writeFileSync(
      at("half"),
      signer.sign({ ...wiki, binding: "fourth", alias: "y" }),
    );
    await presence.reload();
    expect(counts.get("refused")).toBe(1);
  });

  it("applies a withdrawal even when recording fails, and records it later", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    const presence = await open();
    const link = vi.spyOn(fs, "link").mockRejectedValue(new Error("ENOSPC"));
    syncBuiltinESMExports();
    onTestFinished(() => {
      link.mockRestore();
      syncBuiltinESMExports();
    });
    writeFileSync(at("greeter"), signer.sign(withdrawn));
    writeFileSync(
      at("new"),
      signer.sign({
        ...declaring("oci://ghcr.io/a/new"),
        binding: "new",
        alias: "new",
      }),
    );
    await presence.reload();

    expect(kindOf(presence)).toBe("absent");
    expect(kindOf(presence, oci("ghcr.io/a/new:v1"))).toBe("absent");

    link.mockRestore();
    syncBuiltinESMExports();
    await presence.reload();
    expect(kindOf(presence, oci("ghcr.io/a/new:v1"))).toBe("present");
    // The withdrawal is now recorded, so it stays in effect without the inbox.
    expect(kindOf(await open({ inboxDir: null }), source)).toBe("absent");
  });

  it("applies the highest generation, regardless of file order", async () => {
    writeFileSync(at("a"), signer.sign({ ...greeter, generation: 9 }));
    writeFileSync(
      at("b"),
      signer.sign(declaring("oci://ghcr.io/a/old", { generation: 8 })),
    );
    const presence = await open();

    expect(kindOf(presence)).toBe("present");
    expect(kindOf(presence, oci("ghcr.io/a/old:v1"))).toBe("absent");
  });

  it("loads records that another process writes to the same directory", async () => {
    const [one, two] = [await open({ inboxDir: null }), await open()];
    writeFileSync(at("greeter"), signer.sign(greeter));
    await two.reload();
    await one.reload();

    expect(kindOf(one)).toBe("present");
  });

  it("refuses a valid record that was copied to a later generation", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    (await open()).close();
    const record = path.join(dir, "state", "acme.local.wiki");
    cpSync(`${record}@7.signed`, `${record}@8.signed`);

    expect(kindOf(await open())).toBe("absent");
    expect(counts.get("unusable")).toBe(1);
  });

  it("refuses a binding with a corrupt record without falling back to an older generation, and keeps other bindings", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    const other = declaring("oci://ghcr.io/a/other", {
      binding: "other",
      alias: "other",
    });
    writeFileSync(at("other"), signer.sign(other));
    (await open()).close();
    const [record = ""] = readdirSync(path.join(dir, "state")).filter((name) =>
      name.startsWith("acme.local.wiki@"),
    );
    writeFileSync(path.join(dir, "state", "acme.local.wiki@8.signed"), "torn");

    const presence = await open();

    expect(record).toBe("acme.local.wiki@7.signed");
    expect(kindOf(presence)).toBe("absent");
    expect(kindOf(presence, oci("ghcr.io/a/other:v1"))).toBe("present");
    expect(counts.get("unusable")).toBe(1);
    writeFileSync(at("greeter"), signer.sign({ ...greeter, generation: 9 }));
    await presence.reload();
    expect(kindOf(presence)).toBe("absent");
    expect(
      readFileSync(path.join(dir, "state", "acme.local.wiki@8.signed"), "utf8"),
    ).toBe("torn");
  });

  it("distrusts a manifest after key rotation, but still refuses older generations", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    const presence = await open();
    const next = createSigner("next");
    pin(next);
    await presence.reload();
    expect(kindOf(presence)).toBe("absent");
    expect(counts.get("untrusted")).toBe(1);

    writeFileSync(at("greeter"), next.sign({ ...greeter, generation: 6 }));
    await presence.reload();
    expect(kindOf(presence)).toBe("absent");
    writeFileSync(at("greeter"), next.sign({ ...greeter, generation: 8 }));
    await presence.reload();
    expect(kindOf(presence)).toBe("present");
  });

  it("keeps trusting a manifest that is re-signed with the new key", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    const presence = await open();
    const next = createSigner("next");
    writeFileSync(at("greeter"), next.sign(greeter));
    await presence.reload();
    expect(kindOf(presence)).toBe("present");

    pin(next);
    await presence.reload();

    expect(kindOf(presence)).toBe("present");
    expect(kindOf(await open())).toBe("present");
  });

  it("ignores records applied under a different host coordinate", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    (await open()).close();

    expect(kindOf(await open({ coordinate: "obin/prod" }))).toBe("absent");
  });

  it("throws read errors in read-only mode", async () => {
    const openReadOnly = (options: Partial<PresenceOptions>) =>
      open({ writes: false, ...options });

    expect(kindOf(await openReadOnly({}))).toBe("absent");
    await expect(
      openReadOnly({ stateDir: path.join(dir, "keys.yaml") }),
    ).rejects.toThrow("--signed-manifest-state-dir: ENOTDIR");
    await expect(openReadOnly({ inboxDir: "/nowhere" })).rejects.toThrow(
      "--signed-manifest-dir: ENOENT",
    );
  });

  it.each([
    ["an empty list", "[]"],
    ["only comments", "# - id: release\n"],
    [
      "a key that is commented out",
      keysFile([
        { ...signer, publicPem: signer.publicPem.replace(/^/gmu, "# ") },
      ]),
    ],
  ])(
    "keeps the last valid keys, but applies %s on reload and at startup",
    async (_, keys) => {
      writeFileSync(at("greeter"), signer.sign(greeter));
      const presence = await open();

      writeFileSync(path.join(dir, "keys.yaml"), "- id: [");
      await presence.reload();
      expect(kindOf(presence)).toBe("present");
      writeFileSync(path.join(dir, "keys.yaml"), keys);
      await presence.reload();
      expect(kindOf(presence)).toBe("absent");
      expect(kindOf(await open())).toBe("absent");
    },
  );

  it("fails to start when the state directory is not writable", async () => {
    writeFileSync(path.join(dir, "file"), "");

    await expect(open({ stateDir: path.join(dir, "file") })).rejects.toThrow(
      /^--signed-manifest-state-dir ".*" cannot be used, expected a directory in which files can be written and linked/,
    );
  });

  it("does not reread unchanged files", async () => {
    writeFileSync(at("greeter"), signer.sign(greeter));
    writeFileSync(at("rubbish"), "x");
    const presence = await open();
    await presence.reload();
    const opens = vi.spyOn(fs, "open");
    const reads = vi.spyOn(fs, "readFile");
    syncBuiltinESMExports();
    onTestFinished(() => {
      vi.restoreAllMocks();
      syncBuiltinESMExports();
    });

    await presence.reload();

    expect(opens).not.toHaveBeenCalled();
    // Only the small keys file is reread.
    expect(reads).toHaveBeenCalledTimes(1);
  });
});
