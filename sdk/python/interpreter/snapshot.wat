;; A shared library that componentize-py links into the interpreter. Only the builder calls it.
;;
;; It imports the function, and writes the resulting memory to /0/memory. Nothing else needs saving:
;; between calls, the globals and the function table have the values that componentize-py stored.
(module
  (@dylink.0
    (mem-info (memory 80 0))
    (needed "libc.so" "libpython3.15.so"))

  (import "env" "memory" (memory 1))
  (import "env" "__memory_base" (global $data i32))
  (import "env" "PyGILState_Ensure" (func $acquire_gil (result i32)))
  (import "env" "PyGILState_Release" (func $release_gil (param i32)))
  (import "env" "PyRun_SimpleStringFlags" (func $run_python (param i32 i32) (result i32)))
  (import "env" "__wasilibc_reset_preopens" (func $reset_preopens))
  (import "env" "fclose" (func $fclose (param i32) (result i32)))
  (import "env" "fopen" (func $fopen (param i32 i32) (result i32)))
  (import "env" "fwrite" (func $fwrite (param i32 i32 i32 i32) (result i32)))

  (data (global.get $data)
    "w\00"                                                 ;; at offset 0
    "/0/memory\00"                                         ;; at offset 2
    "__import__('wasmfn_interpreter').load()\00")          ;; at offset 12

  ;; Returns whether it succeeded. Python prints its own errors.
  (func (export "snapshot") (result i32)
    (if (result i32) (call $load)
      (then
        ;; As componentize-py does, forget the handles of the build's files and streams.
        (call $reset_preopens)
        (call $write_memory))
      (else (i32.const 0))))

  (func $load (result i32)
    (local $gil i32)
    (local $status i32)
    (local.set $gil (call $acquire_gil))
    (local.set $status (call $run_python (i32.add (global.get $data) (i32.const 12)) (i32.const 0)))
    (call $release_gil (local.get $gil))
    (i32.eqz (local.get $status)))

  ;; Writes a copy, because opening the file stores new handles in the original.
  (func $write_memory (result i32)
    (local $size i32)
    (local $file i32)
    (local.set $size (i32.mul (memory.size) (i32.const 65536)))
    (if (i32.eq (memory.grow (memory.size)) (i32.const -1))
      (then (return (i32.const 0))))
    (memory.copy (local.get $size) (i32.const 0) (local.get $size))
    (local.set $file (call $fopen (i32.add (global.get $data) (i32.const 2)) (global.get $data)))
    (if (i32.eqz (local.get $file))
      (then (return (i32.const 0))))
    (i32.and
      (call $fwrite (local.get $size) (local.get $size) (i32.const 1) (local.get $file))
      (i32.eqz (call $fclose (local.get $file))))))
