;; A module of ABI v1 that grows its memory by 1 MiB at a time. Like most allocators, it aborts when
;; that fails.
(module
  (memory (export "memory") 16)
  (func (export "wasmfn_alloc") (param i32) (result i32)
    (i32.const 1024))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (loop $grow
      (br_if $grow (i32.ne (memory.grow (i32.const 16)) (i32.const -1))))
    (unreachable)))
