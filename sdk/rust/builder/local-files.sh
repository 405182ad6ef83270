#!/usr/bin/env bash
# Refuses to embed a developer's local settings, because a module is published. Go's build_embeds.go has the same rules.
# The arguments are the files that the module was built from.
set -euo pipefail
shopt -s nocasematch

# These files are never embedded, unless they are samples.
local_settings='(^|/)\.(env([._-][^/]*)?|envrc|netrc|git-credentials|aws|kube|ssh)(/|$)'
sample_file='[._-](dist|example|sample|template|tmpl|tpl)$'
# These files are not embedded if Git ignores them.
possible_settings='(^|/)\.|\.env$|\.local(\.[a-z0-9_]+)?$'
# Nor are these, unless they are generated.
possible_secret='(^|[/._-])(secrets?|credentials?|creds|passwords?|token|(api)?key|kubeconfig|'
possible_secret+='id_(rsa|ecdsa|ed25519)|p12|pfx|tfvars|tfstate)([/._-]|$)|(^|/)(local|private)[/._-]|(^|/)(config|settings)\.[^/]*$'
generated_folder='(^|/)_*(gen|generated|schemas|dist|build|charts|crds?)_*/'
# A rule for such a name is about a tool's output. So is a rule for an extension, except these.
generated_file='[/._-](gen|generated|pb)\.[^/]*$|charts/.+/templates/'
secret_extension='\.(env|key|pem|p12|pfx|tfvars|tfstate|local|private|secrets?|dev|prod|override)(\.|$)'

project=$(pwd -P)
# An empty repository makes Git read the .gitignore files of a directory that it does not manage.
empty=$(mktemp -d)
trap 'rm -rf "$empty"' EXIT

# is_ignored <absolute path> [existing folder that has it]
is_ignored() {
  local folder=${2:-${1%/*}}
  local code=0 query=(-C "$folder/" check-ignore --quiet "./${1#"$folder/"}")
  git "${query[@]}" 2>/dev/null || code=$?
  ((code > 1)) || return "$code"
  git --git-dir="$empty" --work-tree=/ "${query[@]}" 2>/dev/null
}

# If Git also ignores a neutral name in the same folder, the rule is not about the file's name.
is_generated() {
  local file=$1 name=$2 sibling=index
  [[ ! $name =~ \.(json|ya?ml|rs)$ ]] || sibling+=${BASH_REMATCH[0]}
  [[ $name =~ $generated_folder ]] && is_ignored "${file%/*}/$sibling" && ! is_local_copy "$file" "$name"
}

# The rule for a folder hides the rules for the names in it.
is_local_copy() {
  local file=$1 name=$2 base=${1##*/} original similar
  [[ ! /$name =~ $generated_file && $name =~ $generated_folder ]] || return 1
  original=${file%"$name"}${name/"${BASH_REMATCH[0]}"/${BASH_REMATCH[1]}}
  if cmp -s "$file" "$original"; then
    is_ignored "$original" && ! is_generated "$original" "${original#"${file%"$name"}"}"
    return
  fi
  # Neither *.json nor *secret* is about this one name.
  similar=${base%%.*}x${base#"${base%%.*}"}
  [[ ! $similar =~ $secret_extension ]] || similar=${similar/"${BASH_REMATCH[0]}"/.x${BASH_REMATCH[2]}}
  is_ignored "$project/index/$base" "$project" && ! is_ignored "$project/index/$similar" "$project" &&
    [[ $(git ls-files --stage :/ 2>/dev/null) != *"$(git hash-object "$file")"* ]]
}

refuse() {
  echo "error: the module would contain the local file $1: remove its use, or add it to Git if it is ignored and not" \
    "secret; settings belong in the step's env, and secrets in a credential" >&2
  return 1
}

# check <absolute path>
check() {
  local file=$1 shared=$project name
  # The names of the folders that also contain the project are irrelevant.
  while [[ $file != "$shared"/* ]]; do shared=${shared%/*}; done
  name=${file#"$shared/"}
  # A build script may watch .git/HEAD.
  [[ ! $name =~ $sample_file && /$name != */.git/* ]] || return 0
  if [[ $name == *.rs ]] && grep -Eq '@generated|DO NOT EDIT' "$file"; then return 0; fi

  if [[ $name =~ $local_settings ]]; then
    refuse "$file"
  elif $has_git && is_ignored "$file"; then
    if [[ $name =~ $possible_settings ]] || { [[ $name =~ $possible_secret ]] && ! is_generated "$file" "$name"; }; then
      refuse "$file"
    else
      echo "note: the module embeds $file, which Git ignores" >&2
    fi
  elif [[ $name != *.rs && $name =~ $possible_settings|$possible_secret ]]; then
    if ! $has_git || { [[ $shared != "$project" ]] && ! git ls-files --error-unmatch "$file" &>/dev/null; }; then
      echo "note: the module embeds $file, and Git cannot tell whether it is a local file" >&2
    fi
  fi
}

# A rule that ignores the whole project is meant for another one.
has_git=false
if git --git-dir="$empty" init &>/dev/null && ! is_ignored "$project/Cargo.toml"; then has_git=true; fi

status=0
for input in "$@"; do
  check "$(cd -P "$(dirname "$input")" && pwd)/${input##*/}" || status=1
  [[ ! -L $input ]] || check "$(readlink -f "$input")" || status=1
done
exit "$status"
