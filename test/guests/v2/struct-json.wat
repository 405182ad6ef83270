;; Converts the request after its first byte: "t" to JSON, "f" from JSON, "l" to JSON in an endless loop.
;; The response is one unknown field: number 14 with the result, or number 15 with the error.
(module
  (import "$root" "struct-to-json" (func $to (param i32 i32 i32)))
  (import "$root" "struct-from-json" (func $from (param i32 i32 i32)))
  (memory (export "memory") 1)
  (global $heap (mut i32) (i32.const 1024))
  ;; Leaves room for a field header before each allocation.
  (func (export "cabi_realloc") (param i32 i32 i32) (param $size i32) (result i32)
    (local $ptr i32)
    (local $missing i32)
    (local.set $ptr (i32.add (global.get $heap) (i32.const 8)))
    (global.set $heap (i32.add (local.get $ptr) (local.get $size)))
    (local.set $missing
      (i32.sub (i32.add (i32.shr_u (global.get $heap) (i32.const 16)) (i32.const 1)) (memory.size)))
    (if (i32.gt_s (local.get $missing) (i32.const 0))
      (then (if (i32.lt_s (memory.grow (local.get $missing)) (i32.const 0)) (then (unreachable)))))
    (local.get $ptr))
  (func (export "run") (param $ptr i32) (param $len i32) (result i32)
    (local $op i32)
    (local $heap i32)
    (local.set $op (i32.load8_u (local.get $ptr)))
    (local.set $ptr (i32.add (local.get $ptr) (i32.const 1)))
    (local.set $len (i32.sub (local.get $len) (i32.const 1)))
    (local.set $heap (global.get $heap))
    (if (i32.eq (local.get $op) (i32.const 102))
      (then (call $from (local.get $ptr) (local.get $len) (i32.const 64)))
      (else
        (loop $again
          (global.set $heap (local.get $heap))
          (call $to (local.get $ptr) (local.get $len) (i32.const 64))
          (br_if $again (i32.eq (local.get $op) (i32.const 108))))))
    (local.set $ptr (i32.sub (i32.load (i32.const 68)) (i32.const 5)))
    (local.set $len (i32.load (i32.const 72)))
    (i32.store8 (local.get $ptr) (select (i32.const 0x7a) (i32.const 0x72) (i32.load8_u (i32.const 64))))
    ;; The length, as a varint of four bytes.
    (i32.store8 offset=1 (local.get $ptr) (i32.or (local.get $len) (i32.const 0x80)))
    (i32.store8 offset=2 (local.get $ptr) (i32.or (i32.shr_u (local.get $len) (i32.const 7)) (i32.const 0x80)))
    (i32.store8 offset=3 (local.get $ptr) (i32.or (i32.shr_u (local.get $len) (i32.const 14)) (i32.const 0x80)))
    (i32.store8 offset=4 (local.get $ptr) (i32.shr_u (local.get $len) (i32.const 21)))
    (i32.store (i32.const 36) (local.get $ptr))
    (i32.store (i32.const 40) (i32.add (local.get $len) (i32.const 5)))
    (i32.const 32)))
