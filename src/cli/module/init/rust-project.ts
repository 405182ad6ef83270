import { join } from "node:path";

import { readFileText } from "../../files/text.js";
import { exists } from "../shared/project-files.js";
import { BUILD_SCRIPT } from "./build-script.js";
import type { Additions, Conversion } from "./conversion.js";
import { readTemplate } from "./template.js";
import { warningText } from "../../common/diagnostics.js";

const CARGO_TOML = "Cargo.toml";

/** Crossplane has no Rust SDK, so only a project from the template is recognized, by its adapter. */
export const rustProject: Conversion = { markers: [], additions };

async function additions(folder: string): Promise<Additions> {
  const cargoToml = await readFileText(join(folder, CARGO_TOML));
  const crate = /^name\s*=\s*"(?<name>[\w-]+)"/mu.exec(cargoToml)?.[1] ?? "";
  const name = crate.replace(/^function-/u, "") || "function";
  const template = await readTemplate("rust", name);
  const hasScript = await exists(join(folder, BUILD_SCRIPT));
  const files = template.filter(
    ({ path }) => path === BUILD_SCRIPT && !hasScript,
  );
  const wanted = template.find(({ path }) => path === CARGO_TOML)?.text ?? "";
  const notes = missingDependencies(wanted, cargoToml).map((line) =>
    warningText(
      `the adapter needs this line under [dependencies] in ${CARGO_TOML}: ${line}`,
    ),
  );
  return { name, files, notes };
}

/** The template's dependency lines whose crate, or one of whose features, the project lacks. */
function missingDependencies(template: string, cargoToml: string): string[] {
  const table = /^\[dependencies\]\n(?<lines>[^]*?)^\[/mu.exec(template)?.[1];
  const declared = cargoToml.replaceAll(/#.*/gu, "");
  return (table?.match(/^[\w-]+ = .*/gmu) ?? []).filter((line) => {
    const crate = line.slice(0, line.indexOf(" "));
    const features = / features = \[.*?\]/u.exec(line)?.[0].match(/"[^"]+"/gu);
    const declaration = new RegExp(
      String.raw`^\s*(?:${crate}\s*[=.]|\[dependencies\.${crate}\])`,
      "mu",
    );
    return (
      !declaration.test(declared) ||
      (features ?? []).some((feature) => !declared.includes(feature))
    );
  });
}
