;; Operations on wasi:http of WASI 0.2. ../http-guests.ts adds the memory, `run` and the steps.
(import "wasi:http/types@0.2.0" "[constructor]fields" (func $fields (result i32)))
(import "wasi:http/types@0.2.0" "[method]fields.append"
  (func $append (param i32 i32 i32 i32 i32 i32)))
(import "wasi:http/types@0.2.0" "[resource-drop]fields" (func $drop-fields (param i32)))
(import "wasi:http/types@0.2.0" "[constructor]outgoing-request"
  (func $new-request (param i32) (result i32)))
(import "wasi:http/types@0.2.0" "[method]outgoing-request.set-method"
  (func $set-method (param i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.2.0" "[method]outgoing-request.set-scheme"
  (func $set-scheme (param i32 i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.2.0" "[method]outgoing-request.set-authority"
  (func $set-authority (param i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.2.0" "[method]outgoing-request.set-path-with-query"
  (func $set-path (param i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.2.0" "[method]outgoing-request.body" (func $body (param i32 i32)))
(import "wasi:http/types@0.2.0" "[method]outgoing-body.write" (func $body-stream (param i32 i32)))
(import "wasi:http/types@0.2.0" "[static]outgoing-body.finish"
  (func $finish (param i32 i32 i32 i32)))
(import "wasi:http/types@0.2.0" "[method]future-incoming-response.subscribe"
  (func $subscribe-response (param i32) (result i32)))
(import "wasi:http/types@0.2.0" "[method]future-incoming-response.get"
  (func $get-response (param i32 i32)))
(import "wasi:http/types@0.2.0" "[method]incoming-response.consume" (func $consume (param i32 i32)))
(import "wasi:http/types@0.2.0" "[method]incoming-body.stream"
  (func $response-stream (param i32 i32)))
(import "wasi:http/outgoing-handler@0.2.0" "handle" (func $handle (param i32 i32 i32 i32)))
(import "wasi:io/poll@0.2.0" "[method]pollable.block" (func $block (param i32)))
(import "wasi:io/poll@0.2.0" "[resource-drop]pollable" (func $drop-pollable (param i32)))
(import "wasi:io/streams@0.2.0" "[method]output-stream.subscribe"
  (func $subscribe-stream (param i32) (result i32)))
(import "wasi:io/streams@0.2.0" "[method]output-stream.write" (func $write (param i32 i32 i32 i32)))
(import "wasi:io/streams@0.2.0" "[resource-drop]output-stream" (func $drop-stream (param i32)))
(import "wasi:io/streams@0.2.0" "[method]input-stream.blocking-read"
  (func $read-stream (param i32 i64 i32)))

(global $outgoing (mut i32) (i32.const 0))
(global $stream (mut i32) (i32.const 0))
(global $future (mut i32) (i32.const 0))

(func $request (result i32) (call $new-request (call $fields)))

(func $wait (param $pollable i32)
  (call $block (local.get $pollable))
  (call $drop-pollable (local.get $pollable)))

(func $send (param $request i32)
  (call $set-url (local.get $request))
  (call $handle (local.get $request) (i32.const 0) (i32.const 0) (i32.const 256))
  (global.set $future (i32.load (i32.const 264))))

;; Leaves the result in the layout that $check-response reads.
(func $receive
  (call $wait (call $subscribe-response (global.get $future)))
  (call $get-response (global.get $future) (i32.const 112))
  (call $check-response))

(func $get
  (call $send (call $request))
  (call $receive))

(func $open-body (result i32)
  (local $request i32)
  (local.set $request (call $request))
  (drop (call $set-method (local.get $request) (i32.const 2) (i32.const 0) (i32.const 0)))
  (call $body (local.get $request) (i32.const 256))
  (global.set $outgoing (i32.load (i32.const 260)))
  (call $body-stream (global.get $outgoing) (i32.const 256))
  (global.set $stream (i32.load (i32.const 260)))
  (local.get $request))

(func $write-chunks (param $count i32) (param $size i32)
  (loop $next
    (call $wait (call $subscribe-stream (global.get $stream)))
    (call $write (global.get $stream) (global.get $filler) (local.get $size) (i32.const 256))
    (if (i32.load8_u (i32.const 256)) (then (unreachable)))
    (br_if $next (local.tee $count (i32.sub (local.get $count) (i32.const 1))))))

(func $hold-unsent-body
  (drop (call $open-body))
  (call $write-chunks (i32.const 2) (i32.const 0x100000)))

;; Small chunks: how many are still queued when it moves on depends on scheduling.
(func $start-post
  (call $send (call $open-body))
  (call $write-chunks (i32.const 64) (i32.const 0x10000)))

(func $post
  (call $send (call $open-body))
  (call $write-chunks (i32.const 4) (i32.const 0x100000))
  (call $drop-stream (global.get $stream))
  (call $finish (global.get $outgoing) (i32.const 0) (i32.const 0) (i32.const 256))
  (call $receive))

;; Reads the body of the last response to its end, and drops no handle.
(func $read (param $expected i32)
  (local $stream i32)
  (call $consume (i32.load (i32.const 136)) (i32.const 256))
  (call $response-stream (i32.load (i32.const 260)) (i32.const 256))
  (local.set $stream (i32.load (i32.const 260)))
  (loop $next
    (call $read-stream (local.get $stream) (i64.const 65536) (i32.const 256))
    (if (i32.eqz (i32.load8_u (i32.const 256)))
      (then
        (local.set $expected (i32.sub (local.get $expected) (i32.load (i32.const 264))))
        (br $next))))
  (if (local.get $expected) (then (unreachable))))
