import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";

import type { Clock } from "../../../common/ports.js";
import type { Environment } from "../../../config/config.js";
import { writeFileAtomic } from "../../../util/atomic-file.js";
import type { Print } from "../../common/exit-code.js";
import { FileError } from "../../files/error.js";
import { adapterOf } from "../init/adapter.js";
import { hasAdapter } from "../init/upgrade.js";
import { MANIFEST_NAME, shownPath } from "../shared/project-files.js";
import type { AdapterCache } from "./adapter-cache.js";
import { planGo } from "./go.js";
import { functionFolder } from "./go-paths.js";
import { manifestFor } from "./manifest.js";
import type { WithOutputDir } from "./output-dir.js";
import { findOwnAdapter } from "./own-adapter.js";
import { languageOf } from "./paths.js";
import type { BuildPlan } from "./plan.js";
import { planPython } from "./python.js";
import { planTypeScript } from "./typescript.js";
import { warningText } from "../../common/diagnostics.js";

/** What the builds of one command share. */
export interface BuildSession {
  readonly env: Environment;
  readonly clock: Clock;
  readonly cache: AdapterCache;
  /** The value of `--lang`. */
  readonly lang: string | undefined;
  readonly print: Print;
  readonly withOutputDir: WithOutputDir;
}

const PLANNERS: Readonly<
  Record<string, (folder: string) => Promise<BuildPlan>>
> = { go: planGo, python: planPython, typescript: planTypeScript };

/**
 * Builds the function in a directory, and returns the path of its module.
 * @throws FileError, BuilderFailure
 */
export async function buildFunction(
  path: string,
  { cache, env, lang, print, withOutputDir }: BuildSession,
): Promise<string> {
  const folder = await functionFolder(path, env);
  const language = await languageOf(folder, lang);
  const own = await findOwnAdapter(folder, language);
  if (own !== null) {
    print(`using ${own.description}`);
    return await withOutputDir(folder, own.name, (out) => own.build(env, out));
  }

  const plan = await PLANNERS[language]?.(folder);
  if (plan === undefined)
    throw new FileError(
      "file-invalid",
      `${shownPath(path)} lacks the template's build script: run \`function-wasm module init .\` there to restore it`,
    );
  const {
    name,
    text: manifest,
    isGenerated,
    variables,
  } = await manifestFor(folder, plan);
  const settings = [...(isGenerated ? [] : [MANIFEST_NAME]), ...plan.settings];
  print(
    `using this CLI's ${language} adapter (version ${adapterOf(language).version}), with ${shownPath(settings.join(", ")) || "no settings files"}`,
  );
  if (await hasAdapter(plan.root, language))
    print(
      warningText(
        `ignoring the copy of the adapter in ${shownPath(plan.root)}, which only its own ./build uses`,
      ),
    );
  for (const note of plan.notes) print(note);

  return await withOutputDir(folder, name, async (out) => {
    const output = join(out.path, `${name}.wasm`);
    const workDir = join(out.privateDir, ".build");
    await rm(workDir, { recursive: true, force: true });
    await mkdir(workDir);
    try {
      await plan.run({
        cache,
        env: { ...env, ...variables },
        manifest,
        output,
        workDir,
      });
    } finally {
      await rm(workDir, { recursive: true, force: true });
    }
    await writeFileAtomic(join(out.path, MANIFEST_NAME), manifest, {
      mode: 0o666,
      fsync: "none",
    });
    return output;
  });
}
