;; Writes 60 MiB to a file in /tmp, keeps it for 500 ms, and returns the empty response.
(module
  (import "wasi_snapshot_preview1" "path_open"
    (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "poll_oneoff" (func $poll (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 2)
  (data (i32.const 0) "tmp/file")
  (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (local $written i32)
    ;; Creates the file for writing, below the root directory. Its descriptor is stored at 16.
    (if (call $open (i32.const 3) (i32.const 0) (i32.const 0) (i32.const 8)
          (i32.const 1) (i64.const 64) (i64.const 0) (i32.const 0) (i32.const 16))
      (then (unreachable)))
    ;; The buffer list at 24 has one entry: the first 64 KiB of memory.
    (i32.store (i32.const 28) (i32.const 65536))
    (loop $next
      (if (call $write (i32.load (i32.const 16)) (i32.const 24) (i32.const 1) (i32.const 32))
        (then (unreachable)))
      (local.set $written (i32.add (local.get $written) (i32.load (i32.const 32))))
      (br_if $next (i32.lt_u (local.get $written) (i32.const 0x3c0_0000))))
    (i32.store (i32.const 272) (i32.const 1))
    (i64.store (i32.const 280) (i64.const 500_000_000))
    (drop (call $poll (i32.const 256) (i32.const 512) (i32.const 1) (i32.const 32)))
    (i64.const 0)))
