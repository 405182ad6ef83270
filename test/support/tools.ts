import { spawnSync } from "node:child_process";

/** Programs beside Node and Rust that some tests need. */
export type Tool =
  | "go"
  | "clang"
  | "componentize-py"
  | "docker-registry"
  | "actionlint"
  | "helm"
  | "oras"
  | "openssl"
  | "promtool"
  | "python3"
  | "rustc"
  | "skopeo"
  | "unshare"
  | "wasm32-wasip2";

interface Probe {
  /** The program to run, unless it is the tool's name. */
  readonly command?: string;
  readonly args: readonly string[];
  readonly input?: string;
  readonly missing: string;
}

const PROBES: Readonly<Record<Tool, Probe>> = {
  go: { args: ["version"], missing: "go is not installed" },
  // As `examples/c/build` does: a clang without wasi-libc is of no use.
  clang: {
    args: [
      ...["--target=wasm32-wasi", "-mexec-model=reactor"],
      ...["-include", "stdlib.h", "-x", "c", "-", "-o", "/dev/null"],
    ],
    input: "int main(void) { return 0; }",
    missing: "there is no clang that links for wasm32-wasi",
  },
  "componentize-py": {
    args: ["--version"],
    missing: "componentize-py is not installed",
  },
  "docker-registry": {
    args: ["--version"],
    missing: "docker-registry is not installed",
  },
  actionlint: { args: ["-version"], missing: "actionlint is not installed" },
  helm: { args: ["version"], missing: "helm is not installed" },
  oras: { args: ["version"], missing: "oras is not installed" },
  openssl: { args: ["version"], missing: "openssl is not installed" },
  promtool: { args: ["--version"], missing: "promtool is not installed" },
  python3: {
    args: ["-c", "import pty"],
    missing: "there is no python3 that opens terminals",
  },
  // To the standard output: rustc would put a file in the place of /dev/null.
  rustc: {
    args: [
      ...["--target=wasm32-wasip1", "--crate-type=lib"],
      ...["--emit=dep-info=-", "-"],
    ],
    input: "",
    missing: "there is no Rust for wasm32-wasip1",
  },
  skopeo: { args: ["--version"], missing: "skopeo is not installed" },
  // Whether mounts of one's own can be made, which takes root.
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
 * Whether tests that need `tool` are to be skipped, with one warning that says so. Never in CI,
 * where they fail without it.
 */
export function missingTool(tool: Tool): boolean {
  if (process.env["CI"] !== undefined) return false;
  let isThere = found.get(tool);
  if (isThere === undefined) {
    const { command = tool, args, input, missing } = PROBES[tool];
    isThere = spawnSync(command, args, { input }).status === 0;
    found.set(tool, isThere);
    if (!isThere) {
      console.warn(`${missing}: the tests that need it are skipped`);
    }
  }
  return !isThere;
}
