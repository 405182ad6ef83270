# shellcheck shell=bash
# Installs the tools that the stages need. They stay in the user's cache for the next run.
source .ci/versions

# The tests start their own registries, so the state of the docker-registry service does not matter.
# Debian's Python 3.11 builds the functions that cannot use the latest version.
readonly DEBIAN_PACKAGES=(clang lld wasi-libc libclang-rt-14-dev-wasm32 openssl docker-registry skopeo
  python3-venv python3-dev shellcheck jq iproute2)

readonly TOOLS_DIR=$HOME/.cache/function-wasm-ci
readonly PROMTOOL_DIR=$TOOLS_DIR/promtool
readonly PYTHON_MANAGERS_DIR=$TOOLS_DIR/python-managers
readonly RELEASE_TOOLS_DIR=$TOOLS_DIR/release-tools-$HELM_VERSION-$ORAS_VERSION-$ACTIONLINT_VERSION-$COSIGN_VERSION

export DEBIAN_FRONTEND=noninteractive
# The virtual environment comes last, because it has its own python3.
export PATH=$PROMTOOL_DIR:$RELEASE_TOOLS_DIR/bin:$PATH:$PYTHON_MANAGERS_DIR/bin

# retry <command>...: downloads fail now and then.
retry() {
  local attempt
  for attempt in 1 2 3 4; do
    "$@" && return
    echo "attempt $attempt failed"
    sleep $((attempt * 5))
  done
  return 1
}

# A new clone reuses the Rust template's compiled crates, and mypy's results for dependencies.
link_build_caches() {
  local name
  for name in examples mypy-cache; do
    mkdir -p "$TOOLS_DIR/build/$name"
    [[ -e build/$name ]] || ln --symbolic "$TOOLS_DIR/build/$name" build/
  done
}

install_debian_packages() {
  local missing=() package
  for package in "${DEBIAN_PACKAGES[@]}"; do
    dpkg-query --show --showformat='${Status}' "$package" 2>/dev/null |
      grep --quiet 'ok installed' || missing+=("$package")
  done
  ((${#missing[@]} == 0)) && return
  echo "installing ${missing[*]}"
  retry apt_install "${missing[@]}"
}

apt_install() {
  apt-get update --quiet && apt-get install --quiet --yes --no-install-recommends "$@"
}

# Extracts only promtool and prometheus, because installing Debian's prometheus package starts a server.
install_promtool() {
  { "$PROMTOOL_DIR/promtool" --version && "$PROMTOOL_DIR/prometheus" --version; } >/dev/null 2>&1 && return
  mkdir -p "$PROMTOOL_DIR" && cd "$PROMTOOL_DIR" && retry fetch_promtool
}

fetch_promtool() {
  apt-get update --quiet && apt-get download --quiet prometheus &&
    dpkg-deb --fsys-tarfile prometheus_*.deb |
    tar --extract --strip-components=3 ./usr/bin/promtool ./usr/bin/prometheus &&
    rm prometheus_*.deb
}

# Debian has none of these. conda-forge is faster than building them.
install_release_tools() {
  local bin=$RELEASE_TOOLS_DIR/bin package
  [[ -x $bin/helm && -x $bin/oras && -x $bin/actionlint && -x $bin/cosign ]] && return
  if command -v micromamba >/dev/null; then
    retry micromamba create --yes --quiet --prefix "$RELEASE_TOOLS_DIR" --channel conda-forge \
      "kubernetes-helm=$HELM_VERSION" "oras=$ORAS_VERSION" "actionlint=$ACTIONLINT_VERSION" "cosign=$COSIGN_VERSION"
  else
    for package in "helm.sh/helm/v4/cmd/helm@v$HELM_VERSION" "oras.land/oras/cmd/oras@v$ORAS_VERSION" \
      "github.com/rhysd/actionlint/cmd/actionlint@v$ACTIONLINT_VERSION" \
      "github.com/sigstore/cosign/v3/cmd/cosign@v$COSIGN_VERSION"; do
      GOBIN=$bin retry go install "$package" || return
    done
  fi
}

# pip_install <virtual environment> <argument of pip install>...
pip_install() {
  local venv=$1
  shift
  "$venv/bin/pip" --version >/dev/null 2>&1 || python3 -m venv --clear "$venv" || return
  retry "$venv/bin/pip" install --quiet "$@"
}

install_python_managers() {
  pip_install "$PYTHON_MANAGERS_DIR" "uv==$UV_VERSION" "poetry==$POETRY_VERSION"
}

use_python_linters() {
  PATH=$TOOLS_DIR/python-lint/bin:$PATH
  pip_install "$TOOLS_DIR/python-lint" --no-compile --requirement scripts/lint-python.txt
}

install_rust_target() {
  [[ -d $(rustc --print target-libdir --target "$1") ]] || retry rustup target add "$1"
}

# Also fills the user's cache, where the tests find them.
build_python_extensions() {
  install_rust_target wasm32-wasip2 && cd sdk/python &&
    retry python3 -B -m builder extensions ../../build/python-extensions
}
