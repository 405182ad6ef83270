import { existsSync } from "node:fs";
import { dirname, join, relative, resolve, sep } from "node:path";

/** A function's own Go template has none of these objects. */
const HELM_ACTION =
  /\{\{[^{}]*\.(?:Capabilities|Chart|Files|Release|Values)\b/u;

/**
 * Whether Helm evaluates the text's actions: in a chart's `templates/`, or through `tpl` elsewhere in
 * a chart. Such a file may be valid YAML, but indenting it changes what it renders.
 */
export function isHelmTemplate(file: string, text: string): boolean {
  if (!text.includes("{{")) return false;
  for (let dir = dirname(resolve(file)); ; dir = dirname(dir)) {
    if (existsSync(join(dir, "Chart.yaml"))) {
      const [top] = relative(dir, file).split(sep);
      return top === "templates" || HELM_ACTION.test(text);
    }
    if (dir === dirname(dir)) return false;
  }
}
