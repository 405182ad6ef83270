import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm } from "node:fs/promises";
import path from "node:path";

import { errnoOf, errorText, quoted } from "../../common/errors.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { PresenceError } from "./error.js";

/** The file of one generation of one binding. */
export interface RecordName {
  readonly binding: string;
  readonly generation: bigint;
  /** In the directory of records. */
  readonly file: string;
}

/**
 * What a host has accepted, a file for each binding and generation. None is ever changed: several
 * processes may write here, and the highest generation counts.
 */
export interface Records {
  /** The highest generation of each binding, by the names of the files alone. */
  list(): Promise<ReadonlyMap<string, RecordName>>;
  read(name: RecordName): Promise<Buffer>;
  /** Resolves to false when that generation was recorded already. */
  write(
    binding: string,
    generation: bigint,
    carrier: Uint8Array,
  ): Promise<boolean>;
}

/** No binding has an `@`. */
const namePattern = /^(?<binding>[^@]+)@(?<generation>[1-9][0-9]*)\.signed$/u;

/**
 * Makes the directory where it is missing.
 * @throws PresenceError applied-unusable when nothing can be recorded there
 */
export async function openRecords(dir: string): Promise<Records> {
  const records = recordsIn(dir);
  try {
    await mkdir(dir, { recursive: true, mode: 0o700 });
    await probe(dir);
  } catch (cause) {
    throw new PresenceError(
      "applied-unusable",
      `--signed-manifest-state-dir ${quoted(dir, 4096)} cannot be used, expected a directory in which files can be written and linked: ${errorText(cause)}`,
      { cause },
    );
  }
  return records;
}

/** Records that are only read. */
export function recordsIn(dir: string): Records {
  return {
    async list() {
      const highest = new Map<string, RecordName>();
      for (const file of await readdir(dir)) {
        const groups = namePattern.exec(file)?.groups;
        if (groups === undefined) continue;
        const { binding = "", generation: digits = "" } = groups;
        const generation = BigInt(digits);
        const known = highest.get(binding)?.generation ?? 0n;
        if (generation > known)
          highest.set(binding, { binding, generation, file });
      }
      return highest;
    },
    read: ({ file }) => readFile(path.join(dir, file)),
    async write(binding, generation, carrier) {
      const name = `${binding}@${String(generation)}.signed`;
      return await writeOnce(dir, name, carrier);
    },
  };
}

/** Whole or not at all, and never over what is there. */
async function writeOnce(
  dir: string,
  name: string,
  bytes: Uint8Array,
): Promise<boolean> {
  try {
    return await writeFileAtomic(path.join(dir, name), bytes, {
      exclusive: true,
      fsync: "strict",
    });
  } catch (thrown) {
    if (errnoOf(thrown) === "EEXIST") return false;
    throw thrown;
  }
}

async function probe(dir: string): Promise<void> {
  const name = `.${randomBytes(8).toString("hex")}.probe`;
  await writeOnce(dir, name, new Uint8Array());
  await rm(path.join(dir, name), { force: true });
}
