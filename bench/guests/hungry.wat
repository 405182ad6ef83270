;; Fills all the memory that it can get, holds it for 200 ms, and returns the empty response.
(module
  (import "wasi_snapshot_preview1" "poll_oneoff" (func $poll (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 80)
  (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (local $page i32)
    (memory.fill (i32.const 1024) (i32.const 1) (i32.const 5_000_000))
    (block $full
      (loop $grow
        (local.set $page (memory.grow (i32.const 16)))
        (br_if $full (i32.eq (local.get $page) (i32.const -1)))
        (memory.fill (i32.shl (local.get $page) (i32.const 16)) (i32.const 1) (i32.const 0x100000))
        (br $grow)))
    (i32.store (i32.const 272) (i32.const 1))
    (i64.store (i32.const 280) (i64.const 200_000_000))
    (drop (call $poll (i32.const 256) (i32.const 512) (i32.const 1) (i32.const 32)))
    (i64.const 0)))
