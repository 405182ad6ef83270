# Checks every pull request. A tag such as v1.0.0 also publishes the module, and pushes a branch that pins it in deploy/.
#
# Variable FUNCTION_WASM_PACKAGE: the URL of the CLI's .tgz file, from the release that the cluster runs.
# Secrets of the environment `release`: COSIGN_PRIVATE_KEY, COSIGN_PASSWORD and COMPILED_CODE_KEY.
name: module

on:
  pull_request:
  push:
    tags: ["v*"]

permissions: {}

defaults:
  run:
    shell: bash

env:
  MODULE: ghcr.io/acme/database
  FUNCTION_WASM_PACKAGE: ${{ vars.FUNCTION_WASM_PACKAGE }}

jobs:
  check:
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 26
      - name: Install the CLI
        run: |
          # npm 12 refuses to install from a URL.
          curl --fail --silent --show-error --location --output "$RUNNER_TEMP/cli.tgz" "$FUNCTION_WASM_PACKAGE"
          npm install --global "$RUNNER_TEMP/cli.tgz"
      - name: Build
        run: function-wasm module build .
      - name: Test
        run: |
          npm run check
          npm test
      - name: Render against the CRDs
        run: |
          function-wasm render xr.yaml composition.yaml --module-dir out --xrd xrd.yaml --crds crds \
            --observed-resources observed.yaml --fail-on-delete --fail-on-warning >/dev/null
      - name: Log in to the registry
        run: printenv TOKEN | docker login "${MODULE%%/*}" --username "$GITHUB_ACTOR" --password-stdin
        env:
          TOKEN: ${{ github.token }}
      - name: Compare with the released version
        run: |
          if [[ ! -f deploy/composition.yaml ]]; then exit 0; fi
          released=$(function-wasm pin --check deploy/composition.yaml --output json | jq --raw-output '.ref + "@" + .oldDigest')
          # Fails if an XR fails, loses a resource or is inconclusive. To accept a loss, add --allow-delete <name>.
          function-wasm module compare "$released" out/*.wasm --xrs xr.yaml --xrd xrd.yaml --crds crds \
            --composition deploy/composition.yaml --observed-resources observed.yaml \
            --include-creation --allow-changes --output markdown >>"$GITHUB_STEP_SUMMARY"
      # The release job runs no build, and publishes the file that was checked.
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: module
          path: |
            out/*.wasm
            out/wasmfn.yaml

  # A separate job, so that the project's npm packages never run where the signing keys are.
  release:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 26
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: module
          path: out
      - name: Install the CLI
        run: |
          # npm 12 refuses to install from a URL.
          curl --fail --silent --show-error --location --output "$RUNNER_TEMP/cli.tgz" "$FUNCTION_WASM_PACKAGE"
          npm install --global "$RUNNER_TEMP/cli.tgz"
      - name: Log in to the registry
        run: printenv TOKEN | docker login "${MODULE%%/*}" --username "$GITHUB_ACTOR" --password-stdin
        env:
          TOKEN: ${{ github.token }}
      - name: Push and precompile
        run: |
          (umask 077 && printenv COMPILED_CODE_KEY >"$RUNNER_TEMP/compiled-code.pem")
          ref=$(function-wasm module push out/*.wasm "$MODULE:$GITHUB_REF_NAME" \
            --compiled-code-key "$RUNNER_TEMP/compiled-code.pem" --output json | jq --raw-output .ref)
          echo "REF=$ref" >>"$GITHUB_ENV"
        env:
          COMPILED_CODE_KEY: ${{ secrets.COMPILED_CODE_KEY }}
      - name: Sign
        run: |
          # This signing config has no transparency log, so a private module's signature is not made public.
          cosign signing-config create --out "$RUNNER_TEMP/no-log.json"
          cosign sign --yes --signing-config "$RUNNER_TEMP/no-log.json" --key env://COSIGN_PRIVATE_KEY "$REF"
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
      - name: Pin
        run: |
          mkdir -p deploy
          cp xrd.yaml deploy/
          sed -e '/^#/d' -e "s|module: .*|module: { type: OCI, oci: { ref: \"$REF\" } }|" composition.yaml >deploy/composition.yaml
          function-wasm pin --check deploy/composition.yaml
          git add deploy
          git -c user.name=github-actions -c user.email=github-actions@users.noreply.github.com \
            commit --message "Deploy $GITHUB_REF_NAME"
          git push origin "HEAD:refs/heads/deploy-$GITHUB_REF_NAME"
