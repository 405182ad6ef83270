#!/usr/bin/env bash
# Builds pydantic's Rust extension for the CPython 3.15 in componentize-py.
# Usage, in the unpacked source package: pydantic-core.sh <output file>
set -euo pipefail

printf '%s\n' implementation=CPython version=3.15 shared=true abi3=false pointer_width=32 \
  suppress_build_script_link_lines=true >pyo3.txt
export PYO3_CONFIG_FILE=$PWD/pyo3.txt PYO3_BUILD_EXTENSION_MODULE=1 CARGO_TARGET_DIR=$PWD/target
export CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_OPT_LEVEL=s CARGO_PROFILE_RELEASE_CODEGEN_UNITS=4
# Panic messages contain source paths. Remapping keeps this machine's paths out of the modules.
flags=(-Crelocation-model=pic -Clink-self-contained=no
  "--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo" "--remap-path-prefix=$PWD=/source")
CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}")
export CARGO_ENCODED_RUSTFLAGS

# The standard library of wasm32-wasip2 is position-independent, which a shared library needs.
cargo rustc --quiet --locked --release --lib --target wasm32-wasip2 --crate-type staticlib
"$(rustc --print target-libdir)/../bin/gcc-ld/wasm-ld" -shared --experimental-pic \
  --unresolved-symbols=import-dynamic --strip-debug --no-export-dynamic -Bsymbolic \
  --export=PyInit__pydantic_core target/wasm32-wasip2/release/lib_pydantic_core.a -o "$1"
