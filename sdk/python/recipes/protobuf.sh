#!/usr/bin/env bash
# Builds protobuf's C extension (upb) for the CPython 3.15 in componentize-py.
# Usage, in the unpacked source package: protobuf.sh <output file> <include folder of CPython 3.11 or newer>
set -euo pipefail

# The extension uses CPython's stable ABI, so the headers of any version do. Only their
# configuration is specific to the target.
mkdir objects
cp -RL "$2" include
cat >include/pyconfig.h <<'EOF'
#pragma once
#define _GNU_SOURCE 1
#define HAVE_ERRNO_H 1
#define HAVE_SSIZE_T 1
#define HAVE_STDDEF_H 1
#define HAVE_SYS_TYPES_H 1
#define HAVE_UNISTD_H 1
#define HAVE_WCHAR_H 1
#define SIZEOF_INT 4
#define SIZEOF_LONG 4
#define SIZEOF_LONG_LONG 8
#define SIZEOF_SIZE_T 4
#define SIZEOF_VOID_P 4
#define SIZEOF_WCHAR_T 4
EOF

# WebAssembly has no longjmp. upb uses it only for errors, which therefore end the run.
cat >include/setjmp.h <<'EOF'
#pragma once
typedef int jmp_buf[1], sigjmp_buf[1];
_Noreturn void wasmfn_protobuf_error(void);
#define setjmp(buffer) 0
#define sigsetjmp(buffer, mask) 0
#define longjmp(buffer, value) wasmfn_protobuf_error()
#define siglongjmp(buffer, value) wasmfn_protobuf_error()
EOF
cat >python/wasmfn_error.c <<'EOF'
#include "Python.h"
_Noreturn void wasmfn_protobuf_error(void) {
  PySys_WriteStderr("fatal error: protobuf: a message is malformed or nested too deeply, or memory ran out\n");
  __builtin_trap();
}
EOF

# Four functions lack a parameter that their caller passes, and WebAssembly traps on such a call.
# With a new protobuf version, read the warnings of -Wcast-function-type again. Only a cast of a
# METH_KEYWORDS method is harmless.
sed -i.orig -E 's/(PyUpb_(Message_Clear|RepeatedContainer_(Clear|Reverse))\([A-Za-z_]+\* _?self)\)/\1, PyObject* unused)/
  s/(PyUpb_Message_Clear\((\([A-Za-z_]+\*\))?[a-z_]+)\)/\1, NULL)/' python/message.c python/repeated.c
sed -i.orig -E 's/PyUpb_WeakMap_New\(void\)/PyUpb_WeakMap_New(void* unused)/
  s/PyUpb_WeakMap_New\(\)/PyUpb_WeakMap_New(NULL)/' python/*.c python/free_threading/weak_map.[ch]

# upb selects its code by the version of the headers, and then uses names outside the stable ABI.
sed -i.orig 's/PY_VERSION_HEX/Py_LIMITED_API/' python/*.c

# upb's hash seed is an address, so each upgrade would reorder the keys of a Struct, and could
# change a list that a function builds from them. The constant is the address in adapter 15.
sed -i.orig 's/return (uint64_t)&_upb_seed;/return 5291204;/' upb/hash/common.c

libc=/usr/include/wasm32-wasi
if [[ -n ${WASI_SYSROOT:-} ]]; then
  libc=$WASI_SYSROOT/include/wasm32-wasi
  [[ -d $libc ]] || libc=$WASI_SYSROOT/include/wasm32-wasip1
fi
count=0
while read -r file; do
  # clang 14 emits position-independent code only for the Emscripten target, whose fiprintf wasi-libc lacks.
  # Without __int128, upb's hash function multiplies inline instead of calling the compiler's runtime.
  clang --target=wasm32-unknown-emscripten -U__EMSCRIPTEN__ -U__SIZEOF_INT128__ -D__wasi__ -nostdlibinc -isystem "$libc" \
    -fPIC -fvisibility=hidden -mbulk-memory -fno-builtin-fprintf -O3 -DNDEBUG -DPy_LIMITED_API=0x030b0000 \
    -Wno-everything -Werror=implicit-function-declaration \
    -Iinclude -I. -Iutf8_range -c "$file" -o "objects/$((count += 1)).o"
done < <(find python upb utf8_range google -name '*.c' -not -path '*/decode_fast/*' | LC_ALL=C sort)
"$(rustc --print target-libdir)/../bin/gcc-ld/wasm-ld" -shared --experimental-pic \
  --unresolved-symbols=import-dynamic --strip-debug \
  objects/*.o "$(clang --target=wasm32-wasi -print-libgcc-file-name)" -o "$1"
