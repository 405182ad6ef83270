;; A module of ABI v1 that never returns.
(module
  (memory (export "memory") 16)
  (func (export "wasmfn_alloc") (param i32) (result i32)
    (i32.const 1024))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (loop $forever (br $forever))
    (unreachable)))
