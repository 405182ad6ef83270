# The builders patch libraries whose versions users choose, so any upstream release can break a build.
name: library-versions

on:
  schedule:
    - cron: "17 6 * * 1"
  workflow_dispatch:

permissions: {}

jobs:
  newest:
    runs-on: ubuntu-24.04
    container: python:3.15-bookworm
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tools: node rust go
          cache: library-versions
      - run: |
          apt-get update
          apt-get install --yes --no-install-recommends clang wasi-libc libclang-rt-dev-wasm32
          rustup target add wasm32-wasip2
      - run: npm ci
      - run: npm run test:newest
