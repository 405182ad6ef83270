# Uploads the native extensions of Python modules as the artifact `python-extensions`.
name: python-extensions

on: workflow_call

permissions: {}

jobs:
  # They are WebAssembly, so one build serves the packages of all systems.
  python-extensions:
    runs-on: ubuntu-24.04
    container: python:3.15-bookworm
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tools: rust
      - run: |
          apt-get update
          apt-get install --yes --no-install-recommends clang wasi-libc libclang-rt-dev-wasm32
          rustup target add wasm32-wasip2
          cd sdk/python && python3 -m builder extensions ../../python-extensions
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: python-extensions
          path: python-extensions
