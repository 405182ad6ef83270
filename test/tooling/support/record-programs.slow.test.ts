import {
  execFile,
  execFileSync,
  fork,
  spawn,
  spawnSync,
  type ChildProcess,
} from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  openSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { beforeAll, describe, expect, it } from "vitest";

import { OUTPUT_DIR_VARIABLE } from "../../support/output/suite-output.js";
import { tempDir } from "../../support/harness/workspace.js";

const RECORD_PROGRAMS = new URL(
  "../../support/output/record-programs.ts",
  import.meta.url,
).href;

/** Writes its argument to stdout in one chunk, and to stderr in two. */
const PRINTER = `
const [, word] = process.argv;
process.stdout.write("out " + word + "\\n");
process.stderr.write("err ");
setTimeout(() => process.stderr.write(word + " " + word), 20);
`;

let dir: string;
beforeAll(() => {
  dir = tempDir();
});

const printerArgs = (word: string) => ["--eval", PRINTER, word];

/** The expected lines. The two chunks of stderr form one line. */
const linesOf = (word: string) => [`err ${word} ${word}`, `out ${word}`];

/** A process's recorded lines that contain `word`, sorted. */
function recordedLines(word: string, pid = process.pid): string[] {
  const file = join(process.env[OUTPUT_DIR_VARIABLE] ?? "", `${pid}.process`);
  const lines = readFileSync(file, "utf8").split("\n");
  return lines.filter((line) => line.includes(word)).sort();
}

async function ended(child: ChildProcess): Promise<void> {
  await once(child, "close");
}

describe("support/record-programs", () => {
  it.each([
    { name: "default stdio", stdio: undefined },
    { name: "pipes", stdio: "pipe" },
    { name: "ignored stdio", stdio: "ignore" },
    { name: "mixed stdio", stdio: ["ignore", "ignore", "pipe"] },
    { name: "null stdio entries", stdio: [null, null, null] },
  ] as const)(
    "records a child's output when it is spawned with $name",
    async (row) => {
      const word = `async-${row.name.replaceAll(" ", "-")}`;
      const child = spawn(process.execPath, printerArgs(word), {
        stdio: row.stdio as "pipe",
      });
      // Drain the pipes, as a caller would.
      for (const stream of [child.stdout, child.stderr])
        (stream as typeof stream | null)?.resume();

      await ended(child);

      expect(recordedLines(word)).toEqual(linesOf(word));
    },
  );

  it.each([
    { name: "inherit", stdio: "inherit" },
    { name: "descriptor numbers", stdio: [0, 1, 2] },
  ])(
    "records and forwards a child's output when stdio is set to $name",
    async ({ name, stdio }) => {
      const word = `inherited-${name.replaceAll(" ", "-")}`;
      const program = `
        import "${RECORD_PROGRAMS}";
        import { spawn } from "node:child_process";
        spawn(process.execPath, ${JSON.stringify(printerArgs(word))}, { stdio: ${JSON.stringify(stdio)} });
      `;
      const running = promisify(execFile)(process.execPath, [
        "--import",
        "tsx",
        "--input-type=module",
        "--eval",
        program,
      ]);

      const { stdout, stderr } = await running;

      expect(stdout).toBe(`out ${word}\n`);
      expect(stderr).toBe(`err ${word} ${word}`);
      expect(recordedLines(word, running.child.pid)).toEqual(linesOf(word));
    },
  );

  it("does not change what the caller reads", async () => {
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      printerArgs("read-ü"),
    );

    expect(stdout).toBe("out read-ü\n");
    expect(stderr).toBe("err read-ü read-ü");
    expect(recordedLines("read-ü")).toEqual(linesOf("read-ü"));
  });

  it("records the output of spawnSync and fork", async () => {
    writeFileSync(
      join(dir, "forked.cjs"),
      PRINTER.replace("[, word]", "[,,word]"),
    );

    spawnSync(process.execPath, printerArgs("waited"), { encoding: "utf8" });
    await ended(fork(join(dir, "forked.cjs"), ["forked"], { silent: true }));

    expect(recordedLines("waited")).toEqual(linesOf("waited"));
    expect(recordedLines("forked")).toEqual(linesOf("forked"));
  });

  it("records a program that a shell starts", async () => {
    const child = spawn("/bin/sh", [
      "-c",
      'exec "$0" "$@"',
      process.execPath,
      ...printerArgs("behind"),
    ]);

    await ended(child);

    expect(recordedLines("behind")).toEqual(linesOf("behind"));
  });

  it.each(["docker-registry", "docker-credential-x"])(
    "does not record the third-party program %s",
    async (name) => {
      const file = join(dir, name);
      writeFileSync(file, `#!/bin/sh\necho ${name}-says-so\n`);
      chmodSync(file, 0o700);
      const log = openSync(join(dir, "log"), "a");

      await ended(spawn(file));
      await ended(spawn(file, { stdio: ["ignore", log, "ignore"] }));
      spawnSync(file, { stdio: "ignore" });

      expect(recordedLines(`${name}-says-so`)).toEqual([]);
    },
  );

  it("refuses to start Node if its output cannot be recorded", () => {
    const log = openSync(join(dir, "log"), "a");
    const node = join(dir, "node");
    symlinkSync(process.execPath, node);
    const refused = /would not be searched for secrets/;

    for (const program of [process.execPath, node]) {
      expect(() => spawn(program, { stdio: ["ignore", log, log] })).toThrow(
        refused,
      );
      expect(() => spawnSync(program, ["-v"], { stdio: "ignore" })).toThrow(
        refused,
      );
      expect(() => execFileSync(program, ["-v"])).toThrow(refused);
    }
    expect(execFileSync("echo", ["fine"], { encoding: "utf8" })).toBe("fine\n");
  });

  it("preserves ENOENT for a missing program", async () => {
    const missing = join(dir, "missing");

    const [error] = (await once(spawn(missing), "error")) as [
      NodeJS.ErrnoException,
    ];

    expect(error.code).toBe("ENOENT");
    expect(spawnSync(missing).error).toMatchObject({ code: "ENOENT" });
  });
});
