import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { parse } from "@bytecodealliance/jco-transpile/wasm-tools";

/** A module in the module directory. */
export interface Guest {
  readonly name: string;
  /** File name under the module directory. */
  readonly path: string;
  readonly sizeBytes: number;
}

/** The modules of one benchmark run. */
export interface Guests {
  /** An ABI v1 module that returns the request's desired state. */
  readonly echo: Guest;
  /** The same module as an ABI v2 component. */
  readonly echoComponent: Guest;
  /** Never returns. */
  readonly spin: Guest;
  /** Sends an HTTP request. */
  readonly httpRequest: Guest;
}

/** Assembles the guests into `moduleDir`. */
export async function prepareGuests(moduleDir: string): Promise<Guests> {
  return {
    echo: await assemble(moduleDir, "echo"),
    echoComponent: await assemble(moduleDir, "echo-component"),
    spin: await assemble(moduleDir, "spin"),
    httpRequest: await assemble(moduleDir, "http-request"),
  };
}

/** Compiles `guests/<name>.wat` to `<name>.wasm` in `moduleDir`. */
export async function assemble(
  moduleDir: string,
  name: string,
): Promise<Guest> {
  const text = await readFile(
    new URL(`./guests/${name}.wat`, import.meta.url),
    "utf8",
  );
  return write(moduleDir, name, await parse(text));
}

/** Writes `count` copies of a module with distinct digests. */
export async function variants(
  moduleDir: string,
  guest: Guest,
  count: number,
): Promise<Guest[]> {
  const bytes = await readFile(join(moduleDir, guest.path));
  return Promise.all(
    Array.from({ length: count }, (_, index) => {
      const name = `${guest.name}-${index}`;
      return write(
        moduleDir,
        name,
        Buffer.concat([bytes, customSection(name)]),
      );
    }),
  );
}

async function write(
  moduleDir: string,
  name: string,
  bytes: Uint8Array,
): Promise<Guest> {
  const path = `${name}.wasm`;
  await writeFile(join(moduleDir, path), bytes);
  return { name, path, sizeBytes: bytes.length };
}

/** Encodes an empty custom section. `name` must be shorter than 127 bytes. */
export function customSection(name: string): Uint8Array {
  const text = Buffer.from(name, "utf8");
  return Buffer.from([0, text.length + 1, text.length, ...text]);
}
