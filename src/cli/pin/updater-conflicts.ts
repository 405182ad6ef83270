/** Finds the pins that another tool's next update would break. */
import type { Compositions } from "./compositions.js";
import { locationText, type NamedModule } from "./named-modules.js";
import { findToolFiles } from "./tool-files.js";
import { createDetector, type Updater } from "./updaters.js";

/** A message about a module whose `ref` another tool changes. */
export interface Update {
  readonly module: NamedModule;
  readonly text: string;
  /** False if `text` only says what could not be checked. */
  readonly isConflict: boolean;
}

/** @param locations the command's arguments */
export async function findUpdates(
  { files }: Compositions,
  locations: readonly string[],
  { exclude, inRef }: { exclude: readonly string[]; inRef: boolean },
): Promise<Update[]> {
  const named = files.filter(
    ({ file, modules }) => !file.isStdin && modules.length > 0,
  );
  if (named.length === 0) return [];
  const paths = named.map(({ file }) => file.path);
  const detect = createDetector(await findToolFiles(paths, locations, exclude));
  return named.flatMap(({ file, modules }) => {
    const lines = file.text.split("\n");
    return modules.flatMap((module) =>
      detect(module, lines).flatMap((updater) =>
        describe(module, updater, inRef),
      ),
    );
  });
}

function describe(
  module: NamedModule,
  { name, fix, unchecked }: Updater,
  inRef: boolean,
): Update[] {
  const subject = `${locationText(module.location)}: ${name} changes module.oci.ref`;
  const fixes = fix === undefined ? [] : [fix];
  if (module.hasExpectedDigest)
    fixes.push("remove expectedDigest and run pin --in-ref");
  else if (module.ref.digest === null && !inRef) fixes.push("run pin --in-ref");
  if (fixes.length > 0) {
    const text = `${subject}, and would leave it with a wrong or missing digest: ${fixes.join(", then ")}`;
    return [{ module, text, isConflict: true }];
  }
  if (unchecked === undefined) return [];
  return [
    {
      module,
      text: `${subject}, which was not checked: ${unchecked}`,
      isConflict: false,
    },
  ];
}
