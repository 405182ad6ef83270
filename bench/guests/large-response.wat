;; Returns a response with one unknown field of 2,000,000 bytes.
(module
  (memory (export "memory") 32)
  (data (i32.const 65536) "\a2\06\80\89\7a")
  (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (i64.or (i64.shl (i64.const 65536) (i64.const 32)) (i64.const 2_000_005))))
