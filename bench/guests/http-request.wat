;; ABI v1: sends an HTTP request, and returns an empty response.
(module
  (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
  (memory (export "memory") 1)
  (data (i32.const 16) "{\"url\":\"https://api.example.com/\"}")
  (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 4096))
  (func (export "wasmfn_run") (param i32 i32) (result i64)
    (drop (call $http (i32.const 16) (i32.const 34)))
    (i64.const 0)))
