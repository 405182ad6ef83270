import { codeBlock } from "../support/code-blocks.js";
import { textOf } from "../support/committed-files.js";
import { run } from "./command.js";
import { kubectlEnv } from "./kubectl.js";

const PAGES = ["docs/upgrading.md", "docs/upgrading/older-builds.md"];

/** Runs the first shell block of the upgrade steps that contains this text, and returns its output. */
export function runUpgradeQuery(text: string): string {
  // Each release moves steps from the first page to the second.
  const page = PAGES.find((each) => textOf(each).includes(text));
  if (page === undefined) throw new Error(`no upgrade step has "${text}"`);
  const script = codeBlock(page, "sh", text);
  return run("bash", ["-c", script], { env: kubectlEnv() });
}
