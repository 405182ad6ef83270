/**
 * The modules of the series. Unlike `guests/relay.wat`, they contain their response, so a small
 * request gets a large response, and the limit on request memory does not hold the calls back.
 */
import { assembleText } from "../../../test/support/guests.js";
import { encodeResponse, RESULTS } from "../request.js";
import { objectOf, type Tree, treeOf } from "../tree.js";

/**
 * A module replaces this text in its response with the request's tag, which has the same length.
 * Names that differ between calls keep Cedar's decisions from being cached.
 */
export const TAG = "@@@@";

export interface ModuleParts {
  /** The fields of the response, besides its result. */
  readonly response?: Readonly<Record<string, Tree>>;
  /** One line of output. */
  readonly logs?: string;
  /** Further declarations, as WebAssembly text. */
  readonly declarations?: string;
}

const PAGE_BYTES = 65_536;
const LINE_AT = 16;
const RESPONSE_AT = 1_024;
/** The tag follows the headers of the request's `meta` and of its own field. */
const TAG_OFFSET = 4;

export function fixedModule(parts: ModuleParts = {}): Promise<Uint8Array> {
  const { logs = "composing the app", declarations = "" } = parts;
  const line = Buffer.from(`${logs}\n`);
  const response = Buffer.concat(
    encodeResponse(objectOf({ results: treeOf(RESULTS), ...parts.response })),
  );
  const responseEnd = RESPONSE_AT + response.length;
  const pages = Math.ceil((responseEnd + TAG.length) / PAGE_BYTES);
  return assembleText(`(module
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") ${pages})
    ${data(LINE_AT, line)}
    ${data(RESPONSE_AT, response)}

    (func (export "wasmfn_alloc") (param $size i32) (result i32)
      (drop (memory.grow (i32.add (i32.shr_u (local.get $size) (i32.const 16)) (i32.const 1))))
      (i32.const ${pages * PAGE_BYTES}))

    (func (export "wasmfn_run") (param $request i32) (param i32) (result i64)
      (local $at i32)
      ;; An iovec for the line.
      (i32.store (i32.const 0) (i32.const ${LINE_AT}))
      (i32.store (i32.const 4) (i32.const ${line.length}))
      (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))

      (local.set $at (i32.const ${RESPONSE_AT}))
      (loop $next
        (if (i32.eq (i32.load (local.get $at)) (i32.const ${Buffer.from(TAG).readInt32LE()}))
          (then (i32.store (local.get $at) (i32.load offset=${TAG_OFFSET} (local.get $request)))))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br_if $next (i32.lt_u (local.get $at) (i32.const ${responseEnd}))))
      (i64.const ${(BigInt(RESPONSE_AT) << 32n) | BigInt(response.length)}))

    ${declarations})`);
}

let plain: Promise<Uint8Array> | undefined;

/** The module without any further parts. */
export function plainModule(): Promise<Uint8Array> {
  return (plain ??= fixedModule());
}

function data(address: number, bytes: Buffer): string {
  const escaped = bytes
    .toString("latin1")
    .replace(
      /[^\w @]/gu,
      (byte) => `\\${byte.charCodeAt(0).toString(16).padStart(2, "0")}`,
    );
  return `(data (i32.const ${address}) "${escaped}")`;
}
