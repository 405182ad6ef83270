# The image that runs the program: docker build --tag function-wasm .
# It reports its commit as unknown, unless you pass --build-arg FUNCTION_WASM_COMMIT=$(git rev-parse HEAD)
# Without Docker, node scripts/build-image.mjs builds an equivalent image. The release workflow uses
# that script, not this file.
# All stages use the same Debian release, so the runtime has the libraries that the build links.
# To pin a base image by digest, pass --build-arg RUNTIME_IMAGE=…@sha256:…
ARG RUST_IMAGE=docker.io/library/rust:1.100-slim-trixie
ARG NODE_IMAGE=docker.io/library/node:26-trixie-slim
ARG RUNTIME_IMAGE=gcr.io/distroless/nodejs26-debian13

FROM ${RUST_IMAGE} AS native
ENV CARGO_TARGET_DIR=/target
WORKDIR /src
# Embeds the list of crates in the binaries, so that scanners find wasmtime.
RUN cargo install --locked cargo-auditable@0.7.7
COPY native native
# As scripts/lib/native.mjs does it: one invocation for the whole workspace.
RUN cargo auditable build --release --locked --workspace --manifest-path native/Cargo.toml
WORKDIR /out
RUN cp /target/release/libwasmtime_node.so wasmtime-node.node \
  && cp /target/release/wasmtime-compile wasmtime-compile
# The licence texts of the crates. Those of the npm packages are in node_modules.
RUN cd "$CARGO_HOME"/registry/src/* \
  && find . -mindepth 2 -maxdepth 2 -type f \( -iname 'licen[cs]e*' -o -iname 'notice*' \) \
    -exec tail --verbose --lines=+1 {} + > /out/THIRD-PARTY-LICENSES

FROM ${NODE_IMAGE} AS build
WORKDIR /src
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY tsconfig.json ./
COPY scripts/bundle.mjs scripts/
COPY scripts/lib/commit.mjs scripts/lib/content.mjs scripts/lib/init-files.mjs scripts/lib/
COPY examples/database examples/database
COPY examples/go examples/go
COPY examples/python examples/python
COPY examples/typescript examples/typescript
COPY sdk sdk
COPY src src
# Declared late, because a new value invalidates the cache of every later RUN in its stage.
ARG FUNCTION_WASM_COMMIT
RUN node scripts/bundle.mjs dist \
  && npm ci --ignore-scripts --omit=dev

WORKDIR /app
COPY package.json LICENSE ./
COPY docs docs
COPY proto proto
COPY wit wit
COPY package package
COPY --from=native /out build/native
# Crossplane runs it as a user of its own choice, so everything is readable for all.
RUN mv /src/dist /src/node_modules . \
  && chmod -R u=rwX,go=rX . \
  && chmod 755 build/native/wasmtime-compile

FROM ${RUNTIME_IMAGE}
ENV NODE_ENV=production
# Eight concurrent DNS lookups: four for modules and four reserved for registries.
ENV UV_THREADPOOL_SIZE=16
WORKDIR /app
COPY --from=build /app /app
EXPOSE 9443 8080 8081
# Numeric, so that Kubernetes sees that it is not root. The user need not exist.
USER 65532:65532
# Not CMD, which the args of a container replace.
# The flag limits V8's young generation to 32 MB. By default, it grows with the memory limit.
ENTRYPOINT ["/nodejs/bin/node", "--max-semi-space-size=16", "/app/dist/main.js"]
