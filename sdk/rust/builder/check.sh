#!/usr/bin/env bash
# Fails the build for code that works in a pod, and in a module returns an error that the function could ignore.
# Stdin is Cargo's dep-info file, which lists the local files that the module was built from.
set -euo pipefail

# Build scripts write their generated files below Cargo's target directory.
target_dir=${1:-$PWD/target}
status=0

fail() {
  echo "error: $1" >&2
  status=1
}

# Runs another script of the adapter, which may have CRLF line endings.
run() {
  bash <(tr -d '\r' <"src/wasmfn/$1") "${@:2}"
}

fallbacks=$(run manifest.sh FALLBACKS)
private_tmp=$(run manifest.sh PRIVATE_TMP)

# Prints the position of a pattern's first match, outside comments, strings and test modules.
first_use() {
  awk -v pattern="$1" '
    FNR == 1 { is_test = 0 }
    /^mod .*[{]/ && previous ~ /^#.cfg.test/ { is_test = 1 }
    { previous = $0; gsub(/"[^"]*"/, ""); sub(/\/\/.*/, "") }
    !is_test && $0 ~ "(^|[^A-Za-z0-9_])(" pattern ")" { print FILENAME ":" FNR; exit }
    /^[}]/ { is_test = 0 }
  ' "${sources[@]}"
}

# deny <feature> <pattern> <reason>
deny() {
  local position
  position=$(first_use "$2")
  if [[ -n $position ]] && ! grep -qw "$1" <<<"$fallbacks"; then
    fail "$position: $3. If the function handles that, add $1 to fallbacks in wasmfn.yaml"
  fi
}

sources=()
project_files=()
# shellcheck disable=SC2162 # A backslash escapes a space in a path.
read -a inputs
for file in "${inputs[@]:1}"; do
  # A build script can also list directories, and files that do not exist.
  [[ -f $file && -r $file ]] || continue
  [[ $file == "$target_dir"/* ]] || project_files+=("$file")
  [[ $file != *.rs || /$file == */build.rs ]] || sources+=("${file#"$PWD/"}")
done
run local-files.sh "${project_files[@]}" || status=1

position=$(first_use '(load_)?dotenv!')
[[ -z $position ]] || fail "$position: the module would contain values from .env: read them with std::env::var"

deny sockets 'TcpStream|TcpListener|UdpSocket|to_socket_addrs' 'a module has no sockets: use wasmfn::http'
deny processes 'process::([{].*)?Command' 'a module cannot start a process'
deny threads 'thread::([{].*)?Builder' 'a module cannot start a thread'

files='fs::|File::(open|create)|OpenOptions'
if [[ -n $private_tmp ]]; then
  position=$(first_use "$files")
  [[ -z $position ]] || echo "note: $position uses files, and a module has none outside /tmp" >&2
else
  deny files "$files" 'a module has no files: use include_bytes!, or request requires.filesystem.privateTmp'
fi

exit "$status"
