#!/usr/bin/env bash
# Prints the values of one field of wasmfn.yaml: manifest.sh NAME|FALLBACKS|ENV|PRIVATE_TMP
#
# The CLI parses the file, and passes each field as WASMFN_MANIFEST_<field>. Without the CLI there is no YAML library,
# so this script reads only a field whose top-level key starts a line, and refuses other forms. It does not validate.
set -euo pipefail
export LC_ALL=C

field=$1
variable=WASMFN_MANIFEST_$field
if [[ -n ${!variable+set} ]]; then
  echo "${!variable}"
  exit
fi

# The field's top-level key, and a key without which the manifest does not have the field.
case $field in
NAME) section=name key=name ;;
FALLBACKS) section=fallbacks key=fallbacks ;;
ENV) section=requires key=fromCredential ;;
PRIVATE_TMP) section=requires key=privateTmp ;;
esac

# Prints the file as UTF-8.
decode() {
  [[ -e wasmfn.yaml ]] || return 0
  if [[ $(od -An -N2 -tx1 wasmfn.yaml) =~ ff\ +fe|fe\ +ff ]]; then
    iconv -f UTF-16 -t UTF-8 wasmfn.yaml
  elif (($(tr -dc '\0' <wasmfn.yaml | wc -c) > 0)); then
    echo "wasmfn.yaml: expected UTF-8, got NUL bytes: save it as UTF-8" >&2
    return 1
  else
    cat wasmfn.yaml
  fi
}

text=$(decode | sed -e $'1s/^\xef\xbb\xbf//' -e $'s/\r$//' | tr '\r' '\n')

values=$(awk -v field="$field" -v section="$section" -v key="$key" -v q="'" '
  function refuse(found) {
    if (problem == "") problem = "line " NR ": cannot read " section " from " found
  }

  # Splits a line into scalars and punctuation, up to its comment.
  function scan(line,    token) {
    while (match(line, TOKEN)) {
      token = substr(line, RSTART, RLENGTH)
      line = substr(line, RSTART + RLENGTH)
      if (token ~ /^#/) return
      if (token == "{" && !has_keys) is_flow = 1
      if (current == section) read_token(token)
      else if (current == "" && may_be_key(token)) refuse(is_flow ? "JSON or flow style" : "an indented or complex key")
    }
  }

  # An escape sequence can spell a letter of the key.
  function may_be_key(token) {
    if (token !~ "^" QUOTE "?" key QUOTE "?$" && token !~ /^".*\\[xuU]0*[4-7]/) return 0
    return has_field = 1
  }

  function read_token(token) {
    may_be_key(token)
    if (token ~ /^[*]/) { has_field = 1; refuse("an alias") }
    if (token ~ /^".*\\/) refuse("an escape sequence")
    if (token ~ "^" QUOTE "$" || field == "NAME" && token ~ /^[|>]/) refuse("a multi-line string")
    # Anchors, tags, the headers of block scalars, and null are not values.
    if (token ~ /^[&!|>]/ || token ~ /^(~|null|Null|NULL)$/) return
    if (token ~ "^" QUOTE) token = substr(token, 2, length(token) - 2)
    tokens[++count] = token
  }

  # The first two tokens are the top-level key and its colon.
  function print_values(    i, token, parent, is_credential) {
    for (i = 3; i <= count; i++) {
      token = tokens[i]
      parent = tokens[i - 1] == ":" ? tokens[i - 2] : ""
      if (field == "NAME" || field == "FALLBACKS" && token ~ /^[A-Za-z]/) print token
      if (field == "PRIVATE_TMP" && parent == key && tolower(token) == "true") print "true"
      if (field == "ENV" && parent == key) is_credential = 1
      if (field == "ENV" && parent == "name") {
        if (!is_credential) print token
        is_credential = 0
      }
    }
  }

  BEGIN {
    QUOTE = "[\"" q "]"
    QUOTED = "\"([^\"\\\\]|\\\\.)*\"|" q "[^" q "]*" q
    PLAIN = "[^][{},: \t\"" q "][^][{},: \t]*"
    TOKEN = QUOTED "|" PLAIN "|[^ \t]"
  }
  /^---/ && has_keys { has_ended = 1; current = "" }
  # Indented lines, comments, list items and closing brackets continue a value.
  /^[^] \t#}-]/ { current = "" }
  !is_flow && $0 ~ "^" QUOTE "?[A-Za-z]+" QUOTE "?[ \t]*:" {
    match($0, /[A-Za-z]+/)
    current = substr($0, RSTART, RLENGTH)
    has_keys = 1
    if (current == section && has_ended) refuse("a second document")
    if (current == section && count > 0) refuse("a duplicate key")
  }
  { scan($0) }
  END {
    if (!has_field) exit
    if (problem != "") { print problem; exit 1 }
    print_values()
  }
' <<<"$text") || {
  echo "wasmfn.yaml: $values: use plain block-style YAML, or run \`function-wasm module build\`" >&2
  exit 1
}

values=${values//$'\n'/ }
if [[ $field == NAME && ! $values =~ ^[A-Za-z0-9_.-]+$ ]]; then
  printf 'wasmfn.yaml: expected one line "name: <name>" with only letters, digits and . _ - in the name, got %q\n' "$values" >&2
  exit 1
fi
echo "$values"
