;; Operations on wasi:http of WASI 0.3. ../http-guests.ts adds the memory, `run` and the steps.
(import "wasi:http/types@0.3.0" "[constructor]fields" (func $fields (result i32)))
(import "wasi:http/types@0.3.0" "[method]fields.append"
  (func $append (param i32 i32 i32 i32 i32 i32)))
(import "wasi:http/types@0.3.0" "[resource-drop]fields" (func $drop-fields (param i32)))
(import "wasi:http/types@0.3.0" "[static]request.new"
  (func $new-request (param i32 i32 i32 i32 i32 i32 i32)))
(import "wasi:http/types@0.3.0" "[stream-new-0][static]request.new" (func $new-stream (result i64)))
(import "wasi:http/types@0.3.0" "[async-lower][stream-write-0][static]request.new"
  (func $write (param i32 i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[async-lower][stream-read-0][static]request.new"
  (func $read-stream (param i32 i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[stream-drop-writable-0][static]request.new"
  (func $drop-stream (param i32)))
(import "wasi:http/types@0.3.0" "[future-new-1][static]request.new"
  (func $new-trailers (result i64)))
(import "wasi:http/types@0.3.0" "[async-lower][future-write-1][static]request.new"
  (func $write-trailers (param i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[future-new-2][static]request.new" (func $new-result (result i64)))
(import "wasi:http/types@0.3.0" "[method]request.set-method"
  (func $set-method (param i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[method]request.set-scheme"
  (func $set-scheme (param i32 i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[method]request.set-authority"
  (func $set-authority (param i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[method]request.set-path-with-query"
  (func $set-path (param i32 i32 i32 i32) (result i32)))
(import "wasi:http/types@0.3.0" "[static]response.consume-body" (func $consume (param i32 i32 i32)))
(import "wasi:http/client@0.3.0" "[async-lower]send" (func $send-async (param i32 i32) (result i32)))
(import "$root" "[waitable-set-new]" (func $new-set (result i32)))
(import "$root" "[waitable-set-drop]" (func $drop-set (param i32)))
(import "$root" "[waitable-join]" (func $join (param i32 i32)))
(import "$root" "[waitable-set-wait]" (func $wait-set (param i32 i32) (result i32)))

(global $stream (mut i32) (i32.const 0))
(global $trailers (mut i32) (i32.const 0))
(global $subtask (mut i32) (i32.const 0))

;; The low half of a new stream or future is its readable end, the high half its writable end.
(func $writable (param $ends i64) (result i32)
  (i32.wrap_i64 (i64.shr_u (local.get $ends) (i64.const 32))))

(func $request-with (param $has-body i32) (param $body i32) (result i32)
  (local $ends i64)
  (global.set $trailers (call $writable (local.tee $ends (call $new-trailers))))
  (call $new-request
    (call $fields) (local.get $has-body) (local.get $body) (i32.wrap_i64 (local.get $ends))
    (i32.const 0) (i32.const 0) (i32.const 256))
  (i32.load (i32.const 256)))

(func $request (result i32) (call $request-with (i32.const 0) (i32.const 0)))

;; Returns the payload of the next event.
(func $wait (param $waitable i32) (result i32)
  (local $set i32)
  (call $join (local.get $waitable) (local.tee $set (call $new-set)))
  (drop (call $wait-set (local.get $set) (i32.const 256)))
  (call $join (local.get $waitable) (i32.const 0))
  (call $drop-set (local.get $set))
  (i32.load (i32.const 260)))

;; -1 means that a read or write is in progress. The result is the count times 16, plus 1 if closed.
(func $complete (param $stream i32) (param $status i32) (result i32)
  (if (result i32) (i32.eq (local.get $status) (i32.const -1))
    (then (call $wait (local.get $stream)))
    (else (local.get $status))))

(func $send (param $request i32)
  (call $set-url (local.get $request))
  (global.set $subtask
    (i32.shr_u (call $send-async (local.get $request) (i32.const 128)) (i32.const 4))))

(func $receive
  (if (global.get $subtask)
    (then (loop $next (br_if $next (i32.ne (call $wait (global.get $subtask)) (i32.const 2))))))
  (call $check-response))

(func $get
  (call $send (call $request))
  (call $receive))

(func $send-in-chunks (param $size i32)
  (local $ends i64) (local $request i32) (local $left i32) (local $status i32)
  (global.set $stream (call $writable (local.tee $ends (call $new-stream))))
  (local.set $request (call $request-with (i32.const 1) (i32.wrap_i64 (local.get $ends))))
  (drop (call $set-method (local.get $request) (i32.const 2) (i32.const 0) (i32.const 0)))
  (call $send (local.get $request))
  (local.set $left (i32.const 0x400000))
  (loop $next
    (local.set $status
      (call $complete
        (global.get $stream)
        (call $write (global.get $stream) (global.get $filler) (local.get $size))))
    (if (i32.and (local.get $status) (i32.const 15)) (then (unreachable)))
    (br_if $next
      (local.tee $left (i32.sub (local.get $left) (i32.shr_u (local.get $status) (i32.const 4)))))))

;; Small chunks: how many are still queued when it moves on depends on scheduling.
(func $start-post (call $send-in-chunks (i32.const 0x10000)))

(func $post
  (call $send-in-chunks (i32.const 0x100000))
  (call $drop-stream (global.get $stream))
  ;; Zeros are ok(none).
  (drop (call $write-trailers (global.get $trailers) (i32.const 384)))
  (call $receive))

;; Reads the body of the last response to its end, and drops no handle.
(func $read (param $expected i32)
  (local $stream i32) (local $status i32)
  (call $consume (i32.load (i32.const 136)) (i32.wrap_i64 (call $new-result)) (i32.const 256))
  (local.set $stream (i32.load (i32.const 256)))
  (loop $next
    (local.set $status
      (call $complete
        (local.get $stream)
        (call $read-stream (local.get $stream) (i32.const 65536) (i32.const 65536))))
    (local.set $expected
      (i32.sub (local.get $expected) (i32.shr_u (local.get $status) (i32.const 4))))
    (br_if $next (i32.eqz (i32.and (local.get $status) (i32.const 15)))))
  (if (local.get $expected) (then (unreachable))))
