/** Finds the Kustomize overlays that depend on a step as it was before its switch. */
import type { JsonObject } from "@bufbuild/protobuf";

import { quoted } from "../../../common/errors.js";
import { textOrEmpty } from "../../files/objects/fields.js";
import { findOverlays } from "../../pin/conflicts.js";
import { pathText } from "../../pin/findings.js";
import type { Build, Patch } from "../../pin/kustomizations.js";
import {
  effectOf,
  matchTarget,
  STEP_PATH,
} from "../../pin/overlay-conflicts.js";
import type { WrittenStep } from "./switch-file.js";

interface SwitchedFile {
  /** The real path. */
  readonly path: string;
  readonly steps: readonly WrittenStep[];
}

interface Conflict {
  readonly patch: Patch;
  readonly text: string;
}

/**
 * Call this after the switch, which also edits the steps of strategic merge patches in `--pin`.
 * @param locations the paths of `--pin`
 */
export async function overlayWarnings(
  files: readonly SwitchedFile[],
  locations: readonly string[],
  exclude: readonly string[],
): Promise<string[]> {
  const paths = files.map(({ path }) => path);
  const { builds, isExcluded } = await findOverlays(paths, locations, exclude);
  const warnings = new Set<string>();
  for (const { path, steps } of files) {
    const conflicts = (builds.get(path) ?? []).flatMap((build) =>
      steps.flatMap((step) => conflictsIn(build, step)),
    );
    for (const { patch, text } of conflicts)
      if (![patch.file, patch.kustomization].some(isExcluded))
        warnings.add(text);
  }
  return [...warnings];
}

function conflictsIn(build: Build, step: WrittenStep): Conflict[] {
  const conflicts: Conflict[] = [];
  let isRenumbered = false;
  for (const patch of build) {
    if (patch.kind === "image" || matchTarget(patch, step.container) === "no")
      continue;
    const { file, kustomization } = patch;
    const source = file === kustomization ? "" : `, in ${pathText(file)},`;
    const subject = `${step.where}: the Kustomize overlay ${pathText(kustomization)}${source}`;
    for (const operation of patch.operations) {
      const problem = problemOf(operation, step, isRenumbered);
      if (problem !== null)
        conflicts.push({ patch, text: `${subject} ${problem}` });
      isRenumbered ||= effectOf(operation, positionOf(step)) === "renumbers";
    }
  }
  return conflicts;
}

/** @param isRenumbered whether any index may now mean this step */
function problemOf(
  operation: JsonObject,
  step: WrittenStep,
  isRenumbered: boolean,
): string | null {
  const { index, name } = positionOf(step);
  for (const path of [operation["path"], operation["from"]].map(textOrEmpty)) {
    const { step: selector = "", field = "" } =
      STEP_PATH.exec(path)?.groups ?? {};
    const isOtherStep = /^\d+$/u.test(selector)
      ? Number(selector) !== index && !isRenumbered
      : selector.startsWith("[step=") && selector !== `[step=${name}]`;
    if (isOtherStep) continue;
    if (/^\/input(?:\/|$)/u.test(field))
      return `uses ${quoted(path, 300)}, but the function's input has moved to input.config: update the overlay before you apply it`;
    if (field.startsWith("/function"))
      return `uses ${quoted(path, 300)}, but the step must now call function-wasm: update the overlay before you apply it`;
  }
  const value = JSON.stringify(operation["value"] ?? null);
  const functionRef = JSON.stringify({ name: step.functionName });
  return value.includes(`"functionRef":${functionRef}`)
    ? "has its own step that calls the function, which was not switched: copy the new step there"
    : null;
}

function positionOf({ index, object }: WrittenStep): {
  index: number;
  name: string;
} {
  return { index, name: textOrEmpty(object["step"]) };
}
