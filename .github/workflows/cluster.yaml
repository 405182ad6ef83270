# Runs the cluster tests on kind. See test/cluster/README.md.
name: cluster

on:
  pull_request:
  push:
    branches: [main]

permissions: {}

concurrency:
  group: cluster-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tools: node rust go helm
          cache: cluster
      - run: npm ci
      # The runner, the nodes and the pods all reach this registry at the runner's private address.
      # Crossplane allows plain HTTP for private addresses.
      - name: start a registry
        run: |
          registry=$(hostname --all-ip-addresses | cut --delimiter ' ' --fields 1):5000
          docker run --detach --publish "$registry:5000" registry:3
          echo "REGISTRY=$registry" >> "$GITHUB_ENV"
          mkdir -p "certs.d/$registry"
          echo "[host.\"http://$registry\"]" > "certs.d/$registry/hosts.toml"
          cat > kind.yaml <<EOF
          kind: Cluster
          apiVersion: kind.x-k8s.io/v1alpha4
          containerdConfigPatches:
            - |
              [plugins."io.containerd.grpc.v1.cri".registry]
                config_path = "/etc/containerd/certs.d"
          nodes:
            - role: control-plane
              extraMounts:
                - { hostPath: $PWD/certs.d, containerPath: /etc/containerd/certs.d }
          EOF
      - uses: helm/kind-action@ea822c7bf1874f08e5a491df991c228edffc3376 # v1.15.2
        with:
          config: kind.yaml
      - name: install Crossplane
        run: |
          helm install crossplane crossplane --repo https://charts.crossplane.io/stable --version 2.5.0 \
            --namespace crossplane-system --create-namespace --wait
      - run: npm run test:cluster -- --kubeconfig "$HOME/.kube/config" --registry "$REGISTRY" --insecure-registry
