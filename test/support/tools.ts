import { spawnSync } from "node:child_process";

/** Programs other than Node that some tests need. */
export type Tool =
  | "go"
  | "clang"
  | "cosign"
  | "docker-registry"
  | "actionlint"
  | "helm"
  | "ip"
  | "jq"
  | "oras"
  | "openssl"
  | "poetry"
  | "prometheus"
  | "promtool"
  | "python3"
  | "rustc"
  | "skopeo"
  | "unshare"
  | "uv"
  | "wasm32-wasip2";

interface Probe {
  /** Default: the tool's name. */
  readonly command?: string;
  readonly args: readonly string[];
  readonly input?: string;
  readonly missing: string;
}

const PROBES: Readonly<Record<Tool, Probe>> = {
  go: { args: ["version"], missing: "go is not installed" },
  // Link as `examples/c/build` does, to detect a clang without wasi-libc.
  clang: {
    args: [
      "--target=wasm32-wasi",
      "-mexec-model=reactor",
      "-include",
      "stdlib.h",
      "-x",
      "c",
      "-",
      "-o",
      "/dev/null",
    ],
    input: "int main(void) { return 0; }",
    missing: "there is no clang that links for wasm32-wasi",
  },
  "docker-registry": {
    args: ["--version"],
    missing: "docker-registry is not installed",
  },
  actionlint: { args: ["-version"], missing: "actionlint is not installed" },
  helm: { args: ["version"], missing: "helm is not installed" },
  cosign: {
    args: ["signing-config", "create", "--help"],
    missing: "cosign 3 is not installed",
  },
  // Creating a network namespace needs root.
  ip: {
    command: "unshare",
    args: ["--net", "ip", "link", "set", "lo", "up"],
    missing: "unshare and ip cannot set up a network namespace here",
  },
  jq: { args: ["--version"], missing: "jq is not installed" },
  oras: { args: ["version"], missing: "oras is not installed" },
  openssl: { args: ["version"], missing: "openssl is not installed" },
  poetry: { args: ["--version"], missing: "poetry is not installed" },
  uv: { args: ["--version"], missing: "uv is not installed" },
  prometheus: { args: ["--version"], missing: "prometheus is not installed" },
  promtool: { args: ["--version"], missing: "promtool is not installed" },
  python3: {
    args: ["-c", "import pty"],
    missing: "there is no python3 that opens terminals",
  },
  // Emit to stdout: rustc would replace /dev/null with a regular file.
  rustc: {
    args: [
      "--target=wasm32-wasip1",
      "--crate-type=lib",
      "--emit=dep-info=-",
      "-",
    ],
    input: "",
    missing: "there is no Rust for wasm32-wasip1",
  },
  skopeo: { args: ["--version"], missing: "skopeo is not installed" },
  // Creating a mount namespace needs root.
  unshare: {
    args: ["--mount", "true"],
    missing: "unshare cannot make mounts here",
  },
  "wasm32-wasip2": {
    command: "rustc",
    args: [
      "--target=wasm32-wasip2",
      "--crate-type=lib",
      "--emit=dep-info=-",
      "-",
    ],
    input: "",
    missing: "Rust's target wasm32-wasip2 is not installed",
  },
};

const found = new Map<Tool, boolean>();

/**
 * Whether to skip tests that need `tool`; warns once. Always false in CI, where a missing tool must
 * fail.
 */
export function missingTool(tool: Tool): boolean {
  if (process.env["CI"] !== undefined) return false;
  let isInstalled = found.get(tool);
  if (isInstalled === undefined) {
    const { command = tool, args, input, missing } = PROBES[tool];
    isInstalled = spawnSync(command, args, { input }).status === 0;
    found.set(tool, isInstalled);
    if (!isInstalled) {
      console.warn(`${missing}: the tests that need it are skipped`);
    }
  }
  return !isInstalled;
}
