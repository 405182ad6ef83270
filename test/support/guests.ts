import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { fileURLToPath } from "node:url";

import {
  componentEmbed,
  componentNew,
  parse,
} from "@bytecodealliance/jco-transpile/wasm-tools";

const guestsDir = fileURLToPath(new URL("../guests/", import.meta.url));
const assembled = new Map<string, Promise<Uint8Array>>();

/** Every guest under `test/guests/`, as `folder/name`, sorted. */
export function guestNames(): string[] {
  return readdirSync(guestsDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(".wat"))
    .map((entry) =>
      join(relative(guestsDir, entry.parentPath), basename(entry.name, ".wat")),
    )
    .sort();
}

/**
 * Assembles and caches `test/guests/<name>.wat`. If `<name>.wit` exists, the result is a component
 * with that WIT world.
 */
export function guest(name: string): Promise<Uint8Array> {
  let bytes = assembled.get(name);
  if (bytes === undefined) {
    bytes = assemble(name);
    assembled.set(name, bytes);
  }
  return bytes;
}

/** Assembles the WebAssembly text of a module or component, without validating it. */
export async function assembleText(text: string): Promise<Uint8Array> {
  try {
    return await parse(text);
  } catch (thrown) {
    throw new Error(reason(thrown), { cause: thrown });
  }
}

async function assemble(name: string): Promise<Uint8Array> {
  const core = source(`${name}.wat`);
  if (!existsSync(join(guestsDir, `${name}.wit`))) {
    return await assembleText(core);
  }
  try {
    return await wrapText(core, source(`${name}.wit`));
  } catch (thrown) {
    throw new Error(`${name}: ${reason(thrown)}`, { cause: thrown });
  }
}

/**
 * Wraps the text of a core module in a component with the WIT world `guest`, as `wit-component`
 * does.
 */
export async function wrapText(
  core: string,
  witSource: string,
): Promise<Uint8Array> {
  const binary = await assembleText(core);
  const embedded = await componentEmbed({ binary, witSource, world: "guest" });
  return await componentNew(embedded);
}

function source(file: string): string {
  return readFileSync(join(guestsDir, file), "utf8");
}

/** The tools throw plain objects with the message in `payload`. */
function reason(thrown: unknown): string {
  if (thrown instanceof Error && !("payload" in thrown)) return thrown.message;
  const { payload } = thrown as { payload?: unknown };
  return typeof payload === "string" ? payload : JSON.stringify(thrown);
}
