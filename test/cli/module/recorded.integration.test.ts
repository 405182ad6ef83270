import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import { tempDir } from "../../support/harness/workspace.js";
import { runInProcess } from "../../support/harness/in-process.js";
import { CLI, shell } from "../../support/harness/command.js";

const GREETER = {
  kind: "RecordedRequest",
  version: 1,
  time: "2026-12-24T10:11:12.345Z",
  resource: "XBucket/team-a/logs",
  module: {
    location: "ghcr.io/acme/greeter",
    type: "OCI",
    digest: `sha256:${"a".repeat(64)}`,
    artifact: null,
  },
  outcome: "ok",
  leftOut: ["credentials.db"],
  request: { observed: { composite: { resource: { kind: "XBucket" } } } },
};
const OTHER = {
  ...GREETER,
  module: { ...GREETER.module, location: "other.wasm", type: "Path" },
  since: "a later version",
};

describe("cli/module/recorded", () => {
  let dir = "";
  const at = (name: string) => join(dir, name);
  beforeEach(() => {
    dir = tempDir();
  });

  // No home directory, as in the image.
  const run = (...args: string[]) =>
    runInProcess(["module", ...args], { env: { XDG_CACHE_HOME: at("cache") } });

  it("prints recordings from nested directories as JSON Lines, and reads its own output", async () => {
    writeFileSync(at("b.json"), JSON.stringify(OTHER, null, 2));
    mkdirSync(at("a"));
    writeFileSync(at("a/a.json"), JSON.stringify(GREETER, null, 2));
    writeFileSync(at(".tmp-0"), "{");
    const printed = await run("recorded", dir);

    expect(printed).toMatchObject({ code: 0, stderr: "" });
    expect(
      printed.stdout
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line) as unknown),
    ).toEqual([GREETER, OTHER]);

    writeFileSync(at("all.jsonl"), printed.stdout);
    expect(await run("recorded", at("all.jsonl"))).toEqual(printed);
  });

  it("reports each skipped recording with the reason", async () => {
    writeFileSync(at("a.json"), JSON.stringify({ ...GREETER, version: 2 }));
    writeFileSync(at("b.jsonl"), `${JSON.stringify(GREETER)}\n{"kind":\n`);
    const { code, stdout, stderr } = await run("recorded", dir);

    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toEqual(GREETER);
    expect(stderr.split("\n")).toEqual([
      `module recorded: skipped ${at("a.json")}, line 1: version: expected 1, which is all that this version reads, got 2`,
      expect.stringContaining(
        `module recorded: skipped ${at("b.jsonl")}, line 2: expected JSON: `,
      ),
      "",
    ]);
  });

  it("filters by --module, and lists the recorded modules if none matches", async () => {
    writeFileSync(
      at("all.jsonl"),
      [GREETER, OTHER].map((one) => `${JSON.stringify(one)}\n`).join(""),
    );
    const one = await run(
      "recorded",
      dir,
      "--module",
      "ghcr.io/acme/greeter:v1",
    );
    expect(JSON.parse(one.stdout)).toEqual(GREETER);

    expect(await run("recorded", dir, "--module", "greeter")).toEqual({
      code: 2,
      stdout: "",
      stderr:
        'module recorded: --module: no recorded request ran "greeter", expected ghcr.io/acme/greeter, other.wasm\n',
    });
  });

  it("reads an absolute path without a working directory", async () => {
    writeFileSync(at("a.json"), JSON.stringify(GREETER));

    const { code, output } = await shell(
      `rmdir "$PWD" && ${CLI} module recorded ${dir}`,
      tempDir(),
    );

    expect(code, output).toBe(0);
    expect(JSON.parse(output)).toEqual(GREETER);
  });

  it("distinguishes an empty directory from a missing one", async () => {
    expect(await run("recorded", dir)).toEqual({
      code: 0,
      stdout: "",
      stderr: `module recorded: no request is recorded in ${dir} yet\n`,
    });
    expect(await run("recorded", at("none"))).toMatchObject({
      code: 2,
      stdout: "",
      stderr: expect.stringContaining("ENOENT") as string,
    });
  });

  it("replays a recording with `module run --request`, including its resolved config", async () => {
    writeFileSync(at("echo.wasm"), await guest("v1/echo"));
    const input = { configFrom: "spec.config", config: { a: 2 } };
    const request = { ...GREETER.request, input };
    writeFileSync(at("one.json"), JSON.stringify({ ...GREETER, request }));
    const ran = await run(
      "run",
      at("echo.wasm"),
      "--request",
      at("one.json"),
      "--output",
      "json",
    );

    expect(ran.stderr).toBe(
      "module run: the recording has (left out) in place of the redacted secrets in credentials.db\n",
    );
    expect(JSON.parse(ran.stdout)).toMatchObject({
      composite: { kind: "XBucket" },
      context: { config: { a: 2 }, module: { path: "echo.wasm" } },
    });

    writeFileSync(at("new.json"), JSON.stringify({ ...GREETER, version: 2 }));
    expect(
      await run("run", at("echo.wasm"), "--request", at("new.json")),
    ).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /^module run: --request: .*new\.json: version: .* got 2\n$/u,
      ),
    });
  });
});
