import { codeBlock } from "../support/code-blocks.js";
import { run } from "./command.js";
import { kubectlEnv } from "./kubectl.js";

/** Runs the first shell block of the upgrade page that contains this text, and returns its output. */
export function runUpgradeQuery(text: string): string {
  const script = codeBlock("docs/upgrading.md", "sh", text);
  return run("bash", ["-c", script], { env: kubectlEnv() });
}
