import { readFile } from "node:fs/promises";

import {
  componentEmbed,
  componentNew,
  parse,
} from "@bytecodealliance/jco-transpile/wasm-tools";

/** The size of the body that `post` sends and `read` expects, which is the maximum allowed. */
export const BODY_BYTES = 4 * 1024 * 1024;

const FILLER_BYTES = 8_000_000;

/** Operations for a component's body, as WebAssembly text. */
export const steps = {
  /** Keeps a `fields` with a value of 120 KB. */
  holdFields: "(drop (call $large-fields))",
  /** Creates such a `fields` and drops it. */
  dropFields: "(call $drop-fields (call $large-fields))",
  /** Keeps a request with a method of 8 MB. */
  holdMethod: `(drop (call $set-method (call $request) (i32.const 9) (global.get $filler) (i32.const ${FILLER_BYTES})))`,
  /** Keeps a request with an authority of 60 KB. */
  holdAuthority:
    "(drop (call $set-authority (call $request) (i32.const 1) (global.get $filler) (i32.const 60000)))",
  /** Writes 2 MiB to a request that it never sends. WASI 0.2 only. */
  holdUnsentBody: "(call $hold-unsent-body)",
  /** Sends a POST, writes its body and never finishes it. */
  startPost: "(call $start-post)",
  /** Sends a POST and keeps the response. If it is refused, the run returns that error. */
  post: "(call $post)",
  /** Like `post`, but sends a GET. */
  get: "(call $get)",
  /** Reads the body of the last response. */
  read: `(call $read (i32.const ${BODY_BYTES}))`,
  /** Grows its memory to the limit. */
  fillMemory:
    "(loop $grow (br_if $grow (i32.ne (memory.grow (i32.const 1)) (i32.const -1))))",
  /** Sets the response to one unknown field of 4 MB. */
  respondLarge: `(i64.store (i32.sub (global.get $filler) (i32.const 8)) (i64.const 0x01f49280_06a2_0000))
    (i32.store (i32.const 36) (i32.sub (global.get $filler) (i32.const 6)))
    (i32.store (i32.const 40) (i32.const 4000006))`,
} as const;

/** Unrolls the steps, so that no loop adds an epoch check. */
export function repeat(count: number, ...body: readonly string[]): string {
  return body.join("\n").repeat(count);
}

/**
 * A component with 9 MiB of memory that performs `body` and returns an empty response. Its requests
 * go to `http://<authority>/`.
 */
export async function httpComponent(
  wasi: "p2" | "p3",
  body: string,
  authority = "api.example.com",
): Promise<Uint8Array> {
  const source = (extension: string) =>
    readFile(
      new URL(`./guests/http-${wasi}.${extension}`, import.meta.url),
      "utf8",
    );
  const binary = await parse(`(module
    ${await source("wat")}
    (memory (export "memory") 144)
    (global $filler i32 (i32.const 0x100000))
    (data (i32.const 512) "/${authority}")
    (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) (i32.const 65536))
    (func $large-fields (result i32)
      (local $fields i32)
      (call $append (local.tee $fields (call $fields))
        (global.get $filler) (i32.const 1) (global.get $filler) (i32.const 120000) (i32.const 256))
      (local.get $fields))
    (func $set-url (param $request i32)
      (drop (call $set-scheme (local.get $request) (i32.const 1) (i32.const 0) (i32.const 0) (i32.const 0)))
      (drop (call $set-authority (local.get $request) (i32.const 1) (i32.const 513) (i32.const ${authority.length})))
      (drop (call $set-path (local.get $request) (i32.const 1) (i32.const 512) (i32.const 1))))
    ;; A result<response, error-code> is at 128. The text of an internal-error becomes the run's error.
    (func $check-response
      (if (i32.load8_u (i32.const 128))
        (then
          (i32.store (i32.const 32) (i32.const 1))
          (i64.store (i32.const 36) (i64.load (i32.const 148))))))
    (func (export "run") (param i32 i32) (result i32)
      (memory.fill (global.get $filler) (i32.const 120) (i32.const ${FILLER_BYTES}))
      ${body}
      (i32.const 32)))`);
  const witSource = await source("wit");
  return await componentNew(
    await componentEmbed({ binary, witSource, world: "guest" }),
  );
}
