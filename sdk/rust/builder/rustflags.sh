#!/usr/bin/env bash
# Prints CARGO_ENCODED_RUSTFLAGS for a reproducible module: the user's flags, and flags that remove this machine's paths
# from panic messages. The argument is the absolute path of Cargo's target directory.
set -euo pipefail

target_dir=$1
flags=()

# Of several matches, rustc uses the last.
remap() {
  flags+=("--remap-path-prefix=$1=$2")
}

# The project's own files have relative paths. A flag for its directory would make projects that share a target
# directory recompile each other's dependencies, so only vendored sources and path dependencies get one.
remap_upwards() {
  local directory=$1 relative=$2
  [[ -n $directory ]] || return 0
  remap_upwards "${directory%/*}" "$relative/.."
  if [[ $dependencies == *"($directory/"* ]] || grep -qsw directory "$directory"/.cargo/config{,.toml}; then
    remap "$directory" "$relative"
  fi
}

# Cargo uses only one of four sources of flags, and reports the result only to a build script.
user_flags() {
  local probe status=0
  probe=$(mktemp -d) || return
  mkdir "$probe/src"
  printf '[package]\nname = "probe"\nedition = "2021"\n[workspace]\n' >"$probe/Cargo.toml"
  echo '//! Empty.' >"$probe/src/lib.rs"
  echo 'fn main() { std::fs::write("flags", std::env::var("CARGO_ENCODED_RUSTFLAGS").unwrap()).unwrap() }' >"$probe/build.rs"
  cargo check --quiet --target wasm32-wasip1 --manifest-path "$probe/Cargo.toml" --target-dir "$probe/target" &&
    cat "$probe/flags" || status=1
  rm -rf "$probe"
  return "$status"
}

# This also downloads the dependencies. The first line is the project.
dependencies=$(cargo tree --target wasm32-wasip1 --edges no-dev | sed 1d)
remap_upwards "$(pwd -P)" .
cargo_home=${CARGO_HOME:-~/.cargo}
[[ $cargo_home == /* ]] || cargo_home=$(pwd -P)/$cargo_home
remap "$cargo_home" /cargo
# Each registry mirror has its own directory.
for registry in "$cargo_home"/registry/src/*; do
  remap "$registry" /cargo/registry
done
# With the rust-src component, rustc uses the local path of the standard library.
remap "$(rustc --print sysroot)/lib/rustlib/src/rust" "/rustc/$(rustc -vV | sed -n 's/^commit-hash: //p')"
remap "$target_dir" target

own=$(user_flags)
[[ -z $own ]] || flags+=("$own")
IFS=$'\x1f'
echo "${flags[*]}"
