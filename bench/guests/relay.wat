;; Logs one line, and returns the response that the request carries. That is the content of the first
;; field of the request's `meta`, which the restricted profile forwards too.
(module
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  ;; An iovec for the line that follows it.
  (data (i32.const 0) "\10\00\00\00\12\00\00\00")
  (data (i32.const 16) "composing the app\n")
  (global $at (mut i32) (i32.const 0))

  (func (export "wasmfn_alloc") (param $size i32) (result i32)
    (drop (memory.grow (i32.add (i32.shr_u (local.get $size) (i32.const 16)) (i32.const 1))))
    (i32.const 65536))

  ;; Skips a one-byte tag, and returns the length that follows it.
  (func $enter (result i32)
    (local $length i32) (local $shift i32) (local $byte i32)
    (loop $next
      (global.set $at (i32.add (global.get $at) (i32.const 1)))
      (local.set $byte (i32.load8_u (global.get $at)))
      (local.set $length
        (i32.or (local.get $length)
                (i32.shl (i32.and (local.get $byte) (i32.const 0x7f)) (local.get $shift))))
      (local.set $shift (i32.add (local.get $shift) (i32.const 7)))
      (br_if $next (i32.ge_u (local.get $byte) (i32.const 0x80))))
    (global.set $at (i32.add (global.get $at) (i32.const 1)))
    (local.get $length))

  (func (export "wasmfn_run") (param $request i32) (param i32) (result i64)
    (local $length i32)
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
    (global.set $at (local.get $request))
    (drop (call $enter))
    (local.set $length (call $enter))
    (i64.or (i64.shl (i64.extend_i32_u (global.get $at)) (i64.const 32))
            (i64.extend_i32_u (local.get $length)))))
