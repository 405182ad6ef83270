import { mkdir, realpath, rm, writeFile } from "node:fs/promises";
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
import { withLock } from "./lock.js";
import { manifestFor } from "./manifest.js";
import { findOwnAdapter } from "./own-adapter.js";
import { languageOf } from "./paths.js";
import type { BuildPlan } from "./plan.js";
import { planPython } from "./python.js";
import { planTypeScript } from "./typescript.js";

/** What the builds of one command share. */
export interface BuildSession {
  readonly env: Environment;
  readonly clock: Clock;
  readonly cache: AdapterCache;
  /** The value of `--lang`. */
  readonly lang: string | undefined;
  readonly print: Print;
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
  { cache, env, lang, print }: BuildSession,
): Promise<string> {
  const folder = await realpath(path);
  const language = await languageOf(folder, lang);
  const own = await findOwnAdapter(folder, language);
  if (own !== null) {
    print(`using ${own.description}`);
    return await withOutputDir(folder, print, () => own.build(env));
  }

  const plan = await PLANNERS[language]?.(folder);
  if (plan === undefined)
    throw new FileError(
      "file-invalid",
      `${shownPath(path)} lacks the template's build script: run \`function-wasm module init\` there to restore it`,
    );
  const { name, text: manifest, isGenerated } = await manifestFor(folder, plan);
  const settings = [...(isGenerated ? [] : [MANIFEST_NAME]), ...plan.settings];
  print(
    `using this CLI's ${language} adapter (version ${adapterOf(language).version}), with ${shownPath(settings.join(", ")) || "no settings files"}`,
  );
  if (await hasAdapter(plan.root, language))
    print(
      `warning: ignoring the copy of the adapter in ${shownPath(plan.root)}, which only its own ./build uses`,
    );
  for (const note of plan.notes) print(note);

  return await withOutputDir(folder, print, async (out) => {
    const output = join(out, `${name}.wasm`);
    const workDir = join(out, ".build");
    await rm(workDir, { recursive: true, force: true });
    await mkdir(workDir);
    try {
      await plan.run({ cache, env, manifest, output, workDir });
    } finally {
      await rm(workDir, { recursive: true, force: true });
    }
    await writeFileAtomic(join(out, MANIFEST_NAME), manifest, {
      mode: 0o666,
      fsync: "none",
    });
    return output;
  });
}

/** Runs `work` while no other build writes to the function's `out/`. Git ignores a new one. */
async function withOutputDir(
  folder: string,
  print: Print,
  work: (out: string) => Promise<string>,
): Promise<string> {
  const out = join(folder, "out");
  const isNew = (await mkdir(out, { recursive: true })) !== undefined;
  if (isNew) await writeFile(join(out, ".gitignore"), "*\n");
  return await withLock(out, print, () => work(out));
}
